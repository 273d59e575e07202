// Visits the keys of a partition as they were at one moment, while commands change the keys.
//
// The walk passes the databases and slots in order, and in each table the buckets in the order of SCAN: by the hash
// with its bits reversed. So the position shows for any key whether it was passed, even if the table was resized.
// Before a command changes a key that was not passed yet, the key must be copied (`preserve`). The walk then skips it.
//
// A small value is copied immediately. A large one is only noted: `GradualCopy` copies it later, in parts.

internal import ApusProtocol

/// The state of the walk through one partition.
struct SnapshotWalk {
    /// Identifies a key by the original number of its database and by its hash.
    struct Mark: Hashable {
        let database: Int
        let hash: UInt64
    }

    /// A set of marks. It is split into many small sets, so that no insertion has to rehash a million marks.
    struct Marks {
        private var sets: [Set<Mark>] = Array(repeating: [], count: 1024)
        private var count = 0
        var isEmpty: Bool { count == 0 }

        /// The index of the set for `mark`. The keys of a bucket share the low bits of their hashes, and the walk changes
        /// these bits last. So it finds the set in the processor's cache.
        private static func index(of mark: Mark) -> Int { Int(mark.hash & 1023) }

        func contains(_ mark: Mark) -> Bool { sets[Self.index(of: mark)].contains(mark) }
        mutating func insert(_ mark: Mark) {
            if sets[Self.index(of: mark)].insert(mark).inserted { count += 1 }
        }
        mutating func remove(_ mark: Mark) {
            if sets[Self.index(of: mark)].remove(mark) != nil { count -= 1 }
        }
    }

    /// For each database, the number that it had at the beginning. SWAPDB exchanges these numbers. All other properties
    /// of the walk refer to databases by their original numbers.
    /// The number −1 marks a database whose keys do not belong to the snapshot, so they count as passed.
    var originals: [Int]
    /// Everything before this position was passed.
    var database = 0
    var slot = 0
    /// The cursor in the slot's table.
    var cursor: UInt64 = 0
    /// Keys that are not passed yet, but were copied, are being copied, have expired, or did not exist at the
    /// beginning.
    var preserved = Marks()
    /// The tables of flushed slots, by database and slot. The walk owns them, and visits them instead of the present
    /// tables, whose keys are all newer than the snapshot.
    var retiredTables: [Int: [Int: Table]] = [:]
    /// The maximum size in bytes of a collection with several blocks that is copied in one step. Strings are copied
    /// faster, so their limit is four times as high.
    let greatestWhole: Int
    /// For each hash slot, whether the snapshot contains it. Nil: it contains all keys.
    let slots: [Bool]?

    func includes(_ slot: Int) -> Bool { slots?[slot] ?? true }

    /// The mark for a key that was not passed and has no mark yet. Otherwise nil.
    ///
    /// - Parameter database: the present number of the database.
    func mark(of key: Key, in database: Int) -> Mark? {
        let mark = Mark(database: originals[database], hash: key.hash)
        guard retiredTables[mark.database]?[key.slot] == nil else { return nil }
        return hasPassed(key, in: mark.database) || preserved.contains(mark) ? nil : mark
    }

    /// Takes ownership of the table of a flushed slot if the walk still needs it. Returns whether it did so.
    ///
    /// - Parameter database: the present number of the database.
    mutating func retire(_ table: Table, ofSlot slot: Int, in database: Int) -> Bool {
        let original = originals[database]
        let isAhead = (original, slot) >= (self.database, self.slot)
        guard isAhead, includes(slot), table.count > 0, retiredTables[original]?[slot] == nil else { return false }
        retiredTables[original, default: [:]][slot] = table
        return true
    }

    /// Whether the walk has passed a key, or does not need it.
    func hasPassed(_ key: Key, in database: Int) -> Bool {
        guard includes(key.slot) else { return true }
        if database != self.database { return database < self.database }
        if key.slot != slot { return key.slot < slot }
        return Table.hasScanPassed(key.hash, at: cursor)
    }
}

/// The result of one step of a snapshot.
public enum SnapshotProgress: Sendable {
    case working
    /// The walk did not advance, because the next value is lent to a long command or first had to go to `handOver`.
    case waiting
    /// The walk has passed all keys of the partition. Copies of large values may still be running.
    case complete
}

extension Keyspace {
    /// Begins a snapshot of the present state. A snapshot that is already running is abandoned.
    ///
    /// - Parameter greatestWhole: the maximum size of a value with many blocks that is copied at once, in bytes.
    /// - Parameter slots: for each hash slot, whether the snapshot contains it. Nil: it contains all keys.
    public func beginSnapshot(greatestWhole: Int = 64 << 10, of slots: [Bool]? = nil) {
        freeRetiredTables()
        snapshotWalk = SnapshotWalk(
            originals: (0..<totalDatabaseCount).map { $0 < databaseCount ? $0 : -1 },
            greatestWhole: greatestWhole,
            slots: slots
        )
    }

