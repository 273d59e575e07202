// Chooses the partition in which the `Evictor` works next, and tells when it must begin.

/// Thread: the worker's.
struct EvictionTurn {
    private let partitionCount: Int
    /// The partition from which keys are evicted next.
    private var turn = 0

    init(partitionCount: Int) { self.partitionCount = partitionCount }

    /// Returns the partition in which to reclaim memory: `preferred`, or else the one whose turn it is.
    mutating func nextPartition(preferring preferred: Int?) -> Int {
        let partition = preferred ?? turn
        if partition == turn { turn = (turn + 1) % partitionCount }
        return partition
    }

}

/// How many bytes the keys of the locked partitions may use before memory must be reclaimed.
struct MemoryAllowance {
    private var byteCount = Int.max

    init() {}

    /// - Parameters:
    ///   - usedBytes: the memory of the keys in the locked partitions.
    ///   - room: the bytes that are left below `maxmemory`; negative above it.
    init(usedBytes: Int, room: Int, hasPartitions: Bool) {
        let (sum, isEndless) = usedBytes.addingReportingOverflow(room)
        byteCount = isEndless ? .max : sum
        // Without locked partitions the allowance is compared with 0.
        if !hasPartitions, room < 0 { byteCount = -1 }
    }

    func isExceeded(by usedBytes: Int) -> Bool { usedBytes > byteCount }
}
