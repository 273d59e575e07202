// The subcommands of CLUSTER that show the cluster's state, nodes, slots, shards and links.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusMetrics
internal import ApusProtocol
internal import ApusServer

enum ClusterViewCommands {
    static let all = [myID, myShardID, info, nodes, slots, shards, links]

    /// As in Valkey, clients can learn the topology from a node that is loading. Redis 7.0 refuses this.
    private static let flags: CommandFlags = [.loading, .stale]

    static let myID = Command(
        "cluster|myid",
        "Returns the id of this node.",
        arity: .exactly(2),
        flags: flags,
        group: .cluster,
        since: "3.0.0",
        scope: .nothing
    ) { call throws(CommandError) in
        try call.askCluster { context, reply in reply.bulk(context.state.myself.id.description) }
    }

    static let myShardID = Command(
        "cluster|myshardid",
        "Returns the id of this node's shard, which is a primary with its replicas.",
        arity: .exactly(2),
        flags: flags,
        group: .cluster,
        since: "7.2.0",
        tips: ["nondeterministic_output"],
        scope: .nothing
    ) { call throws(CommandError) in
        try call.askCluster { context, reply in reply.bulk(context.state.myself.shard.description) }
    }

    static let info = Command(
        "cluster|info",
        "Shows the state of the cluster as this node sees it.",
        arity: .exactly(2),
        flags: flags,
        group: .cluster,
        since: "3.0.0",
        tips: ["nondeterministic_output"],
        scope: .nothing
    ) { call throws(CommandError) in
        // The findings about memory need the present figures of the databases.
        let core = call.node.core
        if call.executor.settings.isMemoryLimited { core.figures.renew(core.partitions.all, on: call.executor) }
        let nodeText = NodeReading(by: call.worker).clusterInfoText
        try call.askCluster { context, reply in reply.verbatim(context.infoText + nodeText) }
    }

    static let nodes = Command(
        "cluster|nodes",
        "Shows all nodes of the cluster, one per line.",
        arity: .exactly(2),
        flags: flags,
        group: .cluster,
        since: "3.0.0",
        complexity: "O(N) where N is the total number of Cluster nodes",
        tips: ["nondeterministic_output"],
        scope: .nothing
    ) { call throws(CommandError) in
        try call.askClusterForView { context, view, reply in reply.verbatim(context.nodesText(for: view)) }
    }

    static let slots = Command(
        "cluster|slots",
        "Shows which nodes serve which slots.",
        arity: .exactly(2),
        flags: flags,
        group: .cluster,
        since: "3.0.0",
        history: [
            "4.0.0": "Shows node identifiers.",
            "7.0.0": "Shows more about networking.",
            "9.1.0": "Shows `availability-zone`.",
        ],
        complexity: "O(N) where N is the total number of Cluster nodes",
        tips: ["nondeterministic_output"],
        scope: .nothing
    ) { call throws(CommandError) in
        try call.askClusterForView { context, view, reply in
            context.replies.write("slots", for: view, at: context.state.viewVersion(offsets: false), to: reply) {
                writeSlots(context.state, for: view, to: reply)
            }
        }
    }

    private static func writeSlots(_ state: ClusterState, for view: ClientView, to reply: ReplyBuffer) {
        let ranges = state.slotRanges
        reply.array(ranges.count)
        for range in ranges {
            reply.array(2 + range.nodes.count)
            reply.integer(range.slots.lowerBound)
            reply.integer(range.slots.upperBound - 1)
            for node in range.nodes { write(node, state.configuration.preferredEndpoint, for: view, to: reply) }
        }
    }

    /// Replies with the endpoint to which clients should connect. The metadata contains the other addresses of the
    /// node, and its availability zone.
    private static func write(
        _ node: NodeEndpoint,
        _ preferred: EndpointType,
        for view: ClientView,
        to reply: ReplyBuffer
    ) {
        reply.array(4)
        if preferred == .unknown { reply.null() } else { reply.bulk(node.host(preferred, for: view)) }
        reply.integer(Int(node.port(for: view)))
        reply.bulk(node.id.description)
        var metadata: [(String, String)] = []
        if preferred != .ip { metadata.append(("ip", node.ip(for: view))) }
        let hostname = node.announcement.hostname
        if preferred != .hostname, !hostname.isEmpty { metadata.append(("hostname", hostname)) }
        let zone = node.announcement.availabilityZone
        if !zone.isEmpty { metadata.append(("availability-zone", zone)) }
        reply.map(metadata.count)
        for (name, value) in metadata {
            reply.bulk(name)
            reply.bulk(value)
        }
    }

