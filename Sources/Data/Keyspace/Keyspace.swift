// The keys of one partition: its databases, and the operations that find, change and remove keys.

public import ApusProtocol

/// The bytes of a key with their hash and slot.
///
/// Memory: the bytes belong to the caller. The hash is valid for every keyspace with the same seed.
public struct Key {
    public let bytes: Bytes
    public var hash: UInt64
    /// The hash slot. Outside a cluster, a number that determines the partition.
    public var slot: Int

    @inlinable @inline(__always)
    init(bytes: Bytes, hash: UInt64, slot: Int) {
        self.bytes = bytes
        self.hash = hash
        self.slot = slot
    }
}

/// The databases of one partition.
///
/// Memory: owns all entries. Lent values (`Entry`, `Bytes`) are valid until the next change of the keyspace. The lookup
/// of another key may already be a change, since it removes expired keys and moves buckets. Thread: the one that has
/// locked the partition (`Hold`).
@safe
public final class Keyspace {
    let environment: TableEnvironment
    let locator: KeyLocator
    /// Shared by all keyspaces of a node.
    let census: BoxCensus
    private let tables: TableArray
    private let databaseBase: UnsafeMutablePointer<Database>
    public let databaseCount: Int
    /// The number of databases, including the staged and the retired ones.
    let totalDatabaseCount: Int
    var ledger = Ledger()
    var databasesWithKeys = DatabaseList()
    var databasesWithExpiries = DatabaseList()
    var databasesWithVolatileCollections = DatabaseList()

    /// The current time in Unix milliseconds. It is advanced when the partition is locked, and the holder of the lock
    /// may advance it again.
    public var now: Int64 = 0 {
        didSet { clock = UInt64(truncatingIfNeeded: now / 1000) & 0xFF_FFFF }
    }
    /// Reads the system's clock, in Unix milliseconds. Without one, `advance` never goes back.
    public var readClock: @Sendable () -> Int64 = { .max }
    /// The access clock: seconds, modulo 2²⁴.
    private(set) var clock: UInt64 = 0
    /// The kind of access information that is written into entries.
    public var accessRecord = AccessRecord.clock {
        didSet { recordsClock = accessRecord == .clock }
    }
    /// Whether accesses write the clock, which is the usual setting.
    private(set) var recordsClock = true
    /// The maximum sizes of compact collections. Setting new limits converts no collection.
    public var limits = ValueLimits()
    var random: SplitMix

    /// The engine's end of the stream of changes.
    public var onChange: ((KeyChange) -> Void)?
    /// Whether a blocked client waits for a key of a database.
    public var isAwaited: (Key, Int) -> Bool = { _, _ in false }
    /// The features that have joined the stream (`Call.addObservers`).
    public var observers: [any KeyChangeObserver] = []
    /// While a change of a document is reported: the members that contain all of it. Nil if it may be anywhere.
    public internal(set) var changedPaths: [MemberPath]?

    /// How to treat an expired key that a lookup finds.
    public var lazyExpiry = LazyExpiry.remove
    /// Shared by all keyspaces of a node; nil outside a cluster.
    public var pinnedKeys: PinnedKeys?
    /// Empty outside a cluster.
    public internal(set) var recentExpiries = RecentExpiries()
    /// If false, `expireSlice` and `expireFieldsSlice` do nothing.
    public var isActiveExpiryEnabled = true
    /// The number of keys that were removed because they had expired.
    public internal(set) var expiredCount = 0
    /// The database at which `expireSlice` continues.
    var expiryDatabase = 0
    /// The share of expired keys among those that `expireSlice` has recently examined, from 0 to 1.
    public internal(set) var expiredShare = 0.0
    /// The number of fields and members that `expireFieldsSlice` has removed.
    public internal(set) var expiredFieldCount = 0
    /// The database at which `expireFieldsSlice` continues.
    var fieldExpiryDatabase = 0
    /// The number of hashes and sets that are listed as volatile, in all databases together.
    var listedCollectionCount = 0
    /// The hashes with expired fields that are being read from the disk.
    var dueHashes = FetchWindow<StoredKey>()
    /// The time in which further ones probably wait, in Unix milliseconds.
    var dueHashBacklog: Range<Int64> = 0..<0
    /// The hidden slots that may have hashes with expiring fields. `reveal` adds these hashes to `volatileCollections`.
    var slotsWithUnlistedCollections: Set<Int> = []

