// Finds out whether slots fit below the `maxmemory` of their target, for moves in which the target cannot refuse them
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
        let limit = memory.number("maxmemory")
        guard limit > 0 else { return }
        let (needed, free) = (try byteCount(of: slots, on: source), max(0, memory.freeByteCount - limit / 50))
        guard needed > free else { return }
        throw AdminError(
            "The slots have stayed on \(source.address), because \(target.address) has too little memory: "
                + "the slots need \(needed) bytes, and \(free) bytes are free below maxmemory."
        )
    }

    /// Keys count as empty if the user may not run MEMORY USAGE.
    private func byteCount(of slots: SlotSet, on node: Survey.Node) throws -> Int {
        let connection = try cluster.connection(to: node)
        var total = 0.0
        for database in Set(try connection.info("keyspace").keyCounts.keys).union([0]).sorted(by: >) {
            try connection.select(database)
            do {
                let sizes = try SlotWeights.bytes(
                    of: Array(slots)[...],
                    on: connection,
                    sampleCount: Self.greatestKeyCount
                )
                total += sizes.reduce(0, +)
            } catch let error as AdminError where error.cause == .access {
                continue
            }
        }
        return Int(min(max(0, total), 0x1p60))
    }
}
