// A hash table of entries that grows and shrinks a few buckets at a time.
//
// While a table is resized, it has two arrays. The buckets of the old array are moved in order, and the first
// `movedCount` are gone. A key is in exactly one place. If it was in the table before the resize and its old bucket was
// not moved yet, it is in the old array. Otherwise it is in the new one.

internal import ApusProtocol

/// The state that all tables of a keyspace share.
struct TableEnvironment {
    let memory: Memory
    let hasher: KeyHasher
}

/// The keys of one slot of a database, or the members of a large sorted set. A table whose bytes are all zero is valid
/// and empty, and owns nothing. In a cluster, a database has 16384 tables, which begin as untouched zero pages.
///
/// Memory: owns its entries and buckets. They must be freed before the table is discarded. Invariant: see
/// `checkInvariants`. Thread: the one that has locked the partition.
struct Table {
    private(set) var buckets = BucketArray()
    private(set) var old = BucketArray()
    /// The number of buckets in `old` that were already moved.
    private(set) var movedCount = 0
    private(set) var count = 0
    /// The number of entries with an expiry.
    private(set) var volatileCount = 0
    /// The number of chained buckets.
    private(set) var chainedCount: UInt32 = 0
    /// Whether the keyspace lists this table for resizing in idle time.
    var isListedForResize = false
    /// Whether the keys are being imported, so that clients do not see them yet (`Keyspace+Hiding`).
    var isHidden = false

    var isEmpty: Bool { count == 0 }

    /// The bytes of partition memory that the buckets use.
    var bucketBytes: Int {
        buckets.usedBytes(passed: 0) + old.usedBytes(passed: movedCount) + Int(chainedCount) * Bucket.byteCount
    }
    var isResizing: Bool { @inline(__always) get { !old.isEmpty } }

    /// The place of an entry. It is valid until the next call that changes the table, which includes `find`.
    struct EntryPosition {
        let head: Bucket
        let bucket: Bucket
        let position: Int

        var entry: Entry { @inline(__always) get { bucket[position] } }
    }

    /// Returns the entry of `key` if it is in the newer array, without an expiry or a long key. Nil does not mean that
    /// the key is absent.
    @inline(__always)
    func lookUpQuickly(_ key: Bytes, hash: UInt64) -> Entry? {
        guard !buckets.isEmpty else { return nil }
        let bucket = buckets[hash]
        if let entry = Table.plainEntry(of: key, at: bucket.matchesBeforeLast(Bucket.tag(of: hash)), in: bucket) {
            return entry
        }
        guard let child = bucket.child else { return nil }
        return Table.lookUpQuickly(key, hash: hash, inChained: child)
    }

    @inline(never)
    private static func lookUpQuickly(_ key: Bytes, hash: UInt64, inChained bucket: Bucket) -> Entry? {
        plainEntry(of: key, at: bucket.matchesBeforeLast(Bucket.tag(of: hash)), in: bucket)
    }

    @inline(__always)
    private static func plainEntry(of key: Bytes, at positions: Positions, in bucket: Bucket) -> Entry? {
        var positions = positions
        while let position = positions.next() {
            let entry = bucket[position]
            if entry.isPlain(withKey: key) { return entry }
        }
        return nil
    }

    /// Returns the place of the entry of `key`. Moves a few buckets if the table is being resized.
    @inline(__always)
    mutating func find(_ key: Bytes, hash: UInt64, in environment: TableEnvironment) -> EntryPosition? {
        if isResizing { return findWhileResizing(key, hash: hash, in: environment) }
        if buckets.isEmpty { return nil }
        return Table.find(key, hash: hash, from: buckets[hash])
    }

    /// Returns the entry of `key`, even if it has expired. Changes nothing.
    func entry(of key: Bytes, hash: UInt64) -> Entry? {
        guard !buckets.isEmpty else { return nil }
        if let bucket = oldBucket(of: hash), let place = Table.find(key, hash: hash, from: bucket) {
            return place.entry
        }
        return Table.find(key, hash: hash, from: buckets[hash])?.entry
    }