    /// The databases whose keys are never evicted.
    public var protectedDatabases = DatabaseRanges()
    /// If false, no change can have given a key the flag of BLESS, or taken it away.
    public internal(set) var hasHadBlessedKeys = false
    /// The policy for evicting keys when memory is short. Nil: no key is evicted.
    public var evictionPolicy: EvictionPolicy? {
        didSet { if evictionPolicy != oldValue { (evictionSearch, searchesInDatabases) = (EvictionSearch(), [:]) } }
    }
    /// The number of evicted keys.
    public internal(set) var evictedCount = 0
    var evictionSearch = EvictionSearch()
    /// The searches of the databases that have exceeded a limit of their own.
    var searchesInDatabases: [Int: EvictionSearch] = [:]

    /// The current defragmentation pass.
    var defragmentation: Defragmentation?
    /// The numbers of keys that defragmentation has moved or left in place.
    var defragmentedKeys = DefragmentationTally()

    /// The tables that are being resized, by database and slot. Some may be finished already.
    var resizing: [(database: Int, slot: Int)] = []
    /// The walk of a snapshot through this partition; nil if no snapshot is running.
    var snapshotWalk: SnapshotWalk?
    /// Whether flushed keys are kept for the running snapshot.
    public internal(set) var hasRetiredKeys = false
    /// The unfinished snapshot copies of large values that were removed from their keys. Each copy owns its value.
    var removedCopies: [GradualCopy] = []
    public private(set) lazy var freezer = Freezer(self)
    /// The cold values that lookups have thawed since the last `refreeze`.
    var thawed = ThawedValues()
    var neverColdCensus = NeverColdCensus()

    var lazyFreeList = LazyFreeList()
    /// The kinds of removals that leave large values to `collectGarbage`.
    public var lazyFreeing: LazyFreeing = []
    /// Set while a log protects keys of this partition.
    @safe unowned(unsafe) var undoLog: UndoLog? { didSet { hasUndoLog = undoLog != nil } }
    /// Testing this needs no reference counting.
    private(set) var hasUndoLog = false
    /// The part of `usedBytes` that is in the copies of an `UndoLog` and in `Drafts`. It must evict no key.
    public internal(set) var undoBytes = 0

    /// Creates a keyspace that is not part of a node and has all keys in one partition.
    ///
    /// - Parameter usesHashSlots: whether each hash slot has its own table, as in a cluster.
    public convenience init(databaseCount: Int, usesHashSlots: Bool = false, seed: UInt64) {
        let tables = TableArray(databaseCount: databaseCount, slotCount: usesHashSlots ? slotCount : 1)
        let locator = KeyLocator(seed: seed, tables, usesHashSlots: usesHashSlots)
        self.init(
            partition: 0,
            of: 1,
            tables: tables,
            locator: locator,
            census: BoxCensus(),
            random: ~seed,
            hugePages: false
        )
    }

    /// - Parameters:
    ///   - tables: the tables of all partitions.
    ///   - random: the seed for random choices.
    ///   - hugePages: whether to ask the kernel for huge pages when the partition is large.
    init(
        partition: Int,
        of partitionCount: Int,
        tables: TableArray,
        locator: KeyLocator,
        census: BoxCensus,
        random: UInt64,
        hugePages: Bool
    ) {
        // Each partition may keep at least its share of 4 MiB of free memory.
        let memory = Memory(hugePages: hugePages, leastKept: 4 << 20 / partitionCount)
        environment = TableEnvironment(memory: memory, hasher: locator.hasher)
        (self.locator, self.census) = (locator, census)
        self.tables = tables
        self.random = SplitMix(state: random)
        databaseCount = tables.databaseCount
        totalDatabaseCount = tables.totalCount
        let byteCount = totalDatabaseCount * MemoryLayout<Database>.stride
        unsafe databaseBase = memory.allocate(byteCount).assumingMemoryBound(to: Database.self)
        for index in 0..<totalDatabaseCount {
            let database = unsafe Database(
                tables: tables[index],
                slotMask: tables.slotMask,
                partition: partition,
                of: partitionCount,
                memory: memory
            )
            unsafe (databaseBase + index).initialize(to: database)
        }
        memory.disown(memory.usedBytes)
    }

    deinit {
        isAwaited = { _, _ in false }
        _ = refreeze(promoting: { _ in false })
        onChange = nil
        observers = []
        freeRetiredTables()
        for index in 0..<totalDatabaseCount { flush(index, lazily: false) }
        while collectGarbage(budget: .max) {}
        for index in 0..<totalDatabaseCount { self[index].free(memory: memory) }
        unsafe memory.free(databaseBase, byteCount: totalDatabaseCount * MemoryLayout<Database>.stride)
        assert(memory.usedBytes == 0)
        memory.dispose()
    }