    public func endSnapshot() {
        freeRetiredTables()
        (snapshotWalk, hasRetiredKeys) = (nil, false)
        for database in 0..<databaseCount { flush(retired(database), lazily: true) }
    }

    /// Passes the tables of flushed slots to the lazy free list.
    func freeRetiredTables() {
        guard let databases = snapshotWalk?.retiredTables else { return }
        snapshotWalk?.retiredTables = [:]
        for tables in databases.values {
            for table in tables.values { lazyFreeList.freeLater(table) }
        }
    }

    /// The number of the database that keeps the flushed keys of the database `original` until the snapshot ends.
    func retired(_ original: Int) -> Int { 2 * databaseCount + original }
    func isRetired(_ database: Int) -> Bool { database >= retired(0) }

    /// If the snapshot still needs keys of `database`, empties it by moving its tables to a retired database, where the
    /// walk continues. Returns whether it did so.
    func retire(_ database: Int) -> Bool {
        guard let walk = snapshotWalk, database < databaseCount, walk.originals[database] >= walk.database else {
            return false
        }
        let target = retired(walk.originals[database])
        if self[database].keyCount > 0 { hasRetiredKeys = true }
        swap(database, target)
        for slot in self[database].slots where self[database][slot].isHidden != self[target][slot].isHidden {
            self[database][slot].isHidden.toggle()
        }
        return true
    }

    /// Copies `key` if the snapshot has not seen it yet. Must be called before a key is changed or created.
    public func preserve(_ key: Key, in database: Int, for output: any SnapshotOutput) {
        guard let mark = snapshotWalk?.mark(of: key, in: database) else { return }
        preserve(key, of: self[database][key.slot], as: mark, for: output)
    }

    /// Begins to copy a key that `continueSnapshot` has just handed over. Its slot may have been flushed.
    public func preserveHandedOver(_ key: Key, in database: Int, for output: any SnapshotOutput) {
        guard let original = snapshotWalk?.originals[database] else { return }
        let table = snapshotWalk?.retiredTables[original]?[key.slot] ?? self[database][key.slot]
        preserve(key, of: table, as: SnapshotWalk.Mark(database: original, hash: key.hash), for: output)
    }

    private func preserve(_ key: Key, of table: Table, as mark: SnapshotWalk.Mark, for output: any SnapshotOutput) {
        // `find` is not used here, because it would remove an expired key.
        if let entry = table.entry(of: key.bytes, hash: key.hash) {
            if isLargeForSnapshot(entry) {
                beginCopy(of: entry, key, in: mark.database, to: output)
            } else {
                output.withBatch { $0.append(copyOf: entry, in: mark.database, of: self) }
            }
        }
        snapshotWalk?.preserved.insert(mark)
    }

    /// Whether a change of `key` may add copies to the running snapshot.
    public func mayCauseCopies(_ key: Key, in database: Int) -> Bool {
        guard let walk = snapshotWalk, walk.mark(of: key, in: database) == nil else { return snapshotWalk != nil }
        return gradualCopy(of: key, in: database) != nil
    }

    /// Makes the snapshot skip a key that has expired.
    func skipInSnapshot(_ key: Key, in database: Int) {
        if let mark = snapshotWalk?.mark(of: key, in: database) { snapshotWalk?.preserved.insert(mark) }
    }

    /// Whether the value of `entry` is so large that copying it may take a millisecond or more.
    public func takesLongToCopy(_ entry: Entry) -> Bool {
        entry.usedBytes > (entry.isString ? 16 << 20 : 256 << 10)
    }

    /// Whether COPY is quick whatever `takesLongToCopy` says, because it shares memory or copies a few whole blocks.
    public func isQuickToClone(_ entry: Entry) -> Bool {
        guard entry.type == .stream else { return entry.type == .boxed }
        let stream = StreamValue(entry: entry, keyspace: self)
        return stream.groupCount == 0 && stream.log.producers == nil && entry.usedBytes <= 1 << 20
    }

    /// Whether the running snapshot cannot copy the value of `entry` at once.
    func isLargeForSnapshot(_ entry: Entry) -> Bool {
        snapshotWalk.map { isLarge(entry, $0.greatestWhole) } ?? false
    }

    fileprivate func isLarge(_ entry: Entry, _ limit: Int) -> Bool {
        switch entry.encoding {
        case .hashTable, .skiplist, .quicklist, .stream: entry.usedBytes > limit
        case .listpack, .integerSet: false  // A single block, which is only large with unusual limits.
        case .boxed, .cold: false  // Its copy shares the memory.
        default: entry.isOutside && entry.usedBytes > limit * 4
        }
    }

