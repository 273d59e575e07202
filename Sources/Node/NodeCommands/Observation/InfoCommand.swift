// INFO and METRICS, which show the node's metrics in the formats of Redis and of Prometheus.
//
// Neither depends on a partition's lock, and a stalled worker answers them. Each worker reports its counters when it is
// asked, so a reply includes all commands that were answered before.

internal import ApusCommands
internal import ApusEngine
internal import ApusGateway
internal import ApusKeyspace
internal import ApusLink
internal import ApusMetrics
internal import ApusProtocol
internal import ApusServer

enum InfoCommand {
    static let all = [info, metrics]

    static let info = Command(
        "info",
        "Returns information and statistics about the server.",
        arity: .atLeast(1),
        flags: [.loading, .stale],
        traits: .runsBesideScripts,
        routing: .information,
        group: .server,
        since: "1.0.0",
        history: ["7.0.0": "Takes several sections."],
        categories: ["dangerous"],
        tips: ["nondeterministic_output", "request_policy:all_shards", "response_policy:special"],
        scope: .nothing,
        syntax: "[<section>...]"
    ) { call throws(CommandError) in
        let names = call.arguments.from(1).arrays.map { $0.text.lowercased() }
        let sections = MetricSection.selected(by: names)
        guard call.executor.isRouted else {
            return call.readNode(for: sections, in: names.contains("share") ? .share : .node) {
                InfoText(sections, of: $0).write(to: $1)
            }
        }
        if call.wantsShare { return writeShare(of: sections, call) }
        let standalone = StandaloneInfo(call.configuration)
        if call.seesCluster, sections.contains(where: { $0.members != nil }) {
            return merge(sections, standalone, call)
        }
        call.readNode(for: sections) { $1.verbatim(standalone.rewrite(InfoText(sections, of: $0).string)) }
    }

    static let metrics = Command(
        "metrics",
        "Returns the metrics of the node in the text format of Prometheus.",
        arity: .exactly(1),
        flags: [.loading, .stale],
        traits: .runsBesideScripts,
        group: .server,
        since: "9.1.0",
        complexity: "O(N) for N used commands, databases and replicas",
        categories: ["dangerous"],
        tips: ["nondeterministic_output", "request_policy:all_nodes", "response_policy:special"],
        scope: .nothing
    ) { call throws(CommandError) in
        call.readNode(for: MetricSection.cheap) { PrometheusText(MetricSection.cheap, of: $0).write(to: $1) }
    }

    /// Clients send INFO when they connect, and monitoring needs it most during a failure.
    private static let patienceMilliseconds: Int64 = 500

    /// A share is the epoch of the counters, and the text.
    private static func writeShare(of sections: [MetricSection], _ call: Call) {
        let epoch = "\(call.node.runID) \(call.node.memberCounters.resetCount)"
        call.readNode(for: sections, in: .share) { reading, reply in
            reply.array(2)
            reply.bulk(epoch)
            InfoText(sections, of: reading).write(to: reply)
        }
    }

    private static func merge(_ sections: [MetricSection], _ standalone: StandaloneInfo, _ call: Call) {
        let counters = call.node.memberCounters
        call.askMembers(.quickShares, patienceMilliseconds: patienceMilliseconds) { shares, reply in
            let members = shares.members.map { member, share in
                (member.id, member.isPrimary, share.map { ClusterInfo.Share($0[1].bytes ?? [], epoch: $0[0].text) })
            }
            ClusterInfo(sections, of: members, counters).text(rewrite: standalone.rewrite).withBytes {
                reply.verbatim($0, format: Array("txt".utf8))
            }
        }
    }
}

extension Call {
    /// Gathers what `sections` need, and then calls `write` to write the reply.
    fileprivate func readNode(
        for sections: [MetricSection],
        in view: StatisticsView = .node,
        _ write: @escaping (NodeReading, ReplyBuffer) -> Void
    ) {
        let needs = sections.reduce(into: MetricSection.Needs()) { $0.formUnion($1.needs) }
        let partitions = needs.contains(.partitions) ? node.core.partitions.all : .none
        let withSizes = needs.contains(.keySizes)
        let busy = executor.core.figures.renew(partitions, withSizes: withSizes, on: executor)
        let reading = NodeReading(by: worker)
        guard needs.contains(.workers) || !busy.isEmpty else { return write(reading, reply) }
        askWorkers(isUrgent: true) { worker in
            // This worker may have had their locks.
            worker.core.figures.renew(busy, withSizes: withSizes, on: worker.executor)
            return WorkerReport(worker, needs, in: view)
        } _: { workers, reply in
            // Figures that were complete must not include the later commands of a transaction.
            reading.complete(with: workers, renewingPartitions: !busy.isEmpty)
            write(reading, reply)
        }
    }
}
