// CLUSTER EVENTS, which shows the node's timeline.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import ApusSystem

enum ClusterEventsCommand {
    static let all = [events]

    static let events = Command(
        "cluster|events",
        "Returns the latest handshakes, failures, elections and slot moves that this node has seen, after an optional id.",
        arity: .atLeast(2),
        flags: [.loading, .stale],
        group: .cluster,
        since: "7.0.0",
        tips: ["nondeterministic_output"],
        scope: .nothing
    ) { call throws(CommandError) in
        try call.requireCluster()
        guard call.arguments.count <= 3 else { throw .syntax }
        let id = call.arguments.count == 3 ? try call.integer(2) : 0
        try call.askCluster { context, reply in
            let entries = context.timeline.entries(after: id)
            let clockOffset = Clock.unixMilliseconds() - context.now.milliseconds
            reply.array(entries.count)
            for entry in entries { write(entry, clockOffset: clockOffset, to: reply) }
        }
    }

    private static func write(_ entry: Timeline.Entry, clockOffset: Int64, to reply: ReplyBuffer) {
        let incident = entry.incident
        let texts = [
            ("kind", incident.kind.rawValue), ("node", incident.node.description),
            ("other", incident.other?.description ?? ""), ("address", incident.address),
            ("slots", incident.slots.description), ("text", incident.text),
        ].filter { !$1.isEmpty }
        reply.map(2 + texts.count)
        for (name, number) in [("id", entry.id), ("time", entry.time.milliseconds + clockOffset)] {
            reply.bulk(name)
            reply.integer(number)
        }
        for (name, text) in texts {
            reply.bulk(name)
            reply.bulk(text)
        }
    }
}
