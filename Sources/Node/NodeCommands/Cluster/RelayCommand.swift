// CLUSTER RELAY, with which a tool reads the state of all nodes through one port, such as the gateway.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusGateway
internal import ApusProtocol
internal import ApusServer

enum RelayCommand {
    static let all = [relay]

    /// These commands change nothing, so the gateway does not become a port for administration.
    private static let names: Set<String> = [
        "info", "metrics", "role", "config|get", "acl|list", "function|list", "client|list", "slowlog|get",
        "commandlog|get", "latency|requests", "memory|largekeys", "hotkeys|get",
        "hotkeys|sample", "cluster|myid", "cluster|nodes", "cluster|info", "cluster|plan", "cluster|events",
        "cluster|transactions", "cluster|slot-stats", "cluster|countkeysinslot", "cluster|contention",
    ]
    private static let patienceMilliseconds: Int64 = 3000

    static let relay = Command(
        "cluster|relay",
        "Reads the state of a member, or of MYSELF, with a command such as INFO. The reply is that of its own port, in RESP2.",
        arity: .atLeast(4),
        flags: [.noscript, .loading, .stale, .noMulti],
        traits: .runsBesideScripts,
        group: .cluster,
        since: "7.0.0",
        tips: ["nondeterministic_output"],
        scope: .nothing,
        syntax: "<node-id> <command> [<arg>...]",
        secrets: .chosen { index, _ in index > 3 }
    ) { call throws(CommandError) in
        try call.requireCluster()
        let (name, inner) = (call.arguments[2], call.arguments.from(3))
        guard let map = call.executor.slotMap, call.client != nil else {
            throw .text("ERR This command needs a connection")
        }
        guard let command = call.node.core.table.command(for: inner), names.contains(command.name) else {
            throw .text(
                "ERR CLUSTER RELAY takes only commands that read the state of a node, such as INFO and CLUSTER NODES"
            )
        }
        guard let member = map.members.first(where: { name.isWord("MYSELF") || $0.id.description == name.text }) else {
            return call.reply.error("ERR Unknown node ", quoting: name)
        }
        if member.index != .myself, let refusal = Gateway.refusal(under: map) { return call.reply.error(refusal) }
        let reason = member.lacks(.clusterView) ? "has an older version" : "does not answer"
        call.gather(.ordinary(member.id), inner.arrays, patienceMilliseconds: patienceMilliseconds) { replies, reply in
            guard let answer = replies.members.first?.reply else {
                return reply.error("\(ErrorKind.silentNode.rawValue) The node \(member.id) \(reason)")
            }
            answer.withBytes(reply.append)
        }
    }
}
