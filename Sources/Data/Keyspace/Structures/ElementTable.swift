// A hash table of elements: the members of large sets, and the fields of large hashes with their values.
//
// A bucket is one block that contains its elements side by side (see `Element.swift` for their layout). So a short
// element without an expiry costs its bytes, two or three more, and its share of one allocation. Most hash tables spend
// an allocation and a pointer on each element. The table grows by linear hashing: when it is crowded, one bucket is
// added. The new bucket takes its elements from the one bucket whose number differs only in the highest bit. So an
// insertion splits at most two buckets, and there is no second table during growth. While the table grows, its load
// stays about the same.
//
//     bucket     4   size of the bucket in bytes, including this field
//                …   the elements; an empty bucket has no block
//
// Source of the idea: Witold Litwin, “Linear hashing” (1980).

internal import ApusProtocol

/// A pointer to the header of a table of elements.
///
/// An `ElementPosition` is valid until the next change. Bytes that are passed to a mutating function must not point
/// into this table.
///
/// Memory: the header, the directory, the buckets and the blocks of long elements belong to the value that points to
/// the header. `usedBytes` is exact. Invariant: see `checkInvariants`. Thread: the one that has locked the partition.
@safe
struct ElementTable {
    let base: UnsafeMutableRawPointer

    /// The header of a table.
    @safe
    struct Head {
        /// The copy that a snapshot is making (`TableCopy`).
        var copy: Unmanaged<GradualCopy>?
        var count = 0
        /// The number of elements with an expiry.
        var volatileCount = 0
        /// No element expires before this time.
        var earliestExpiry = Int64.max
        var bucketCount = 0
        /// The size of all buckets together, without the rounding of allocations.
        var bucketByteCount = 0
        /// The number of elements outside their buckets.
        var outsideCount = 0
        var usedBytes = 0
        /// The bucket at which the search for expired elements continues (`ElementTable+Expiry.swift`).
        var sweepIndex = 0
        /// No element that the current search has passed expires before this time.
        var sweepEarliest = Int64.max
        /// For each lane, a time before which none of its elements expires. Nil while there is only one lane.
        var lanes: UnsafeMutablePointer<Int64>?
        /// The time that `Database.volatileCollections` stores for the hash with this table. Nil if the hash is not in that
        /// index.
        var listedExpiry: Int64?
        let holdsValues: Bool
        /// The number of lanes minus one.
        var laneMask: Int32 = 0
        /// The addresses of the buckets, or the addresses of pages with them: see `ElementTable+Resizing.swift`.
        var directory: UnsafeMutableRawPointer
        /// The number of bucket pointers, or of page pointers, that fit into the directory.
        var directoryCapacity: Int
    }

    /// The place of an element: the word for its bucket in the directory, and the offset in the bucket.
    @safe
    struct ElementPosition {
        let slot: UnsafeMutablePointer<UInt>
        let offset: Int
        /// The element's hash or the number of its bucket. Their low bits are the same, and select its lane.
        let lowBits: Int

        @inline(__always)
        init(slot: UnsafeMutablePointer<UInt>, offset: Int, lowBits: Int) {
            unsafe self.slot = slot
            (self.offset, self.lowBits) = (offset, lowBits)
        }
    }

    /// Two bytes would not be enough. SSCAN returns elements with equal low hash bits together, so a client that copies
    /// or deletes in this order leaves thousands of them in one bucket for a while.
    static let bucketHeadByteCount = 4
    private static let greatestBucket = Int(UInt32.max)

    /// The table with an existing header.
    init(base: UnsafeMutableRawPointer) { unsafe self.base = base }

    /// Creates an empty table.
    init(holdingValues: Bool, memory: Memory) {
        let directory = unsafe Self.makeDirectory(capacity: Self.leastBucketCount, memory: memory)
        unsafe base = memory.allocate(MemoryLayout<Head>.size)
        let head = unsafe Head(
            bucketCount: Self.leastBucketCount,
            usedBytes: SizeClass.byteCount(MemoryLayout<Head>.size) + SizeClass.byteCount(Self.leastBucketCount * 8),
            holdsValues: holdingValues,
            directory: directory,
            directoryCapacity: Self.leastBucketCount
        )
        unsafe base.initializeMemory(as: Head.self, to: head)
    }

