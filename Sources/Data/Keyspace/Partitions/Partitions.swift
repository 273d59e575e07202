// The keys of a node, in partitions. A command locks the partitions of its keys, runs, and unlocks them.
//
// The partition of a key is its slot modulo the number of partitions. Outside a cluster there are no hash slots, and a
// few bits of the key's hash serve as its slot.

public import ApusProtocol

/// All keyspaces of a node, each guarded by a lock.
///
/// Memory: owns the keyspaces. Thread: any.
@safe
public final class Partitions: @unchecked Sendable {
    /// A power of two, at most 64.
    public let count: Int
    public let databaseCount: Int
    private let keyspaces: UnsafeMutablePointer<Unmanaged<Keyspace>>
    private let locks: PartitionLocks
    @usableFromInline let locator: KeyLocator
    private let census: BoxCensus

    /// Whether the node has ever had a value with companions (`BoxedValue.hasCompanions`). Needs no lock.
    public var mayHaveCompanions: Bool { census.mayHaveCompanions }

    /// - Parameters:
    ///   - isShared: whether several threads lock partitions.
    ///   - usesHashSlots: whether each hash slot has its own table, as in a cluster.
    ///   - seed: the seed of the hash function. A client that knows it can send many keys into one bucket.
    public convenience init(
        count: Int,
        isShared: Bool,
        databaseCount: Int,
        usesHashSlots: Bool,
        seed: UInt64,
        hugePages: Bool = false
    ) {
        let tables = TableArray(databaseCount: databaseCount, slotCount: usesHashSlots ? slotCount : count)
        let locator = KeyLocator(seed: seed, tables, usesHashSlots: usesHashSlots)
        self.init(count, isShared: isShared, tables, locator, BoxCensus(), random: ~seed, hugePages: hugePages)
    }

    /// Creates a single partition that is not part of `others`, but in which keys have the same hashes and slots. Only
    /// one thread at a time may use it.
    public convenience init(besides others: Partitions) {
        let tables = TableArray(
            databaseCount: others.databaseCount,
            slotCount: others.locator.slotMask + 1,
            placement: others.placementCell
        )
        self.init(1, isShared: false, tables, others.locator, others.census, random: 0, hugePages: false)
    }

    private init(
        _ count: Int,
        isShared: Bool,
        _ tables: TableArray,
        _ locator: KeyLocator,
        _ census: BoxCensus,
        random: UInt64,
        hugePages: Bool
    ) {
        precondition(count > 0 && count <= 64 && count & (count - 1) == 0, "the count must be a power of two up to 64")
        self.count = count
        databaseCount = tables.databaseCount
        locks = PartitionLocks(count: count, isShared: isShared)
        (self.locator, self.census) = (locator, census)
        unsafe keyspaces = .allocate(capacity: count)
        for index in 0..<count {
            let keyspace = Keyspace(
                partition: index,
                of: count,
                tables: tables,
                locator: locator,
                census: census,
                random: random &+ UInt64(index),
                hugePages: hugePages
            )
            unsafe (keyspaces + index).initialize(to: .passRetained(keyspace))
        }
    }

    deinit {
        for index in 0..<count { unsafe keyspaces[index].release() }
        unsafe keyspaces.deallocate()
        locks.free()
    }

    public var all: PartitionSet { .first(count) }

    /// Whether several threads lock partitions.
    public var isShared: Bool { locks.isShared }

    /// The partition of the keys in `slot`.
    @inline(__always)
    public func partition(ofSlot slot: Int) -> Int { slot & (count &- 1) }

    /// Computes the hash and the slot of `bytes`.
    @inline(__always)
    public func key(_ bytes: Bytes, in database: Int) -> Key { locator.key(bytes, in: database) }

    /// The hash of a key is the same in all databases.
    @inline(__always)
    public func hash(of key: Bytes) -> UInt64 { locator.hasher.hash(of: key) }

    public var placementCell: PlacementCell { locator.cell }
    @inlinable public var placement: Placement { @inline(__always) get { locator.cell.placement } }

