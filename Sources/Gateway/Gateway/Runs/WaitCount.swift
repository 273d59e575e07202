// Counts how often a `Batch` would wait for some commands of a pipeline. A run is worth its cost if that is often.

internal import ApusCluster

struct WaitCount {
    /// A transaction takes as long as three commands: prepare, decide and commit.
    static let ofTransaction = 3

    private(set) var count = 0
    /// The commands that would be transactions of their own.
    private(set) var transactionCount = 0
    /// The reads since the last write.
    private(set) var readCount = 0
    private(set) var hasWrites = false
    /// The shard of all commands since the last wait; nil if they have several.
    private var shard: NodeIndex?
    private var lastReadSlot: Int?

    /// - Parameter owner: nil if the keys have several.
    mutating func add(writes: Bool, owner: NodeIndex?, slot: Int) {
        let staysOnShard = owner != nil && owner == shard
        if writes {
            // A write waits for the earlier reads of its slot.
            count += owner == nil ? Self.ofTransaction : staysOnShard && lastReadSlot != slot ? 0 : 1
            if owner == nil { transactionCount += 1 }
            (shard, lastReadSlot, readCount, hasWrites) = (owner, nil, 0, true)
        } else {
            // Reads that follow each other leave in one round.
            if readCount == 0, !staysOnShard { count += 1 }
            shard = staysOnShard || readCount == 0 ? owner : nil
            (lastReadSlot, readCount) = (slot, readCount + 1)
        }
    }
}
