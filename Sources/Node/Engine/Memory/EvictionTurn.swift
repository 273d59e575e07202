// Chooses the partition in which the `Evictor` or the `Cooler` works next, and tells when it must begin.

/// Thread: the worker's.
struct EvictionTurn {
    private static let stepLimit = 256

    private let partitionCount: Int
    /// The partition from which keys are evicted next.
    private var turn = 0
    private var keyCounts: [Int]
    /// That of the last round.
    private var medianKeyCount = Int.max
    private var stepCount = 0

    init(partitionCount: Int) {
        self.partitionCount = partitionCount
        keyCounts = Array(repeating: 0, count: partitionCount)
    }

    /// Returns the partition in which to reclaim memory: `preferred`, or else the one whose turn it is.
    mutating func nextPartition(preferring preferred: Int?) -> Int {
        let partition = preferred ?? turn
        if partition == turn { turn = (turn + 1) % partitionCount }
        return partition
    }

    /// Lets the last partition keep its turn for as many steps as it has times the usual number of keys. A single-shard
    /// database lies in one partition, and its idle keys would otherwise outlast the busy ones of all others.
    ///
    /// - Parameter keyCount: the keys that can give memory; 0 after a step in vain.
    mutating func note(keyCount: Int, in partition: Int) {
        guard turn == (partition + 1) % partitionCount else { return }
        keyCounts[partition] = keyCount
        stepCount += 1
        guard stepCount >= min(keyCount / medianKeyCount, Self.stepLimit) else { return turn = partition }
        stepCount = 0
        if turn == 0 { medianKeyCount = max(1, keyCounts.sorted()[(partitionCount - 1) / 2]) }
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