    @unsafe
    var head: UnsafeMutablePointer<Head> {
        @inline(__always) get { unsafe base.assumingMemoryBound(to: Head.self) }
    }

    /// The bytes of partition memory that the table uses.
    var usedBytes: Int { unsafe head.pointee.usedBytes }
    /// The number of elements. This includes expired elements that are not removed yet.
    var count: Int { unsafe head.pointee.count }
    /// The number of elements with an expiry.
    var volatileCount: Int { unsafe head.pointee.volatileCount }
    /// No element expires before this time, in Unix milliseconds.
    var earliestExpiry: Int64 { unsafe head.pointee.earliestExpiry }
    var holdsValues: Bool { @inline(__always) get { unsafe head.pointee.holdsValues } }
    var listedExpiry: Int64? {
        get { unsafe head.pointee.listedExpiry }
        nonmutating set { unsafe head.pointee.listedExpiry = newValue }
    }

    // MARK: Looking up

    /// Returns the place of the element with `field`. `hash` is the hash of `field`.
    @inline(__always)
    func find(_ field: Bytes, hash: UInt64) -> ElementPosition? {
        let slot = unsafe slot(of: hash)
        guard let bucket = unsafe Bucket(slot) else { return nil }
        let (tag, holdsValue, end) = (Self.tag(of: hash), holdsValues, bucket.byteCount)
        var offset = Self.bucketHeadByteCount
        while offset < end {
            let stored = bucket.element(at: offset, holdsValue: holdsValue)
            if stored.tag == tag, stored.hasField(field) {
                return unsafe ElementPosition(slot: slot, offset: offset, lowBits: Int(truncatingIfNeeded: hash))
            }
            offset &+= stored.byteCount
        }
        return nil
    }

    /// The element at `place`. It is valid until the next change.
    subscript(place: ElementPosition) -> Element { stored(at: place).element }

    func stored(at place: ElementPosition) -> StoredElement {
        guard let bucket = unsafe Bucket(place.slot) else { preconditionFailure("an empty bucket has no elements") }
        return bucket.element(at: place.offset, holdsValue: holdsValues)
    }

    /// The byte of a hash that an element stores. It is the highest one, because the low bits select the bucket.
    @inline(__always)
    static func tag(of hash: UInt64) -> UInt8 { UInt8(truncatingIfNeeded: hash >> 56) }

    // MARK: Changing

    /// Inserts an element that is not in the table yet.
    func insert(_ element: Element, hash: UInt64, in environment: TableEnvironment) {
        insertWithoutGrowing(element, hash: hash, memory: environment.memory)
        growIfCrowded(in: environment)
    }

    @inline(__always)
    func insertWithoutGrowing(_ element: Element, hash: UInt64, memory: Memory) {
        let index = index(of: hash)
        preserveBucket(index)
        let slot = unsafe slot(at: index)
        unsafe append(element, tag: Self.tag(of: hash), to: slot, lowBits: index, memory: memory)
        unsafe head.pointee.count += 1
    }

    /// Replaces the element at `place` by one with the same field.
    func replace(at place: ElementPosition, with element: Element, in environment: TableEnvironment) {
        preserveBucket(at: place)
        let memory = environment.memory
        let stored = stored(at: place)
        let tag = stored.tag
        let byteCount = StoredElement.byteCount(of: element, holdsValue: holdsValues)
        if !element.isLong, !stored.isOutside, byteCount == stored.byteCount {
            forgetExpiry(of: stored)
            noteExpiry(element.expiry, lowBits: place.lowBits)
            _ = stored.write(element, tag: tag, memory: memory)
            return
        }
        takeOut(at: place, memory: memory)
        unsafe append(element, tag: tag, to: place.slot, lowBits: place.lowBits, memory: memory)
        growIfCrowded(in: environment)
    }