    var memory: Memory { @inline(__always) get { environment.memory } }

    /// The memory in use, in bytes: entries, values, tables, and removed values that are not freed yet.
    public var usedBytes: Int { memory.usedBytes }

    /// The part of `usedBytes` that does not come from jemalloc.
    public var mappedBytes: Int { memory.mappedBytes }

    /// The part of `usedBytes` that is in large bucket arrays.
    public var tableBytes: Int { memory.pagedBytes }

    /// The unused memory in the chunks for small blocks, in bytes.
    public var unusedChunkBytes: Int { memory.unusedChunkBytes }

    /// The part of `unusedChunkBytes` that is in empty chunks.
    public var freeChunkBytes: Int { memory.freeChunkBytes }

    /// Returns unused memory to the kernel.
    ///
    /// - Parameter budget: the maximum number of pieces of about 64 KiB.
    /// - Parameter keepsSome: whether to keep some free memory for later requests.
    /// - Returns: whether there is more memory to release.
    public func releaseMemory(budget: Int, keepsSome: Bool = true) -> Bool {
        memory.releasePages(budget: budget, keepsSome: keepsSome)
    }

    /// Whether a slice of expiry, rehashing or lazy freeing may find anything to do.
    public var hasWorkForSlices: Bool {
        let mayExpire = !databasesWithExpiries.members.isEmpty || listedCollectionCount > 0
        return mayExpire && lazyExpiry == .remove || !dueHashes.isEmpty || !resizing.isEmpty || !lazyFreeList.isEmpty
    }

    /// Lets `releaseMemory` also return the free memory that it keeps, as far as none was needed since the last call.
    public func noteIdleMemory() { memory.endPeriod() }

    /// Makes up to `limit` blocks usable again that were freed by other partitions.
    ///
    /// - Returns: whether more such blocks may be left.
    public func collectReturnedBlocks(atMost limit: Int) -> Bool { memory.collectReturnedBlocks(atMost: limit) }

    /// The database with the number `database`. Traps if the number is out of range.
    subscript(database: Int) -> Database {
        @inline(__always) unsafeAddress { unsafe UnsafePointer(address(of: database)) }
        @inline(__always) unsafeMutableAddress { unsafe address(of: database) }
    }

    @inline(__always)
    private func address(of database: Int) -> UnsafeMutablePointer<Database> {
        precondition(UInt(bitPattern: database) < UInt(bitPattern: totalDatabaseCount), "no database has this index")
        return unsafe databaseBase + database
    }

    // MARK: Keys

    /// Computes the hash and the slot of `bytes`.
    @inline(__always)
    public func key(_ bytes: Bytes, in database: Int = 0) -> Key { locator.key(bytes, in: database) }

    /// Whether each hash slot has its own table.
    var usesHashSlots: Bool { locator.usesHashSlots }

    // MARK: Looking up

    /// Returns the entry of `key`, or nil if the key does not exist or counts as expired (`lazyExpiry`). Records the
    /// access if `touching` is true.
    ///
    /// This function is inlined, so that `lookUpQuickly` need not preserve `key` for the slow path.
    @inlinable @inline(__always)
    public func lookUp(_ key: Key, in database: Int, touching: Bool = true) -> Entry? {
        lookUpQuickly(key, in: database, touching: touching) ?? lookUpOnSlowPath(key, in: database, touching: touching)
    }

    /// Like `lookUp`, but the value may be cold, and must not be read. So this needs no disk.
    public func lookUpKey(_ key: Key, in database: Int, touching: Bool = false) -> Entry? {
        if let entry = lookUpQuickly(key, in: database, touching: touching) { return entry }
        guard let entry = findKey(key, in: database)?.entry else { return nil }
        if touching { touch(entry) }
        return entry
    }

    /// The fast path of `lookUp`. It finds only entries near the start of a chain that have a short key and no
    /// expiry. With `touching`, it also requires `recordsClock`. Nil does not mean that the key is absent.
    ///
    /// It takes about half the instructions of `find`.
    @usableFromInline @inline(never)
    func lookUpQuickly(_ key: Key, in database: Int, touching: Bool) -> Entry? {
        guard let entry = lookUpQuickly(key, in: database) else { return nil }
        if touching {
            guard recordsClock else { return nil }
            noteClock(in: entry)
        }
        return entry
    }