    /// The bucket of `hash` in the older array. Nil if there is no such array, or if the bucket was moved already.
    @inline(__always)
    func oldBucket(of hash: UInt64) -> Bucket? {
        isResizing && Int(truncatingIfNeeded: hash) & old.mask >= movedCount ? old[hash] : nil
    }

    @inline(never)
    private mutating func findWhileResizing(_ key: Bytes, hash: UInt64, in environment: TableEnvironment)
        -> EntryPosition?
    {
        moveBuckets(entries: Bucket.width, in: environment)
        if let bucket = oldBucket(of: hash), let place = Table.find(key, hash: hash, from: bucket) { return place }
        return Table.find(key, hash: hash, from: buckets[hash])
    }

    @inline(__always)
    private static func find(_ key: Bytes, hash: UInt64, from head: Bucket) -> EntryPosition? {
        let tag = Bucket.tag(of: hash)
        var bucket = head
        while true {
            var matches = bucket.matches(tag)
            while let position = matches.next() {
                if bucket[position].hasKey(key) { return EntryPosition(head: head, bucket: bucket, position: position) }
            }
            guard let child = bucket.child else { return nil }
            bucket = child
        }
    }

    /// Inserts `entry` and becomes its owner. The key must not be in the table yet.
    mutating func insert(_ entry: Entry, hash: UInt64, in environment: TableEnvironment) {
        if count >= buckets.capacity { makeRoom(in: environment) }
        place(entry, hash: hash, in: environment)
        count += 1
        if entry.hasExpiry { volatileCount += 1 }
    }

    /// Replaces the entry at `place` by one with the same key. The caller owns the old entry, and may have freed it
    /// already.
    mutating func replace(at place: EntryPosition, with entry: Entry, hadExpiry: Bool) {
        place.bucket[place.position] = entry
        if hadExpiry { volatileCount -= 1 }
        if entry.hasExpiry {
            volatileCount += 1
            if !place.head.mayContainVolatile { buckets.markVolatile(place.head) }
        }
    }

    /// Removes and returns an entry. The caller then owns it.
    mutating func remove(at place: EntryPosition, in environment: TableEnvironment) -> Entry {
        let entry = place.entry
        close(place, memory: environment.memory)
        count -= 1
        if entry.hasExpiry { volatileCount -= 1 }
        return entry
    }

    /// Starts to shrink a table that is less than a tenth full. Frees the buckets of an empty one at once, unless they
    /// have their own pages. Does nothing during a resize.
    ///
    /// `remove` does not call this, because the caller may be iterating over the table. The caller shrinks it
    /// afterwards.
    mutating func shrinkIfSparse(in environment: TableEnvironment) {
        guard !isResizing, buckets.capacity > count * 10 else { return }
        if count == 0, !buckets.isPaged {
            buckets.free(passed: 0, memory: environment.memory)
            buckets = BucketArray()
            return
        }
        var bucketCount = 1
        // Afterwards, the table is between a quarter and half full.
        while bucketCount * BucketArray.greatestLoad < count * 2 { bucketCount *= 2 }
        if bucketCount < buckets.count { resize(to: bucketCount, in: environment) }
    }
}

// MARK: - Chains

extension Table {
    /// Inserts `entry` into the chain of `hash` in the newer array.
    private mutating func place(_ entry: Entry, hash: UInt64, in environment: TableEnvironment) {
        let head = buckets[hash]
        if entry.hasExpiry, !head.mayContainVolatile { buckets.markVolatile(head) }
        var last = head
        while let child = last.child { last = child }
        if let position = last.vacant.first { return last.put(entry, tag: Bucket.tag(of: hash), at: position) }

        let child = Table.makeChild(memory: environment.memory)
        chainedCount += 1
        child.put(last[Bucket.last], tag: last.tag(at: Bucket.last), at: 0)
        last.clear(Bucket.last)
        last.chain(to: child)
        child.put(entry, tag: Bucket.tag(of: hash), at: 1)
    }