    /// Sets the expiry of the element at `place`, in Unix milliseconds. Nil: it never expires.
    func setExpiry(_ expiry: Int64?, at place: ElementPosition, memory: Memory) {
        preserveBucket(at: place)
        var stored = stored(at: place)
        let hadExpiry = stored.hasExpiry
        forgetExpiry(of: stored)
        noteExpiry(expiry, lowBits: place.lowBits)
        if hadExpiry != (expiry != nil), !stored.isOutside {
            let offset = place.offset + stored.expiryOffset
            if hadExpiry {
                unsafe close(8, at: offset, in: place.slot, memory: memory)
            } else {
                unsafe open(8, at: offset, in: place.slot, memory: memory)
            }
            stored = self.stored(at: place)
        }
        stored.store(expiry: expiry)
    }

    /// Removes the element at `place`.
    func remove(at place: ElementPosition, in environment: TableEnvironment) {
        takeOut(at: place, memory: environment.memory)
        unsafe head.pointee.count -= 1
        shrinkIfSparse(in: environment)
    }

    /// Removes the element at `place` from its bucket, but does not update `count`. The next element of the bucket is
    /// then at `place`.
    func takeOut(at place: ElementPosition, memory: Memory) {
        preserveBucket(at: place)
        let stored = stored(at: place)
        forgetExpiry(of: stored)
        if stored.isOutside {
            unsafe head.pointee.usedBytes -= stored.freeBlock(to: memory)
            unsafe head.pointee.outsideCount -= 1
        }
        unsafe close(stored.byteCount, at: place.offset, in: place.slot, memory: memory)
    }

    @unsafe
    private func append(
        _ element: Element,
        tag: UInt8,
        to slot: UnsafeMutablePointer<UInt>,
        lowBits: Int,
        memory: Memory
    ) {
        let byteCount = StoredElement.byteCount(of: element, holdsValue: holdsValues)
        let offset = unsafe Bucket(slot)?.byteCount ?? Self.bucketHeadByteCount
        unsafe open(byteCount, at: offset, in: slot, memory: memory)
        let stored = unsafe self.stored(at: ElementPosition(slot: slot, offset: offset, lowBits: lowBits))
        let outside = stored.write(element, tag: tag, memory: memory)
        if outside > 0 {
            unsafe head.pointee.usedBytes += outside
            unsafe head.pointee.outsideCount += 1
        }
        noteExpiry(element.expiry, lowBits: lowBits)
    }

    private func forgetExpiry(of stored: StoredElement) {
        if stored.hasExpiry { unsafe head.pointee.volatileCount -= 1 }
    }

    private func noteExpiry(_ expiry: Int64?, lowBits: Int) {
        guard let expiry else { return }
        unsafe head.pointee.volatileCount += 1
        unsafe head.pointee.earliestExpiry = min(head.pointee.earliestExpiry, expiry)
        lowerEarliest(to: expiry, inLaneOf: lowBits)
    }

    // MARK: Resizing buckets

    /// Inserts `count` bytes at `offset` of a bucket. An empty bucket first gets a block.
    @unsafe
    func open(_ count: Int, at offset: Int, in slot: UnsafeMutablePointer<UInt>, memory: Memory) {
        guard let bucket = unsafe Bucket(slot) else {
            assert(offset == Self.bucketHeadByteCount)
            let byteCount = Self.bucketHeadByteCount + count
            unsafe Bucket(base: memory.allocate(byteCount), byteCount: byteCount).store(in: slot)
            noteBucketBytes(from: 0, to: byteCount)
            return
        }
        let previous = bucket.byteCount
        precondition(previous + count <= Self.greatestBucket, "a bucket exceeds its greatest size")
        let base = unsafe memory.resize(bucket.base, from: previous, to: previous + count)
        if offset < previous {
            unsafe (base + offset + count).copyMemory(from: base + offset, byteCount: previous - offset)
        }
        unsafe Bucket(base: base, byteCount: previous + count).store(in: slot)
        noteBucketBytes(from: previous, to: previous + count)
    }