    /// Continues the snapshot: copies the next keys to `batch`, until about `budget` buckets were passed.
    ///
    /// - Parameter handOver: a function that gets each key whose value is too large to copy at once. The key must go
    ///   to `preserveHandedOver` before the keyspace changes.
    public func continueSnapshot(
        budget: Int,
        into batch: EntryBatch,
        handOver: (_ database: Int, _ key: [UInt8]) -> Void
    ) -> SnapshotProgress {
        guard var walk = snapshotWalk else { return .complete }
        snapshotWalk = nil  // Avoids a copy-on-write of the marks when `walk` changes.
        let (start, byteCount) = ((walk.database, walk.slot, walk.cursor), batch.byteCount)
        var step = SnapshotStep(budget: budget, batch: batch)
        while step.budget > 0, let database = walk.originals.firstIndex(of: walk.database) {
            guard let slot = nextSlot(of: walk, in: database) else {
                (walk.database, walk.slot, walk.cursor) = (walk.database + 1, 0, 0)
                continue
            }
            if slot != walk.slot { (walk.slot, walk.cursor) = (slot, 0) }
            guard walk.includes(slot) else {
                walk.slot += 1
                continue
            }
            guard copyNextBuckets(&walk, of: database, &step) else { break }
            if walk.cursor == 0 { walk.slot += 1 }
        }
        snapshotWalk = walk
        for (database, key) in step.large { handOver(database, key) }
        if walk.database == databaseCount { return .complete }
        let hasMoved = start != (walk.database, walk.slot, walk.cursor) || byteCount != batch.byteCount
        return hasMoved ? .working : .waiting
    }

    /// The slot in which the walk continues; nil at the end of the database.
    private func nextSlot(of walk: SnapshotWalk, in database: Int) -> Int? {
        guard walk.retiredTables[walk.database] != nil else {
            return self[database].slotWithKeys(from: walk.slot, includingHidden: true)
        }
        // An empty slot may have a retired table, so none is skipped.
        let slot = self[database].ownSlot(from: walk.slot)
        return slot <= self[database].slotMask ? slot : nil
    }

    /// Copies the entries of the next buckets.
    ///
    /// - Returns: false if the walk must wait here, because a value is lent or was too large.
    private func copyNextBuckets(_ walk: inout SnapshotWalk, of database: Int, _ step: inout SnapshotStep) -> Bool {
        let retiredTable = walk.retiredTables[walk.database]?[walk.slot]
        // This copy stays valid: the arrays do not change during the step.
        let table = retiredTable ?? self[database][walk.slot]
        guard table.count > 0 else {
            step.budget -= 1
            walk.cursor = 0
            return true
        }
        step.marks.removeAll(keepingCapacity: true)
        var mustWait = false
        table.prefetch(after: walk.cursor)
        let next = table.scan(from: walk.cursor) { chain in
            step.budget -= 1
            chain.prefetchEntries(chain.occupied)
            chain.forEachPosition { place in
                let entry = place.entry
                let key = Key(bytes: entry.key, hash: environment.hasher.hash(of: entry.key), slot: walk.slot)
                // While a table shrinks, the scan visits some buckets again.
                guard !walk.hasPassed(key, in: walk.database) else { return true }
                // A lent value never returns to a retired table, so the walk must not wait for it.
                if retiredTable != nil, entry.isLent { return true }
                let mark = SnapshotWalk.Mark(database: walk.database, hash: key.hash)
                if walk.preserved.isEmpty || !walk.preserved.contains(mark) {
                    if entry.isLent || isLarge(entry, walk.greatestWhole) {
                        if !entry.isLent { step.large.append((database, entry.key.array)) }
                        mustWait = true
                        return true
                    }
                    step.batch.append(copyOf: entry, in: walk.database, of: self)
                    step.budget -= entry.usedBytes / 512 + (entry.cold?.plainBytes ?? 0) / 4096
                }
                step.marks.append(mark)
                return true
            }
        }
        // If the walk must repeat these buckets, marks prevent a second copy. Otherwise the cursor replaces the marks.
        if mustWait {
            for mark in step.marks { walk.preserved.insert(mark) }
        } else {
            if !walk.preserved.isEmpty { for mark in step.marks { walk.preserved.remove(mark) } }
            walk.cursor = next
        }
        return !mustWait
    }
}

private struct SnapshotStep {
    var budget: Int
    let batch: EntryBatch
    /// Keys with values that are too large to copy in one step.
    var large: [(database: Int, key: [UInt8])] = []
    /// The marks of the keys in the current buckets. The array is reused, so that memory is not allocated for each
    /// bucket.
    var marks: [SnapshotWalk.Mark] = []

    init(budget: Int, batch: EntryBatch) { (self.budget, self.batch) = (budget, batch) }
}