    /// Clears `place` and fills the gap from the end of the chain. So all buckets but the last stay full, and a chained
    /// last bucket has at least two entries.
    private mutating func close(_ place: EntryPosition, memory: Memory) {
        var parent: Bucket?
        var last = place.head
        while let child = last.child {
            parent = last
            last = child
        }
        place.bucket.clear(place.position)
        if unsafe last.words != place.bucket.words { Table.moveEntry(from: last, to: place.bucket, place.position) }

        guard let parent, last.occupied.count < 2 else { return }
        parent.unchain()
        Table.moveEntry(from: last, to: parent, Bucket.last)
        Table.freeChild(last, memory: memory)
        chainedCount -= 1
    }

    private static func moveEntry(from source: Bucket, to target: Bucket, _ position: Int) {
        guard let moved = source.occupied.first else { preconditionFailure("a chained bucket is empty") }
        target.put(source[moved], tag: source.tag(at: moved), at: position)
        source.clear(moved)
    }

    private static func makeChild(memory: Memory) -> Bucket {
        let block = unsafe memory.allocate(Bucket.byteCount)
        unsafe block.initializeMemory(as: UInt8.self, repeating: 0, count: Bucket.byteCount)
        return unsafe Bucket(words: block.assumingMemoryBound(to: UInt64.self))
    }

    private static func freeChild(_ bucket: Bucket, memory: Memory) {
        unsafe memory.free(bucket.words, byteCount: Bucket.byteCount)
    }
}

// MARK: - Resizing

extension Table {
    /// If there are at most this many old buckets, a resize moves them all at once. This takes about 10 µs and frees
    /// the old array immediately.
    private static let movedAtOnce = 16
    /// The maximum number of buckets that a step passes. It limits the time if the buckets are nearly empty.
    private static let passedPerStep = 16
    /// The number of buckets that `grow` may always allocate: 32 KiB.
    private static let smallestGrown = 512

    /// Grows a full table. Insertions without lookups must first end the last resize, or the chains would get ever
    /// longer.
    private mutating func makeRoom(in environment: TableEnvironment) {
        if isResizing { return moveBuckets(entries: .max, in: environment) }
        resize(to: max(1, buckets.count * 2), in: environment)
    }

    /// Gives an empty table the buckets for `expectedCount` entries.
    mutating func reserve(_ expectedCount: Int, in environment: TableEnvironment) {
        precondition(buckets.isEmpty, "the table has buckets already")
        resize(to: bucketCount(for: expectedCount, atMost: .max), in: environment)
    }

    /// Doubles the number of buckets until they have room for `entryCount` entries, or are `most`.
    private func bucketCount(for entryCount: Int, atMost most: Int) -> Int {
        var bucketCount = max(1, buckets.count)
        while bucketCount < most, bucketCount * BucketArray.greatestLoad < entryCount { bucketCount *= 2 }
        return bucketCount
    }

    private mutating func resize(to bucketCount: Int, in environment: TableEnvironment) {
        old = buckets
        movedCount = 0
        buckets = BucketArray(count: bucketCount, memory: environment.memory)
        if old.count <= Table.movedAtOnce {
            while isResizing { moveBuckets(entries: old.capacity, in: environment) }
        }
    }

    /// Grows a table that is at least 80% full towards the size for `expectedCount` entries, which rehashes fewer
    /// entries than repeated doubling. `expectedCount` may be wrong, so the table grows at most eightfold, or to
    /// `smallestGrown` buckets. After eightfold growth the table is 10% full, which is the limit of `shrinkIfSparse`.
    mutating func grow(towards expectedCount: Int, in environment: TableEnvironment) {
        guard !isResizing, count >= buckets.capacity / 5 * 4 else { return }
        let bucketCount = bucketCount(for: expectedCount, atMost: max(Table.smallestGrown, 8 * buckets.count))
        if bucketCount > buckets.count { resize(to: bucketCount, in: environment) }
    }