    /// Removes `count` bytes at `offset` of a bucket. Frees the bucket if it has no elements left.
    @unsafe
    private func close(_ count: Int, at offset: Int, in slot: UnsafeMutablePointer<UInt>, memory: Memory) {
        guard let bucket = unsafe Bucket(slot) else { preconditionFailure("the bucket of a removed element is empty") }
        let rest = bucket.byteCount - offset - count
        unsafe (bucket.base + offset).copyMemory(from: bucket.base + offset + count, byteCount: rest)
        unsafe truncate(slot, to: bucket.byteCount - count, memory: memory)
    }

    /// Shortens a bucket to its first `byteCount` bytes. Frees the bucket if no element is left.
    @unsafe
    func truncate(_ slot: UnsafeMutablePointer<UInt>, to byteCount: Int, memory: Memory) {
        guard let bucket = unsafe Bucket(slot) else { return }
        let previous = bucket.byteCount
        if byteCount == Self.bucketHeadByteCount {
            unsafe memory.free(bucket.base, byteCount: previous)
            unsafe slot.pointee = 0
            noteBucketBytes(from: previous, to: 0)
        } else {
            let base = unsafe memory.resize(bucket.base, from: previous, to: byteCount)
            unsafe Bucket(base: base, byteCount: byteCount).store(in: slot)
            noteBucketBytes(from: previous, to: byteCount)
        }
    }

    @inline(__always)
    func noteBucketBytes(from previous: Int, to byteCount: Int) {
        unsafe head.pointee.bucketByteCount += byteCount - previous
        let (before, after) = (
            previous == 0 ? 0 : SizeClass.byteCount(previous), byteCount == 0 ? 0 : SizeClass.byteCount(byteCount)
        )
        unsafe head.pointee.usedBytes += after - before
    }
}

extension ElementTable {
    /// A pointer to a bucket that is not empty.
    @safe
    struct Bucket {
        let base: UnsafeMutableRawPointer

        /// The bucket at `slot` of the directory, or nil if it is empty.
        @unsafe @inline(__always)
        init?(_ slot: UnsafeMutablePointer<UInt>) {
            guard let base = unsafe UnsafeMutableRawPointer(bitPattern: slot.pointee) else { return nil }
            unsafe self.base = base
        }

        /// Makes a block of `byteCount` bytes a bucket, and stores its size.
        @unsafe
        init(base: UnsafeMutableRawPointer, byteCount: Int) {
            unsafe self.base = base
            unsafe base.storeBytes(of: UInt32(byteCount), as: UInt32.self)
        }

        @unsafe
        func store(in slot: UnsafeMutablePointer<UInt>) { unsafe slot.pointee = UInt(bitPattern: base) }

        var byteCount: Int { @inline(__always) get { Int(unsafe base.load(as: UInt32.self)) } }

        @inline(__always)
        func element(at offset: Int, holdsValue: Bool) -> StoredElement {
            assert(offset >= ElementTable.bucketHeadByteCount && offset < byteCount)
            return unsafe StoredElement(base: base + offset, holdsValue: holdsValue)
        }

        /// Visits the elements in order until `body` returns false. Returns false if `body` did.
        @inline(__always)
        func forEach(holdsValue: Bool, while body: (_ offset: Int, StoredElement) -> Bool) -> Bool {
            var offset = ElementTable.bucketHeadByteCount
            while offset < byteCount {
                let stored = element(at: offset, holdsValue: holdsValue)
                guard body(offset, stored) else { return false }
                offset += stored.byteCount
            }
            return true
        }

        func count(holdsValue: Bool) -> Int {
            var count = 0
            _ = forEach(holdsValue: holdsValue) { _, _ in
                count += 1
                return true
            }
            return count
        }
    }
}
