// Finds out whether slots fit below the limits of their target, for moves in which the target cannot refuse them
// as a whole: Redis and Valkey would evict keys, and a move key by key would stop in the middle of a slot.

internal import ApusCluster

struct RoomCheck {
    private let cluster: RemoteCluster

    /// The size of a slot with more keys is estimated from this many.
    private static let greatestKeyCount = 100_000

    init(_ cluster: RemoteCluster) { self.cluster = cluster }

    /// Throws if the slots do not fit. Like a target of Apus, it leaves a fiftieth of the limit free.
    func require(_ slots: SlotSet, of source: Survey.Node, fitOn target: Survey.Node) throws {
        let memory = try cluster.connection(to: target).info()
        let (limit, databases) = (memory.number("maxmemory"), memory.databaseMemory)
        guard limit > 0 || databases.values.contains(where: { $0.limit != nil }) else { return }
        func require(_ needed: Int, atMost free: Int, below limit: String) throws {
            guard needed > max(0, free) else { return }
            throw AdminError(
                "The slots have stayed on \(source.address), because \(target.address) has too little memory: "
                    + "the slots need \(needed) bytes, and \(max(0, free)) bytes are free below \(limit)."
            )
        }
        let sizes = try byteCounts(of: slots, on: source)
        if limit > 0 {
            try require(sizes.values.reduce(0, +), atMost: memory.freeByteCount - limit / 50, below: "maxmemory")
        }
        for (number, needed) in sizes.sorted(by: <) {
            guard let database = databases[number], let limit = database.limit,
                !target.evicts(in: number, mayBePermanent: database.unevictableBytes > 0)
            else { continue }
            try require(
                needed,
                atMost: limit - database.usedBytes,
                below: "the database-maxmemory of database \(number)"
            )
        }
    }

    /// Returns the bytes by database. Keys count as empty if the user may not run MEMORY USAGE.
    private func byteCounts(of slots: SlotSet, on node: Survey.Node) throws -> [Int: Int] {
        let connection = try cluster.connection(to: node)
        var byteCounts: [Int: Int] = [:]
        for database in Set(try connection.info("keyspace").keyCounts.keys).union([0]).sorted(by: >) {
            try connection.select(database)
            do {
                let sizes = try SlotWeights.bytes(
                    of: Array(slots)[...],
                    on: connection,
                    sampleCount: Self.greatestKeyCount
                )
                byteCounts[database] = Int(min(max(0, sizes.reduce(0, +)), 0x1p50))
            } catch let error as AdminError where error.cause == .access {
                continue
            }
        }
        return byteCounts
    }
}
