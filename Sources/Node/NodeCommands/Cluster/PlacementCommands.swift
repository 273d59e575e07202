// Changes `single-shard-databases` in a running cluster, with one transaction over all shards, and shows where it would help.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusGateway
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import ApusSystem
internal import ApusTransactions

enum PlacementCommands {
    static let all = [place, contention]
    /// The reply waits for so many ticks until this node routes by the new rule.
    private static let patienceTickCount = 30

    static let place = Command(
        "cluster|place",
        "An internal command, with which CONFIG SET changes single-shard-databases on all shards.",
        arity: .exactly(4),
        flags: [.admin, .write, .noscript, .noMulti],
        traits: [.changesPlacement, .usesAllDatabases],
        routing: .shards(.agreement),
        group: .cluster,
        since: "7.0.0",
        scope: .allKeys,
        syntax: "<version:integer> <databases>"
    ) { call throws(CommandError) in
        guard call.executor.isInTransaction, let rule = PlacementRule(call.arguments) else {
            throw .text("ERR Use CONFIG SET single-shard-databases")
        }
        call.propagateNothingElse()
        if rule > call.executor.placementRule { try call.executor.place(by: rule) }
        call.reply.ok()
    }

    static let contention = Command(
        "cluster|contention",
        "Lists the keys of this node for which transactions across shards have often waited in the last minute.",
        arity: .exactly(2),
        flags: [.admin, .stale],
        group: .cluster,
        since: "7.0.0",
        tips: ["nondeterministic_output"],
        scope: .nothing
    ) { call throws(CommandError) in
        try call.requireCluster()
        let keys = call.executor.core.transactions.contendedKeys(at: call.executor.now)
        call.reply.array(keys.count)
        for key in keys {
            call.reply.array(2)
            call.reply.integer(key.database)
            key.bytes.withBytes(call.reply.bulk)
        }
    }

    /// Answers a CONFIG SET that names the directive. Returns false, and does nothing, for any other.
    ///
    /// - Parameter writeSuccess: gets the slot map with the new rule.
    static func change(
        _ arguments: Arguments,
        for call: Call,
        writeSuccess: @escaping @Sendable (SlotMap, ReplyBuffer) -> Void = { $1.ok() }
    ) throws(CommandError) -> Bool {
        let names = stride(from: 2, to: arguments.count, by: 2)
        guard let map = call.executor.slotMap, names.contains(where: { arguments[$0].isWord(Directive.placementName) })
        else {
            return false
        }
        guard arguments.count == 4 else { throw .text("ERR Set single-shard-databases alone, without other settings") }
        guard let list = DatabaseRanges(parsing: arguments[3].array), case let placement = Placement(list.mask),
            placement.databases == list.mask
        else {
            throw .text("ERR single-shard-databases takes numbers and ranges from 1 to 62. Database 0 is always spread")
        }
        guard placement != map.placement else {
            call.node.configuration.withLock { $0.singleShardDatabases = list }
            writeSuccess(map, call.reply)
            return true
        }
        guard !call.executor.isInTransaction else { throw .text("ERR single-shard-databases cannot change in a MULTI") }
        guard map.supports(.placement) else {
            throw .text("ERR single-shard-databases cannot change until all members run Apus 1.3 or later")
        }
        guard call.configuration.isBusAuthenticated else {
            throw .text("ERR A change of single-shard-databases needs cluster-secret or tls-cluster")
        }
        guard let present = map.placementRule, present.version < .max else {
            throw .text("CLUSTERDOWN single-shard-databases can change only after the cluster has formed")
        }
        begin(PlacementRule(placement, version: present.version + 1), for: call, writeSuccess)
        return true
    }

    private static func begin(
        _ rule: PlacementRule,
        for call: Call,
        _ writeSuccess: @escaping @Sendable (SlotMap, ReplyBuffer) -> Void
    ) {
        let (ticket, executor, version) = (call.leaveGap(), call.executor, call.reply.version)
        @Sendable func answer(withinTicks count: Int, _ executor: Executor) {
            guard let map = executor.core.conditions.current.slotMap else { return }
            guard map.placementRule ?? .initial >= rule || count == 0 else {
                return executor.maintainer.afterNextTick { answer(withinTicks: count - 1, $0) }
            }
            let reply = ReplyBuffer()
            reply.version = version
            writeSuccess(map, reply)
            executor.core.post(.answer(ticket, reply.unsent.array), to: ticket.worker)
        }
        let words = ["CLUSTER", "PLACE", "\(rule.version)", "\(DatabaseRanges(rule.placement.databases))"]
        let record = ChangeRecord(settings: [(Array(Directive.placementName.utf8), Array(words[3].utf8))])
        let (log, line) = (call.node.log, record.line(by: call, isShared: true))
        call.worker.needGateway().transact(place, words.map { Array($0.utf8) }, for: call.session) { reply in
            guard reply.withBytes(\.isError) else {
                log.notice(line)
                return executor.maintainer.afterNextTick { answer(withinTicks: patienceTickCount, $0) }
            }
            executor.core.post(.answer(ticket, reply), to: ticket.worker)
        }
    }
}