    @usableFromInline @inline(never)
    func lookUpOnSlowPath(_ key: Key, in database: Int, touching: Bool) -> Entry? {
        guard let entry = find(key, in: database)?.entry else { return nil }
        if touching { touch(entry) }
        return entry
    }

    /// The fast path of `lookUp`, without recording the access. Nil does not mean that the key is absent.
    @inline(__always)
    func lookUpQuickly(_ key: Key, in database: Int) -> Entry? {
        // The payer is a valid index, so this comparison replaces the check of the bounds.
        guard database == ledger.payer else { return nil }
        return unsafe databaseBase[database][key.slot].lookUpQuickly(key.bytes, hash: key.hash)
    }

    /// Whether `key` exists. This does not count as an access.
    ///
    /// - Parameter writing: as in `find`.
    public func contains(_ key: Key, in database: Int, writing: Bool = false) -> Bool {
        findKey(key, in: database, writing: writing) != nil
    }

    /// Returns the place of the entry of `key`, or nil if the key does not exist or counts as expired (`lazyExpiry`).
    ///
    /// - Parameter writing: whether the caller will change the key. An expired key is then also removed if it would
    ///   only be hidden from readers. Otherwise the table would get a second entry for the key.
    @inline(__always)
    func find(_ key: Key, in database: Int, writing: Bool = false) -> Table.EntryPosition? {
        guard let place = findKey(key, in: database, writing: writing) else { return nil }
        if place.entry.isCold { thaw(at: place, key, in: database) }
        return place
    }

    /// Like `find`, but the value stays cold if it is.
    @inline(__always)
    func findKey(_ key: Key, in database: Int, writing: Bool = false) -> Table.EntryPosition? {
        guard let place = storedPlace(of: key, in: database) else { return nil }
        if place.entry.hasExpiry, place.entry.expiryTime < now {
            return keepsExpired(at: place, key, in: database, writing: writing) ? place : nil
        }
        return place
    }

    /// Like `findKey`, but the key may have expired.
    @inline(__always)
    func storedPlace(of key: Key, in database: Int) -> Table.EntryPosition? {
        charge(database)
        return unsafe databaseBase[database][key.slot].find(key.bytes, hash: key.hash, in: environment)
    }

    // MARK: Changing

    /// Removes `key`.
    ///
    /// - Parameter lazily: whether `collectGarbage` frees a large value later. Nil: `lazyFreeing` decides, as for
    ///   replaced values.
    /// - Returns: whether the key existed.
    @discardableResult
    public func remove(_ key: Key, in database: Int, lazily: Bool? = nil) -> Bool {
        guard let place = findKey(key, in: database, writing: true) else { return false }
        let entry = takeOut(place, slot: key.slot, in: database)
        free(entry, lazily: lazily ?? lazyFreeing.contains(.replacement))
        return true
    }

    /// Removes the entry at `place` from its table and returns it. The caller then owns it.
    func takeOut(_ place: Table.EntryPosition, slot: Int, in database: Int, shrinking: Bool = true) -> Entry {
        charge(database)
        let entry = self[database][slot].remove(at: place, in: environment)
        if entry.isHashOrSet { unlist(entry, in: database) }
        if entry.isBlessed { countBlessed(-1, entry, in: database) }
        adjust(database, slot: slot, keys: -1, volatile: entry.hasExpiry ? -1 : 0)
        if shrinking {
            self[database][slot].shrinkIfSparse(in: environment)
            listIfResizing(slot: slot, in: database)
        }
        return entry
    }

    /// Stores `payload` under `key`. Reuses the allocation of the entry at `place` if it has the right size. Memory
    /// that the old value had outside its entry must already be freed or have a new owner.
    @discardableResult
    @inline(never)
    func put(_ payload: Payload, expiry: Int64?, under key: Key, at place: Table.EntryPosition?, in database: Int)
        -> Entry
    {
        guard let place else {
            let entry = Entry.make(key.bytes, expiry: expiry, payload: payload, memory: memory)
            entry.access = firstAccess
            insert(entry, key, in: database)
            return entry
        }
        let previous = place.entry
        let hadExpiry = previous.hasExpiry
        let evictionBits = previous.evictionBits
        let byteCount = Entry.byteCount(
            keyCount: key.bytes.count,
            hasExpiry: expiry != nil,
            payload: payload.byteCount
        )
        var entry = previous
        if SizeClass.byteCount(byteCount) == SizeClass.byteCount(previous.byteCount) {
            previous.write(previous.key, expiry: expiry, payload: payload)
        } else {
            entry = Entry.make(key.bytes, expiry: expiry, payload: payload, memory: memory)
            previous.freeEntryOnly(to: memory)
        }
        entry.evictionBits = evictionBits
        replace(at: place, with: entry, hadExpiry: hadExpiry, slot: key.slot, in: database)
        return entry
    }

