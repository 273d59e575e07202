// The numbers of keys and bytes in the partitions, for readers that must not depend on a lock.
//
// Commands publish nothing, so they pay nothing. A reader renews the figures of each partition that is free, one at a
// time. For a partition that stays busy, it uses the figures that were published last. A stalled worker publishes those
// of its partitions before each limited turn.

internal import ApusCommands
public import ApusKeyspace
internal import Synchronization

/// The figures of one partition, or the sums of several.
public struct PartitionFigures: Sendable {
    public struct Database: Sendable {
        public fileprivate(set) var keyCount = 0
        public fileprivate(set) var usedBytes = 0
        public fileprivate(set) var volatileCount = 0
        public fileprivate(set) var volatileCollectionCount = 0
        /// The estimated part of `usedBytes` that the policy for eviction must leave, if there is one.
        public fileprivate(set) var unevictableBytes = 0
        /// The sum of the partitions' estimates, and their number.
        fileprivate var lifetimes = (sum: 0.0, count: 0)

        /// The estimated remaining lifetime of the keys with an expiry.
        public var averageTTLMilliseconds: Int64 {
            Int64(exactly: (lifetimes.sum / Double(max(1, lifetimes.count))).rounded(.down)) ?? .max
        }
    }

    /// The databases that have keys, by their numbers.
    public private(set) var databases: [Int: Database] = [:]
    public private(set) var memory = KeyspaceMemory()
    public private(set) var neverCold = NeverColdBytes()
    public private(set) var expiredCount = 0
    public private(set) var expiredFieldCount = 0
    public private(set) var evictedCount = 0
    public private(set) var blessedCount = 0
    /// The removed values that wait to be freed.
    public private(set) var garbageCount = 0
    public private(set) var lazilyFreedCount = 0
    public private(set) var defragmentation = DefragmentationTally()
    public private(set) var watchedKeyCount = 0
    public private(set) var awaitedKeyCount = 0
    /// The awaited keys whose deletion also ends a wait.
    public private(set) var deletionKeyCount = 0
    /// The estimated share of expired keys among those with an expiry, from 0 to 1. Partitions add their part of it.
    public private(set) var expiredShare = 0.0

    fileprivate init() {}

    fileprivate init(_ keyspace: Keyspace, _ observers: KeyObservers, partitionCount: Int) {
        for index in keyspace.usedDatabases where keyspace.count(in: index) > 0 {
            let (volatileCount, lifetime) = (keyspace.volatileCount(in: index), keyspace.averageTTL(in: index))
            databases[index] = Database(
                keyCount: keyspace.count(in: index),
                usedBytes: keyspace.usedBytes(in: index),
                volatileCount: volatileCount,
                volatileCollectionCount: keyspace.volatileCollectionCount(in: index),
                unevictableBytes: keyspace.estimatedUnevictableBytes(in: index),
                lifetimes: volatileCount > 0 && lifetime > 0 ? (Double(lifetime), 1) : (0, 0)
            )
        }
        memory = KeyspaceMemory(keyspace)
        neverCold = keyspace.neverColdBytes
        (expiredCount, expiredFieldCount) = (keyspace.expiredCount, keyspace.expiredFieldCount)
        (garbageCount, lazilyFreedCount) = (keyspace.garbageCount, keyspace.lazilyFreedCount)
        (evictedCount, defragmentation) = (keyspace.evictedCount, keyspace.defragmentationTally)
        blessedCount = keyspace.blessedCount
        watchedKeyCount = observers.watches.keyCount
        (awaitedKeyCount, deletionKeyCount) = (observers.waits.keyCount, observers.waits.deletionKeyCount)
        expiredShare = keyspace.expiredShare / Double(partitionCount)
    }

