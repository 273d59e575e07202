// Commands that start and end a subscription to changes of the cluster's topology. Only Apus has these commands.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer

enum ClusterTopologyCommands {
    static let all = [subscribe, unsubscribe]

    private static let flags: CommandFlags = [.noscript, .loading, .stale]

    static let subscribe = Command(
        "cluster|subscribe-topology",
        "Returns the hash of the topology, and sends a notification after each change.",
        arity: .exactly(2),
        flags: flags,
        group: .cluster,
        since: "9.1.0",
        scope: .nothing
    ) { call throws(CommandError) in
        try call.requireCluster()
        guard call.session.version == 3 else {
            throw .text("ERR CLUSTER SUBSCRIBE-TOPOLOGY needs RESP3. Send HELLO 3 first")
        }
        guard let map = call.executor.slotMap else { return call.reply.bulk("") }
        if let client = call.client { call.worker.subscribeToTopology(client, knowing: map.topologyHash) }
        call.reply.bulk(map.topologyText)
    }

    static let unsubscribe = Command(
        "cluster|unsubscribe-topology",
        "Ends the notifications of CLUSTER SUBSCRIBE-TOPOLOGY.",
        arity: .exactly(2),
        flags: flags,
        group: .cluster,
        since: "9.1.0",
        scope: .nothing
    ) { call throws(CommandError) in
        try call.requireCluster()
        if let client = call.client { call.worker.unsubscribeFromTopology(client) }
        call.reply.ok()
    }
}