    /// Puts `entry` in the place of one with the same key and the same `evictionBits`.
    @inline(__always)
    func replace(at place: Table.EntryPosition, with entry: Entry, hadExpiry: Bool, slot: Int, in database: Int) {
        let change = (entry.hasExpiry ? 1 : 0) - (hadExpiry ? 1 : 0)
        self[database][slot].replace(at: place, with: entry, hadExpiry: hadExpiry)
        adjust(database, slot: slot, keys: 0, volatile: change)
        if entry.isBlessed { self[database].blessed.volatile += change }
    }

    /// Inserts `entry` and becomes its owner. The key must not exist yet.
    func insert(_ entry: Entry, _ key: Key, in database: Int) {
        self[database][key.slot].insert(entry, hash: key.hash, in: environment)
        adjust(database, slot: key.slot, keys: 1, volatile: entry.hasExpiry ? 1 : 0)
        if entry.isHashOrSet { listIfVolatile(entry, key, in: database) }
        if entry.isBlessed { countBlessed(1, entry, in: database) }
        listIfResizing(slot: key.slot, in: database)
    }

    // MARK: Counting

    /// The number of visible keys in all databases.
    public var totalCount: Int { usedDatabases.reduce(0) { $0 + self[$1].keyCount } }

    /// Resets the counters for CONFIG RESETSTAT.
    public func resetStatistics() {
        (expiredCount, expiredFieldCount, evictedCount, expiredShare) = (0, 0, 0, 0)
        defragmentedKeys = DefragmentationTally()
        memory.evacuationCounts = (0, 0)
        lazyFreeList.freedCount = 0
    }

    /// The number of visible keys in a database. This includes expired keys that are not removed yet.
    public func count(in database: Int) -> Int { self[database].keyCount }

    /// The number of visible keys in a database that have an expiry.
    public func volatileCount(in database: Int) -> Int { self[database].volatileCount }

    /// The number of keys that the tables of a database can hold without chained buckets.
    public func capacity(of database: Int) -> Int {
        self[database].slots.reduce(0) { $0 + self[database][$1].buckets.count * Bucket.width }
    }

    /// The memory of a database's buckets, without chained ones, in bytes.
    public func bucketByteCount(of database: Int) -> Int { capacity(of: database) / Bucket.width * Bucket.byteCount }

    /// The number of keys in a hash slot. Each slot must have its own table.
    public func count(inSlot slot: Int, of database: Int) -> Int {
        precondition(usesHashSlots, "the keyspace does not have one table per slot")
        return self[database][slot].count
    }

    /// The number of keys of a slot in all databases.
    public func count(inSlot slot: Int) -> Int { usedDatabases.reduce(0) { $0 + count(inSlot: slot, of: $1) } }

    /// The slots that have keys in any database. This includes hidden slots.
    public var slotsWithKeys: Set<Int> {
        var slots: Set<Int> = []
        for database in usedDatabases {
            var start = 0
            while let slot = self[database].slotWithKeys(from: start, includingHidden: true) {
                slots.insert(slot)
                start = slot + 1
            }
        }
        return slots
    }

    // MARK: Resizing in idle time

    @inline(__always)
    func listIfResizing(slot: Int, in database: Int) {
        guard self[database][slot].isResizing, !self[database][slot].isListedForResize else { return }
        self[database][slot].isListedForResize = true
        resizing.append((database, slot & self[database].slotMask))
    }

    /// Moves about `budget` entries of tables that are being resized.
    ///
    /// - Returns: whether there is more to do.
    public func rehashSlice(budget: Int) -> Bool {
        var left = budget
        while left > 0, let (database, slot) = resizing.last {
            charge(database)
            if !self[database][slot].isResizing { self[database][slot].shrinkIfSparse(in: environment) }
            guard self[database][slot].isResizing else {
                self[database][slot].isListedForResize = false
                resizing.removeLast()
                continue
            }
            let step = min(left, 64)
            self[database][slot].moveBuckets(entries: step, in: environment)
            left -= step
        }
        return !resizing.isEmpty
    }
}
