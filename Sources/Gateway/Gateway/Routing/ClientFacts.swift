// The facts from which the requests of one client are planned.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

/// Memory: must not outlive the client. Thread: the worker's.
struct ClientFacts: PlanningFacts {
    @safe private unowned(unsafe) let client: Forwarder
    private let shard: ShardAccess

    init(_ client: Forwarder) {
        self.client = client
        shard = ShardAccess(client.gateway.executor)
    }

    /// The executor's map, because the executor relies on the plan `here`. The gateway may adopt the map a moment later.
    var map: SlotMap { shard.slotMap ?? client.gateway.topology.map }
    var hasSeveralShards: Bool { client.gateway.topology.shards.count > 1 }
    var database: Int { client.session.database }
    var databaseCount: Int { client.gateway.executor.databaseCount(for: client.session) }
    var isPerKey: Bool { client.isPerKey }
    var showsCluster: Bool { client.gateway.showsCluster }
    var transaction: Transaction? { client.session.transaction }
    var watchedSlots: [Int] { client.watchesElsewhere ? Array(client.watches.streams.keys) : [] }

    /// A remote session can fail a write that lacks its quorum, and repeat a read, where a client would lose its
    /// connection. It can also send a transaction again whose script has met a refusal.
    func mayUseOwnKeys(for command: Command) -> Bool {
        !shard.hasWriteQuorum && !client.session.cachesKeys
            && !(command.flags.contains(.runsScript) && shard.refusalOfWrites(for: client.session) != nil)
    }

    func hasCrossedShards(_ command: Command, _ arguments: Arguments) -> Bool {
        shard.hasCrossedShards(command, arguments)
    }
}