    fileprivate mutating func add(_ other: PartitionFigures) {
        databases.merge(other.databases) { first, second in
            Database(
                keyCount: first.keyCount + second.keyCount,
                usedBytes: first.usedBytes + second.usedBytes,
                volatileCount: first.volatileCount + second.volatileCount,
                volatileCollectionCount: first.volatileCollectionCount + second.volatileCollectionCount,
                unevictableBytes: first.unevictableBytes + second.unevictableBytes,
                lifetimes: (first.lifetimes.sum + second.lifetimes.sum, first.lifetimes.count + second.lifetimes.count)
            )
        }
        memory.add(other.memory)
        neverCold.add(other.neverCold)
        expiredCount += other.expiredCount
        expiredFieldCount += other.expiredFieldCount
        evictedCount += other.evictedCount
        blessedCount += other.blessedCount
        garbageCount += other.garbageCount
        lazilyFreedCount += other.lazilyFreedCount
        defragmentation = defragmentation + other.defragmentation
        watchedKeyCount += other.watchedKeyCount
        awaitedKeyCount += other.awaitedKeyCount
        deletionKeyCount += other.deletionKeyCount
        expiredShare += other.expiredShare
    }
}

/// The memory of keyspaces, in bytes. `Keyspace` explains each figure.
public struct KeyspaceMemory: Sendable {
    public private(set) var usedBytes = 0
    public private(set) var tableBytes = 0
    public private(set) var mappedBytes = 0
    public private(set) var unusedChunkBytes = 0
    public private(set) var freeChunkBytes = 0

    fileprivate init() {}

    public init(_ keyspace: Keyspace) {
        (usedBytes, tableBytes, mappedBytes) = (keyspace.usedBytes, keyspace.tableBytes, keyspace.mappedBytes)
        (unusedChunkBytes, freeChunkBytes) = (keyspace.unusedChunkBytes, keyspace.freeChunkBytes)
    }

    public mutating func add(_ other: KeyspaceMemory) {
        usedBytes += other.usedBytes
        tableBytes += other.tableBytes
        mappedBytes += other.mappedBytes
        unusedChunkBytes += other.unusedChunkBytes
        freeChunkBytes += other.freeChunkBytes
    }
}

/// The figures that were last published for each partition. Thread: any.
public final class FigureBoard: Sendable {
    /// How long a reader waits for all busy partitions together. It outlasts ordinary commands and maintenance.
    private static let patienceMicroseconds: Int64 = 1000

    private let figures: Mutex<[PartitionFigures]>

    init(partitionCount: Int) { figures = Mutex(Array(repeating: PartitionFigures(), count: partitionCount)) }

    public var total: PartitionFigures {
        figures.withLock { figures in figures.dropFirst().reduce(into: figures[0]) { $0.add($1) } }
    }

    /// Publishes the present figures of the partitions in `set`. Returns those that were busy.
    ///
    /// - Parameters:
    ///   - withSizes: whether to publish the sizes of their values, too.
    ///   - executor: that of the calling worker.
    @discardableResult
    public func renew(_ set: PartitionSet, withSizes: Bool = false, on executor: Executor) -> PartitionSet {
        let (core, call) = (executor.core, executor.call)
        let patience = executor.adopted.slowScripts.isEmpty ? Self.patienceMicroseconds : 0
        let end = core.ticks.now() &+ core.ticks.ticks(microseconds: patience)
        var busy = PartitionSet.none
        set.forEach { partition in
            if call.hold.set.contains(partition) { return renew(partition, in: call.hold, withSizes, core) }
            // A single worker has no locks that would show that its script uses the keys.
            guard core.partitions.isShared,
                let hold = core.partitions.take(
                    .only(partition),
                    at: executor.unixNow,
                    while: { core.ticks.now() < end }
                )
            else { return busy.insert(partition) }
            renew(partition, in: hold, withSizes, core)
        }
        return busy
    }

    private func renew(_ partition: Int, in hold: borrowing Hold, _ withSizes: Bool, _ core: Core) {
        let (keyspace, observers) = (hold.keyspace(ofSlot: partition), core.observers[partition])
        let new = PartitionFigures(keyspace, observers, partitionCount: core.partitions.count)
        figures.withLock { $0[partition] = new }
        if withSizes { core.keySizes.measure(keyspace, partition: partition, of: core.partitions.count) }
    }
}
