// Access to keys: a hold stands for locked partitions and gives out their keyspaces.

/// Locked partitions. They are unlocked when the hold ends.
///
/// A keyspace that threads share must not be used after its partition is unlocked.
/// Memory: the `Partitions` that created the hold must outlive it. Thread: the one that has locked the partitions.
@safe
public struct Hold: ~Copyable {
    private let keyspaces: UnsafeMutablePointer<Unmanaged<Keyspace>>
    private let locks: PartitionLocks
    @usableFromInline let partitionMask: Int
    /// The locked partitions.
    public private(set) var set: PartitionSet
    /// Whether these partitions have observers: clients that watch, wait for or cache keys, or keyspace events.
    /// `setObserved` changes the flag for later holds.
    public private(set) var isObserved: Bool

    init(
        _ set: PartitionSet,
        keyspaces: UnsafeMutablePointer<Unmanaged<Keyspace>>,
        locks: PartitionLocks,
        partitionMask: Int
    ) {
        unsafe self.keyspaces = keyspaces
        self.locks = locks
        self.partitionMask = partitionMask
        self.set = set
        isObserved = locks.isAnyObserved(of: set)
    }

    deinit { locks.unlock(set) }

    /// Unlocks the current partitions, and locks only that of `slot`.
    ///
    /// Most commands need one partition. This call takes a quarter of the instructions of ending a hold and creating
    /// another.
    ///
    /// - Returns: false if that partition is still busy after a short spin. Nothing is locked then.
    @inline(__always)
    public mutating func move(toSlot slot: Int, at now: Int64) -> Bool {
        let index = slot & partitionMask
        locks.unlock(set)
        set = .none
        guard locks.tryLock(index, spins: true) else { return false }
        set = .only(index)
        isObserved = locks.isObserved(index)
        unsafe keyspaces[index]._withUnsafeGuaranteedRef { $0.advance(to: now) }
        return true
    }

    /// Also locks the partitions of `needed`. Returns false, and changes nothing, if one of them is busy.
    public mutating func tryExtend(to needed: PartitionSet, at now: Int64) -> Bool {
        let added = needed.subtracting(set)
        guard locks.tryLock(added, spins: true) else { return false }
        set.formUnion(added)
        isObserved = locks.isAnyObserved(of: set)
        added.forEach { withKeyspace(ofSlot: $0) { $0.advance(to: now) } }
        return true
    }

    /// Whether the partition of `slot` is locked. As a call, this takes 20 more instructions per command.
    @inlinable
    public func covers(slot: Int) -> Bool { set.contains(slot & partitionMask) }

    /// The keyspace with the keys of `slot`, whose partition must be locked.
    @inline(__always)
    public func keyspace(ofSlot slot: Int) -> Keyspace { withKeyspace(ofSlot: slot) { $0 } }

    /// Lends the keyspace of `slot` to `body`, which avoids the retain and release of `keyspace(ofSlot:)`.
    @inline(__always)
    public func withKeyspace<Result>(ofSlot slot: Int, _ body: (Keyspace) -> Result) -> Result {
        let index = slot & partitionMask
        assert(set.contains(index), "the keys of a partition are used without its lock")
        return unsafe keyspaces[index]._withUnsafeGuaranteedRef(body)
    }

    /// The first locked keyspace; there must be one.
    public var any: Keyspace {
        guard let first = set.first else { preconditionFailure("no partition is locked") }
        return keyspace(ofSlot: first)
    }

    /// The memory in use by the locked partitions, in bytes.
    @inline(__always)
    public var usedBytes: Int {
        var sum = 0
        set.forEach { sum += unsafe keyspaces[$0]._withUnsafeGuaranteedRef { $0.usedBytes } }
        return sum
    }

    /// The locked keyspaces, in the order of their partitions.
    public var all: [Keyspace] {
        var found: [Keyspace] = []
        set.forEach { found.append(unsafe keyspaces[$0].takeUnretainedValue()) }
        return found
    }

    /// Visits the same without an allocation.
    @inline(__always)
    public func forEachKeyspace(_ body: (Keyspace) -> Void) {
        set.forEach { unsafe keyspaces[$0]._withUnsafeGuaranteedRef(body) }
    }

    /// Sets whether a locked partition has observers (see `isObserved`).
    public func setObserved(_ isObserved: Bool, partition: Int) {
        assert(set.contains(partition))
        locks.setObserved(isObserved, partition)
    }
}
