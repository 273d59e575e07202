// SENTINEL: the commands by which clients find the primary and the replicas of a cluster of one shard.
//
// Sentinel counts all of them as administration, but has its own users. Here the application's user sends them, so those
// that only read have the rights of CLUSTER SLOTS.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer

enum SentinelCommands {
    static let all = [sentinel]

    private static let sentinel = Command(
        "sentinel",
        "A container for the commands of Sentinel's clients, in a cluster with `cluster-allow-cross-slot`.",
        group: .cluster,
        since: "7.0.0",
        subcommands: ["master", "primary"].flatMap { [address(of: $0), state(of: $0)] }
            + ["masters", "primaries"].map(primaries) + ["replicas", "slaves"].map(replicas)
            + [sentinels, myID, checkQuorum, failover]
    )

    private static func address(of role: String) -> Command {
        subcommand("get-\(role)-addr-by-name", "Returns the address of the primary, or null while it is down.") {
            call throws(CommandError) in
            try ask(call, naming: call.arguments[2].text) { service, reply in
                guard let service, !service.view.primary.isDown else { return reply.nullArray() }
                service.writeAddress(to: reply)
            }
        }
    }

    private static func state(of role: String) -> Command {
        description(role, "Returns the state of the primary.") { $0.writePrimary(to: $1) }
    }

    private static func primaries(_ name: String) -> Command {
        subcommand(name, "Returns a list with the state of the primary.", takesName: false) {
            call throws(CommandError) in
            try ask(call, naming: nil) { service, reply in
                reply.array(service == nil ? 0 : 1)
                service?.writePrimary(to: reply)
            }
        }
    }

    private static func replicas(_ name: String) -> Command {
        description(name, "Returns the states of the replicas.") { $0.writeReplicas(to: $1) }
    }

    private static let sentinels = description("sentinels", "Returns the other nodes, which also answer SENTINEL.") {
        $0.writeSentinels(to: $1)
    }

    private static let checkQuorum = description("ckquorum", "Checks that a replica could replace the primary now.") {
        $0.writeQuorumCheck(to: $1)
    }

    private static let myID = subcommand("myid", "Returns the id of this node.", takesName: false) {
        call throws(CommandError) in
        _ = try serviceName(call)
        try call.askCluster { context, reply in reply.bulk(context.state.myself.id.description) }
    }

    private static let failover = subcommand("failover", "Lets this replica replace its primary.", flags: .admin) {
        call throws(CommandError) in
        guard try serviceName(call) == call.arguments[2].text else { throw .text("ERR No such master with that name") }
        guard call.executor.slotMap?.isPrimary == false else {
            throw .text("ERR Send SENTINEL FAILOVER to the replica that should take over")
        }
        // The primary would pause its writers for a replica that cannot catch up.
        guard call.node.replication.status.isUpToDate else { throw .text("NOGOODSLAVE No suitable replica to promote") }
        try call.askCluster(isChange: true) { context, reply in
            guard !context.state.isInPlannedFailover else { return reply.error("INPROG Failover already in progress") }
            do throws(ClusterError) {
                try context.state.failover(.agreed, at: context.now)
                reply.ok()
            } catch {
                reply.error("ERR \(error.text)")
            }
        }
    }

    // MARK: Common parts

    private static func subcommand(
        _ name: String,
        _ summary: String,
        takesName: Bool = true,
        flags: CommandFlags = [],
        _ body: @escaping Command.Body
    ) -> Command {
        Command(
            "sentinel|\(name)",
            summary,
            arity: .exactly(takesName ? 3 : 2),
            flags: flags.union([.noscript, .loading, .stale]),
            group: .cluster,
            since: "7.0.0",
            complexity: "O(N) where N is the number of nodes",
            tips: ["nondeterministic_output"],
            scope: .nothing,
            syntax: takesName ? "<name>" : "",
            body
        )
    }

    /// A subcommand that describes the service that it names, and refuses other names.
    private static func description(
        _ name: String,
        _ summary: String,
        _ write: @escaping @Sendable (SentinelService, ReplyBuffer) -> Void
    ) -> Command {
        subcommand(name, summary) { call throws(CommandError) in
            try ask(call, naming: call.arguments[2].text) { service, reply in
                guard let service else { return reply.error("ERR No such master with that name") }
                write(service, reply)
            }
        }
    }

    /// Calls `write` on the cluster's thread. It gets nil if the service has another name, or no primary yet.
    private static func ask(
        _ call: Call,
        naming wanted: String?,
        _ write: @escaping @Sendable (SentinelService?, ReplyBuffer) -> Void
    ) throws(CommandError) {
        let name = try serviceName(call)
        try call.askClusterForView { context, client, reply in
            let view = wanted ?? name == name ? context.state.sentinelView(at: context.now) : nil
            let configuration = context.state.configuration
            write(
                view.map { SentinelService(name: name, view: $0, client: client, configuration: configuration) },
                reply
            )
        }
    }

    private static func serviceName(_ call: Call) throws(CommandError) -> String {
        // Clients that probe for Sentinel expect the words "unknown command" from other servers.
        guard let shard = call.executor.slotMap?.singleShard, shard.isWanted else {
            throw .text("ERR unknown command 'sentinel', unless cluster-allow-cross-slot is on")
        }
        guard shard.obstacle == nil else {
            throw .text("ERR SENTINEL needs one shard of members that are all Apus. The log says what prevents it")
        }
        guard let name = shard.sentinelName else {
            throw .text("ERR unknown command 'sentinel', unless cluster-sentinel-name is set")
        }
        return name
    }
}