    static let shards = Command(
        "cluster|shards",
        "Shows the shards of the cluster: every primary with its replicas and slots.",
        arity: .exactly(2),
        flags: flags,
        group: .cluster,
        since: "7.0.0",
        history: ["9.1.0": "Shows the `id` of a shard and the `availability-zone` of a node."],
        complexity: "O(N) where N is the total number of cluster nodes",
        tips: ["nondeterministic_output"],
        scope: .nothing
    ) { call throws(CommandError) in
        try call.askClusterForView { context, view, reply in
            context.replies.write("shards", for: view, at: context.state.viewVersion(offsets: true), to: reply) {
                writeShards(context.state, for: view, to: reply)
            }
        }
    }

    private static func writeShards(_ state: ClusterState, for view: ClientView, to reply: ReplyBuffer) {
        let shards = state.shards
        reply.array(shards.count)
        for shard in shards {
            reply.map(3)
            reply.bulk("slots")
            reply.array(shard.slots.count * 2)
            for range in shard.slots {
                reply.integer(range.lowerBound)
                reply.integer(range.upperBound - 1)
            }
            reply.bulk("nodes")
            reply.array(shard.nodes.count)
            for node in shard.nodes { write(node, state.configuration.preferredEndpoint, for: view, to: reply) }
            reply.bulk("id")
            reply.bulk(shard.id.description)
        }
    }

    private static func write(
        _ node: NodeView,
        _ preferred: EndpointType,
        for view: ClientView,
        to reply: ReplyBuffer
    ) {
        let endpoint = node.endpoint
        let opening = reply.openArray()
        var pairs = 0
        func text(_ name: String, _ value: String) {
            reply.bulk(name)
            reply.bulk(value)
            pairs += 1
        }
        func number(_ name: String, _ value: Int) {
            reply.bulk(name)
            reply.integer(value)
            pairs += 1
        }
        text("id", endpoint.id.description)
        if endpoint.port != 0 { number("port", Int(endpoint.port(for: ClientView(usesTLS: false)))) }
        if endpoint.tlsPort != 0 { number("tls-port", Int(endpoint.port(for: ClientView(usesTLS: true)))) }
        text("ip", endpoint.ip(for: view))
        text("endpoint", endpoint.host(preferred, for: view))
        if !endpoint.announcement.hostname.isEmpty { text("hostname", endpoint.announcement.hostname) }
        text("role", node.isPrimary ? "master" : "replica")
        number("replication-offset", Int(clamping: node.replicationOffset))
        text("health", node.health.rawValue)
        let zone = endpoint.announcement.availabilityZone
        if !zone.isEmpty { text("availability-zone", zone) }
        reply.closeMap(opening, pairs: pairs)
    }

    static let links = Command(
        "cluster|links",
        "Shows the connections to other nodes.",
        arity: .exactly(2),
        flags: [.stale],
        group: .cluster,
        since: "7.0.0",
        complexity: "O(N) where N is the total number of Cluster nodes",
        tips: ["nondeterministic_output"],
        scope: .nothing
    ) { call throws(CommandError) in
        try call.askCluster { context, reply in writeLinks(context, to: reply) }
    }

    private static func writeLinks(_ context: any ClusterContext, to reply: ReplyBuffer) {
        let links = context.state.linkViews
        reply.array(links.count)
        for link in links {
            let buffer = context.sendBuffer(of: link.id)
            reply.map(6)
            reply.bulk("direction")
            reply.bulk(link.direction == .outbound ? "to" : "from")
            reply.bulk("node")
            reply.bulk(link.node.description)
            reply.bulk("create-time")
            reply.integer(link.createdAt.milliseconds)
            reply.bulk("events")
            reply.bulk(buffer.used > 0 ? "rw" : "r")
            reply.bulk("send-buffer-allocated")
            reply.integer(buffer.allocated)
            reply.bulk("send-buffer-used")
            reply.integer(buffer.used)
        }
    }
}