    /// Moves old buckets until `entries` entries were moved or `passedPerStep` buckets were passed, whichever is first.
    ///
    /// Each `find` calls this during a resize. A table that grows from *n* buckets accepts 10 *n* more keys before it
    /// must grow again, and each call moves at least one bucket. So the resize ends in time if a `find` precedes each
    /// insertion. A shrinking table has up to *n* keys left, and passes several buckets per lookup.
    mutating func moveBuckets(entries: Int, in environment: TableEnvironment) {
        var moved = 0
        var steps = 0
        while moved < entries, steps < Table.passedPerStep, isResizing {
            // Rehashing reads every key. Prefetching the next bucket's entries overlaps their cache misses with this
            // work.
            if movedCount < old.mask { old[movedCount + 1].prefetchEntries(old[movedCount + 1].occupied) }
            buckets.prepare(for: movedCount, of: old)
            moved += moveBucket(old[movedCount], in: environment)
            movedCount += 1
            steps += 1
            if movedCount <= old.mask {
                old.release(upTo: movedCount, memory: environment.memory)
            } else {
                finishResize(memory: environment.memory)
            }
        }
    }

    private mutating func moveBucket(_ head: Bucket, in environment: TableEnvironment) -> Int {
        var moved = 0
        var bucket = head
        while true {
            var occupied = bucket.occupied
            while let position = occupied.next() {
                let entry = bucket[position]
                place(entry, hash: environment.hasher.hash(of: entry.key), in: environment)
                moved += 1
            }
            let child = bucket.child
            if unsafe bucket.words != head.words {
                Table.freeChild(bucket, memory: environment.memory)
                chainedCount -= 1
            }
            guard let child else { return moved }
            bucket = child
        }
    }

    private mutating func finishResize(memory: Memory) {
        old.free(passed: old.count - 1, memory: memory)
        old = BucketArray()
        movedCount = 0
    }
}

// MARK: - Prefetching

extension Table {
    @inline(__always)
    func prefetchBucket(_ hash: UInt64) {
        guard !buckets.isEmpty else { return }
        oldBucket(of: hash)?.prefetch()
        buckets[hash].prefetch()
    }

    /// Prefetches the entry that probably has this hash, or else the chained bucket.
    @inline(__always)
    func prefetchEntry(_ hash: UInt64) {
        guard !buckets.isEmpty else { return }
        oldBucket(of: hash)?.prefetchFirstMatch(Bucket.tag(of: hash))
        buckets[hash].prefetchFirstMatch(Bucket.tag(of: hash))
    }
}

// MARK: - Defragmentation

extension Table {
    /// Moves the bucket arrays if their chunks are being defragmented. The caller moves entries and chained buckets.
    mutating func evacuateArrays(in memory: Memory) {
        buckets.evacuate(in: memory)
        old.evacuate(in: memory)
    }
}

// MARK: - Freeing in slices

extension Table {
    /// Frees entries and their buckets until `budget` is spent. After the first call, the table must not be used for
    /// anything else.
    ///
    /// - Parameter dispose: receives every entry and frees it.
    /// - Returns: whether the whole table is freed.
    mutating func freeSlice(budget: inout Int, memory: Memory, _ dispose: (Entry) -> Void) -> Bool {
        while true {
            if old.isEmpty {
                guard !buckets.isEmpty else { return true }
                // The newer array is freed next, in the same way.
                (old, buckets, movedCount) = (buckets, BucketArray(), 0)
            }
            guard budget > 0 else { return false }
            budget -= 1 + freeOldBucket(memory: memory, dispose)
        }
    }

    /// Passes the entries of the next old bucket to `dispose`, and returns their number.
    private mutating func freeOldBucket(memory: Memory, _ dispose: (Entry) -> Void) -> Int {
        if movedCount + 2 < old.count { old[movedCount + 2].prefetchEntries(old[movedCount + 2].occupied) }
        let head = old[movedCount]
        var freed = 0
        var bucket = head
        while true {
            var occupied = bucket.occupied
            while let position = occupied.next() {
                let entry = bucket[position]
                if entry.hasExpiry { volatileCount -= 1 }
                dispose(entry)
                freed += 1
            }
            let child = bucket.child
            if unsafe bucket.words != head.words {
                Table.freeChild(bucket, memory: memory)
                chainedCount -= 1
            }
            guard let child else { break }
            bucket = child
        }
        count -= freed
        movedCount += 1
        if movedCount <= old.mask {
            old.release(upTo: movedCount, memory: memory)
        } else {
            finishResize(memory: memory)
        }
        return freed
    }
}
