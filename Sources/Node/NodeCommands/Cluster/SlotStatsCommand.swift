// CLUSTER SLOT-STATS, which shows how many keys each slot of this node has, and the costs of serving it.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusServer

enum SlotStatsCommand {
    static let all = [slotStats]

    static let slotStats = Command(
        "cluster|slot-stats",
        "Returns statistics about slots, such as key counts and CPU time.",
        arity: .atLeast(4),
        flags: [.loading, .stale],
        group: .cluster,
        since: "8.0.0",
        complexity: "O(N) for N requested slots; O(N*log(N)) for ORDERBY, where N is the number of the node's slots",
        tips: ["nondeterministic_output", "request_policy:all_shards"],
        scope: .everything,
        syntax: """
            filter(SLOTSRANGE slotsrange{<start-slot:integer> <end-slot:integer>} | ORDERBY orderby{<metric>
            [LIMIT <limit:integer>] [order(ASC | DESC)]})
            """
    ) { call throws(CommandError) in
        try call.requireCluster()
        let metrics = call.configuration.areSlotStatisticsOn ? SlotReport.Metric.allCases : [.keyCount]
        let (slots, order): (ClosedRange<Int>, Order?)
        if call.arguments.count == 5, call.arguments[2].isWord("SLOTSRANGE") {
            do throws(ClusterError) {
                let (start, end) = (try call.slot(3), try call.slot(4))
                guard start <= end else {
                    return call.reply.error(
                        "ERR Start slot number \(start) is greater than end slot number \(end)"
                    )
                }
                (slots, order) = (start...end, nil)
            } catch {
                return call.reply.error("ERR \(error.text)")
            }
        } else if call.arguments[2].isWord("ORDERBY") {
            (slots, order) = (0...slotCount - 1, try Order(call, metrics))
        } else {
            return call.reply.error(
                "ERR unknown subcommand or wrong number of arguments for 'SLOT-STATS'. Try CLUSTER HELP."
            )
        }
        let mine = slots.filter { call.executor.slotMap?.isMine($0) ?? false }
        let used = (0..<call.databaseCount).filter { database in call.keyspaces.contains { $0.count(in: database) > 0 }
        }
        let keyCounts = mine.map { slot in
            used.reduce(0) { $0 + call.keyspace(ofSlot: slot).count(inSlot: slot, of: $1) }
        }
        let ticks = call.executor.core.ticks
        call.askWorkers { worker in
            mine.map { worker.executor.slotMeter.counts(ofSlot: $0) }
        } _: { costs, reply in
            var rows = mine.indices.map { index in
                SlotReport.row(mine[index], keyCount: keyCounts[index], costs.map { $0[index] }, ticks)
            }
            if let order { rows = SlotReport.sorted(rows, by: order) }
            write(rows, metrics, to: reply)
        }
    }

    private static func write(_ rows: [SlotReport.Row], _ metrics: [SlotReport.Metric], to reply: ReplyBuffer) {
        reply.array(rows.count)
        for row in rows {
            reply.array(2)
            reply.integer(row.slot)
            reply.map(metrics.count)
            for metric in metrics {
                reply.bulk(metric.rawValue)
                reply.integer(row.values[metric] ?? 0)
            }
        }
    }

    /// The arguments after ORDERBY.
    fileprivate struct Order {
        let metric: SlotReport.Metric
        var limit = slotCount
        var isAscending = false

        init(_ call: Call, _ metrics: [SlotReport.Metric]) throws(CommandError) {
            let arguments = call.arguments
            guard let metric = metrics.first(where: { arguments[3].isWord($0.rawValue) }) else {
                throw .text("ERR Unrecognized sort metric for ORDERBY.")
            }
            self.metric = metric
            var (hasLimit, hasDirection) = (false, false)
            var index = 4
            while index < arguments.count {
                let word = arguments[index]
                if word.isWord("LIMIT"), index + 1 < arguments.count {
                    guard !hasLimit else { throw Self.twice }
                    limit = try call.integer(
                        index + 1,
                        in: 1...Int64(slotCount),
                        orThrow: Self.badLimit,
                        otherwise: Self.badLimit
                    )
                    hasLimit = true
                    index += 1
                } else if word.isWord("ASC") || word.isWord("DESC") {
                    guard !hasDirection else { throw Self.twice }
                    isAscending = word.isWord("ASC")
                    hasDirection = true
                } else {
                    throw .syntax
                }
                index += 1
            }
        }

        private static let twice = CommandError.text("ERR Multiple filters of the same type are disallowed.")
        private static let badLimit = CommandError.text(
            "ERR Limit has to lie in between 1 and 16384 (maximum number of slots)."
        )
    }
}

/// The key counts and costs of this node's slots.
private enum SlotReport {
    enum Metric: String, CaseIterable {
        case keyCount = "key-count"
        case cpu = "cpu-usec"
        case received = "network-bytes-in"
        case sent = "network-bytes-out"
    }

    struct Row {
        let slot: Int
        let values: [Metric: Int64]
    }

    /// Returns the statistics of a slot. `costs` has one element for each worker, and is summed.
    static func row(_ slot: Int, keyCount: Int, _ costs: [SlotStatistics.Counts], _ ticks: Ticks) -> Row {
        Row(
            slot: slot,
            values: [
                .keyCount: Int64(keyCount),
                .cpu: Int64(ticks.microseconds(costs.reduce(0) { $0 &+ $1.ticks })),
                .received: costs.reduce(0) { $0 + $1.receivedBytes },
                .sent: costs.reduce(0) { $0 + $1.sentBytes },
            ]
        )
    }

    static func sorted(_ rows: [Row], by order: SlotStatsCommand.Order) -> [Row] {
        let sorted = rows.sorted { left, right in
            let (first, second) = (left.values[order.metric] ?? 0, right.values[order.metric] ?? 0)
            guard first != second else { return left.slot < right.slot }
            return order.isAscending ? first < second : first > second
        }
        return Array(sorted.prefix(order.limit))
    }
}
