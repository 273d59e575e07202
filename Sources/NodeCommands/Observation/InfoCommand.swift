// INFO and METRICS, which show the node's metrics in the formats of Redis and of Prometheus.
//
// Neither depends on a partition's lock, and a stalled worker answers them. Each worker reports its counters when it is
// asked, so a reply includes all commands that were answered before.

internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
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
        let sections = MetricSection.selected(by: call.arguments.from(1).arrays.map { $0.text.lowercased() })
        guard call.executor.isRouted else {
            return call.readNode(for: sections) { InfoText(sections, of: $0).write(to: $1) }
        }
        let standalone = StandaloneInfo(call.configuration)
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
}

extension Call {
    /// Gathers what `sections` need, and then calls `write` to write the reply.
    fileprivate func readNode(for sections: [MetricSection], _ write: @escaping (NodeReading, ReplyBuffer) -> Void) {
        let needs = sections.reduce(into: MetricSection.Needs()) { $0.formUnion($1.needs) }
        let partitions = needs.contains(.partitions) ? node.core.partitions.all : .none
        let withSizes = needs.contains(.keySizes)
        let busy = executor.publishFigures(of: partitions, withSizes: withSizes)
        let reading = NodeReading(by: worker)
        guard needs.contains(.workers) || !busy.isEmpty else { return write(reading, reply) }
        askWorkers(isUrgent: true) { worker in
            worker.executor.publishFigures(of: busy, withSizes: withSizes)  // This worker may have had their locks.
            return WorkerReport(worker, needs)
        } _: { workers, reply in
            // Figures that were complete must not include the later commands of a transaction.
            reading.complete(with: workers, renewingPartitions: !busy.isEmpty)
            write(reading, reply)
        }
    }
}