    /// Computes the slot of a prepared key again, for another database or placement.
    public func relocate(_ place: KeyBatch.Index, of keys: KeyBatch, in database: Int) {
        guard locator.usesHashSlots, let key = keys[place] else { return }
        unsafe keys.base[place.index].slot = placement.slot(of: key.bytes, in: database)
    }

    // MARK: Locking

    /// A hold without partitions.
    public var emptyHold: Hold { hold(.none, at: 0) }

    /// Locks `set` in ascending order.
    ///
    /// - Parameters:
    ///   - now: the current time in Unix milliseconds. A partition whose time is earlier advances to it.
    ///   - spins: whether to wait for some microseconds, as long as most commands take.
    /// - Returns: nil if one of the partitions is busy.
    @inline(__always)
    public func tryTake(_ set: PartitionSet, at now: Int64, spins: Bool) -> Hold? {
        guard locks.tryLock(set, spins: spins) else { return nil }
        return hold(set, at: now)
    }

    /// Locks `set`, and waits for busy partitions. The thread must have ended its previous hold.
    public func take(_ set: PartitionSet, at now: Int64) -> Hold {
        _ = locks.lock(set) { true }
        return hold(set, at: now)
    }

    /// Like `take`, but gives up when a partition is busy and `mayWait` returns false.
    public func take(_ set: PartitionSet, at now: Int64, while mayWait: () -> Bool) -> Hold? {
        guard locks.lock(set, while: mayWait) else { return nil }
        return hold(set, at: now)
    }

    @inline(__always)
    private func hold(_ set: PartitionSet, at now: Int64) -> Hold {
        set.forEach { index in unsafe keyspaces[index]._withUnsafeGuaranteedRef { $0.advance(to: now) } }
        return unsafe Hold(set, keyspaces: keyspaces, locks: locks, partitionMask: count - 1)
    }

    // MARK: Prefetching

    /// Computes the hashes of `keys`, and prefetches the buckets and entries that their lookups will read.
    ///
    /// - Parameter areHeld: whether the partitions are locked. If they are not, and there are several threads, each is
    ///   locked briefly, and entries in busy partitions are not prefetched.
    public func prepare(_ keys: KeyBatch, in database: Int, areHeld: Bool) {
        guard isShared else { return unsafe keyspaces[0]._withUnsafeGuaranteedRef { $0.prepare(keys, in: database) } }
        _ = locate(keys, in: database)
        prefetchEntries(of: keys, in: database, areHeld: areHeld)
    }

    /// The first half of `prepare`, which needs no lock: computes the hashes, and prefetches the buckets. Returns the
    /// partitions of the keys.
    @inline(never)
    public func locate(_ keys: KeyBatch, in database: Int) -> PartitionSet {
        let (locator, base, count) = unsafe (locator, keys.base, keys.count)
        var set = PartitionSet.none
        for index in 0..<count {
            unsafe base[index] = locator.key(base[index].bytes, in: database)
            set.insert(partition(ofSlot: unsafe base[index].slot))
        }
        #if !DEBUG  // Reads the tables without their locks. Prefetching an outdated address does no harm.
            // In a short loop, the processor waits for the memory of many keys at once.
            for index in 0..<count {
                unsafe table(ofSlot: base[index].slot, in: database).pointee.prefetchBucket(base[index].hash)
            }
        #endif
        return set
    }

    /// The second half of `prepare`.
    @inline(never)
    public func prefetchEntries(of keys: KeyBatch, in database: Int, areHeld: Bool) {
        let (base, count) = unsafe (keys.base, keys.count)
        guard count > 1 else { return }
        for index in 0..<count {
            let key = unsafe base[index]
            guard areHeld || locks.tryLock(partition(ofSlot: key.slot), spins: false) else { continue }
            unsafe table(ofSlot: key.slot, in: database).pointee.prefetchEntry(key.hash)
            if !areHeld { locks.unlock(.only(partition(ofSlot: key.slot))) }
        }
    }

    @inline(__always)
    private func table(ofSlot slot: Int, in database: Int) -> UnsafePointer<Table> {
        unsafe keyspaces[partition(ofSlot: slot)]._withUnsafeGuaranteedRef { unsafe $0[database].address(ofSlot: slot) }
    }
}
