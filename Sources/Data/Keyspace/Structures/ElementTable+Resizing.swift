// Grows and shrinks a table of elements by single buckets, and manages the directory of the buckets. Also copies and
// frees a table.
//
// With up to 512 buckets, the directory is one page of addresses, which grows by doubling. With more buckets, it is a
// list of such pages. So growing the directory copies at most one page (4 KiB) or the list of pages.

internal import ApusProtocol

extension ElementTable {
    static let leastBucketCount = 4
    static let pageSlots = 512

    /// The table gets another bucket if the average bucket has more than `mostElements` elements or `mostBytes` bytes.
    static let mostElements = 9
    private static let mostBytes = 150
    /// The table loses a bucket if the average bucket has fewer than `fewestElements` elements and `fewestBytes` bytes.
    private static let fewestElements = 4
    private static let fewestBytes = 60

    // MARK: The directory

    @unsafe
    static func makeDirectory(capacity: Int, memory: Memory) -> UnsafeMutableRawPointer {
        let directory = unsafe memory.allocate(capacity * 8)
        unsafe directory.initializeMemory(as: UInt.self, repeating: 0, count: capacity)
        return unsafe directory
    }

    var bucketCount: Int { @inline(__always) get { unsafe head.pointee.bucketCount } }

    /// The directory word that points to the bucket for `hash`.
    @unsafe @inline(__always)
    func slot(of hash: UInt64) -> UnsafeMutablePointer<UInt> { unsafe slot(at: index(of: hash)) }

    /// The number of the bucket for `hash`. It consists of as many low bits of the hash as the highest bucket number
    /// has, or of one bit fewer if that bucket does not exist yet.
    @inline(__always)
    func index(of hash: UInt64) -> Int {
        let bucketCount = bucketCount
        let mask = Int.max >> ((bucketCount - 1).leadingZeroBitCount - 1)
        let index = Int(truncatingIfNeeded: hash) & mask
        return index < bucketCount ? index : index & (mask >> 1)
    }

    /// The directory word that points to the bucket with the number `index`.
    @unsafe @inline(__always)
    func slot(at index: Int) -> UnsafeMutablePointer<UInt> {
        let directory = unsafe head.pointee.directory
        guard bucketCount > Self.pageSlots else { return unsafe directory.assumingMemoryBound(to: UInt.self) + index }
        return unsafe page(index / Self.pageSlots) + index % Self.pageSlots
    }

    @unsafe @inline(__always)
    func page(_ number: Int) -> UnsafeMutablePointer<UInt> {
        let address = unsafe head.pointee.directory.load(fromByteOffset: number * 8, as: UInt.self)
        return unsafe UnsafeMutablePointer(bitPattern: address).unsafelyUnwrapped
    }

    /// Adds an empty bucket at the end.
    func addSlot(memory: Memory) {
        let bucketCount = bucketCount
        if bucketCount < Self.pageSlots {
            resizeDirectory(for: bucketCount + 1, used: bucketCount, memory: memory)
        } else if bucketCount % Self.pageSlots == 0 {
            let pageCount = bucketCount / Self.pageSlots
            if pageCount == 1 {
                // The old directory becomes the first page.
                let pages = unsafe Self.makeDirectory(capacity: 2, memory: memory)
                unsafe pages.storeBytes(of: UInt(bitPattern: head.pointee.directory), as: UInt.self)
                unsafe head.pointee.directory = pages
                unsafe head.pointee.directoryCapacity = 2
                unsafe head.pointee.usedBytes += SizeClass.byteCount(2 * 8)
            } else {
                resizeDirectory(for: pageCount + 1, used: pageCount, memory: memory)
            }
            let page = unsafe Self.makeDirectory(capacity: Self.pageSlots, memory: memory)
            unsafe head.pointee.usedBytes += SizeClass.byteCount(Self.pageSlots * 8)
            unsafe head.pointee.directory.storeBytes(
                of: UInt(bitPattern: page),
                toByteOffset: pageCount * 8,
                as: UInt.self
            )
        }
        unsafe head.pointee.bucketCount += 1
        unsafe slot(at: bucketCount).pointee = 0
    }

    /// Removes the last bucket, which must be empty.
    private func dropSlot(memory: Memory) {
        let bucketCount = bucketCount - 1
        assert(unsafe slot(at: bucketCount).pointee == 0)
        if bucketCount < Self.pageSlots {
            resizeDirectory(for: max(bucketCount, Self.leastBucketCount), used: bucketCount, memory: memory)
        } else if bucketCount % Self.pageSlots == 0 {
            let pageCount = bucketCount / Self.pageSlots
            unsafe memory.free(page(pageCount), byteCount: Self.pageSlots * 8)
            unsafe head.pointee.usedBytes -= SizeClass.byteCount(Self.pageSlots * 8)
            if pageCount == 1 {
                let first = unsafe UnsafeMutableRawPointer(page(0))
                freeDirectory(memory: memory)
                unsafe head.pointee.directory = first
                unsafe head.pointee.directoryCapacity = Self.pageSlots
            } else {
                resizeDirectory(for: pageCount, used: pageCount, memory: memory)
            }
        }
        unsafe head.pointee.bucketCount = bucketCount
    }

    /// Doubles the directory if it is too small for `count` addresses, and halves it if a quarter would be enough.
    private func resizeDirectory(for count: Int, used: Int, memory: Memory) {
        let capacity = unsafe head.pointee.directoryCapacity
        let wanted = count > capacity ? capacity * 2 : count <= capacity / 4 ? capacity / 2 : capacity
        guard wanted != capacity else { return }
        let moved = unsafe memory.resize(head.pointee.directory, from: capacity * 8, to: wanted * 8)
        unsafe head.pointee.usedBytes += SizeClass.byteCount(wanted * 8) - SizeClass.byteCount(capacity * 8)
        unsafe head.pointee.directory = moved
        unsafe head.pointee.directoryCapacity = wanted
    }

    private func freeDirectory(memory: Memory) {
        let byteCount = unsafe head.pointee.directoryCapacity * 8
        unsafe memory.free(head.pointee.directory, byteCount: byteCount)
        unsafe head.pointee.usedBytes -= SizeClass.byteCount(byteCount)
    }

    /// The bytes of partition memory that the header and the directory use.
    var directoryUsedBytes: Int {
        let pageCount = bucketCount > Self.pageSlots ? (bucketCount + Self.pageSlots - 1) / Self.pageSlots : 0
        let directoryByteCount = unsafe head.pointee.directoryCapacity * 8
        return SizeClass.byteCount(MemoryLayout<Head>.size) + SizeClass.byteCount(directoryByteCount)
            + pageCount * SizeClass.byteCount(Self.pageSlots * 8)
    }

    /// The number of the bucket that the bucket `index` is split from and merged back into: `index` without its highest
    /// bit.
    private static func parent(of index: Int) -> Int { index ^ highestBit(of: index) }

    private static func highestBit(of index: Int) -> Int { 1 << (Int.bitWidth - 1 - index.leadingZeroBitCount) }

    // MARK: Growing

    /// Adds one or two buckets if the table is crowded.
    @inline(__always)
    func growIfCrowded(in environment: TableEnvironment) {
        if isCrowded { grow(in: environment) }
    }

    private var isCrowded: Bool {
        @inline(__always) get {
            let bucketCount = bucketCount
            return unsafe head.pointee.count > bucketCount &* Self.mostElements
                || head.pointee.bucketByteCount > bucketCount &* Self.mostBytes
        }
    }

    @inline(never)
    private func grow(in environment: TableEnvironment) {
        // An insertion adds one element of less than `mostBytes` bytes, so two new buckets keep up with it.
        split(in: environment)
        if isCrowded { split(in: environment) }
    }

    /// Adds a bucket, and moves the elements that now hash to it out of its parent bucket.
    private func split(in environment: TableEnvironment) {
        let (index, memory, holdsValue) = (bucketCount, environment.memory, holdsValues)
        preserveBucket(Self.parent(of: index))
        addSlot(memory: memory)
        let (source, target) = unsafe (slot(at: Self.parent(of: index)), slot(at: index))
        guard let bucket = unsafe Bucket(source) else { return }
        let (bit, end) = (UInt64(Self.highestBit(of: index)), bucket.byteCount)

        unsafe withUnsafeTemporaryAllocation(byteCount: end, alignment: 8) { room in
            let scratch = unsafe room.baseAddress.unsafelyUnwrapped
            var (kept, taken) = (Self.bucketHeadByteCount, Self.bucketHeadByteCount)
            var offset = Self.bucketHeadByteCount
            while offset < end {
                let stored = bucket.element(at: offset, holdsValue: holdsValue)
                let byteCount = stored.byteCount
                if environment.hasher.hash(of: stored.element.field) & bit != 0 {
                    unsafe Bytes(base: stored.base, count: byteCount).copy(to: scratch + taken)
                    taken += byteCount
                } else {
                    if kept != offset {
                        unsafe (bucket.base + kept).copyMemory(from: stored.base, byteCount: byteCount)
                    }
                    kept += byteCount
                }
                offset += byteCount
            }
            guard taken > Self.bucketHeadByteCount else { return }
            let base = unsafe memory.allocate(taken)
            unsafe base.copyMemory(from: scratch, byteCount: taken)
            unsafe Bucket(base: base, byteCount: taken).store(in: target)
            noteBucketBytes(from: 0, to: taken)
            unsafe truncate(source, to: kept, memory: memory)
        }
    }

    // MARK: Shrinking

    /// Removes one or two buckets if the table is sparse.
    @inline(__always)
    func shrinkIfSparse(in environment: TableEnvironment) {
        if isSparse { shrink(in: environment) }
    }

    private var isSparse: Bool {
        @inline(__always) get {
            let bucketCount = bucketCount
            return unsafe bucketCount > Self.leastBucketCount
                && head.pointee.count < bucketCount &* Self.fewestElements
                && head.pointee.bucketByteCount < bucketCount &* Self.fewestBytes
        }
    }

    @inline(never)
    private func shrink(in environment: TableEnvironment) {
        merge(memory: environment.memory)
        if isSparse { merge(memory: environment.memory) }
    }

    /// Removes the last bucket and moves its elements to its parent.
    private func merge(memory: Memory) {
        let index = bucketCount - 1
        preserveBucket(index)
        preserveBucket(Self.parent(of: index))
        let (source, target) = unsafe (slot(at: index), slot(at: Self.parent(of: index)))
        if let bucket = unsafe Bucket(source) {
            let count = bucket.byteCount - Self.bucketHeadByteCount
            let offset = unsafe Bucket(target)?.byteCount ?? Self.bucketHeadByteCount
            unsafe open(count, at: offset, in: target, memory: memory)
            if let joined = unsafe Bucket(target) {
                unsafe (joined.base + offset).copyMemory(from: bucket.base + Self.bucketHeadByteCount, byteCount: count)
            }
            unsafe truncate(source, to: Self.bucketHeadByteCount, memory: memory)
        }
        didMerge(index, memory: memory)
        dropSlot(memory: memory)
    }

    // MARK: Copying and freeing

    /// Returns a copy with the same elements in the same buckets.
    func copy(to memory: Memory) -> ElementTable {
        let copy = ElementTable(holdingValues: holdsValues, memory: memory)
        while copy.bucketCount < bucketCount { copy.addSlot(memory: memory) }
        for index in 0..<bucketCount {
            guard let bucket = unsafe Bucket(slot(at: index)) else { continue }
            let byteCount = bucket.byteCount
            let base = unsafe memory.allocate(byteCount)
            unsafe base.copyMemory(from: bucket.base, byteCount: byteCount)
            let twin = unsafe Bucket(base: base, byteCount: byteCount)
            unsafe twin.store(in: copy.slot(at: index))
            copy.noteBucketBytes(from: 0, to: byteCount)
            guard unsafe head.pointee.outsideCount > 0 else { continue }
            _ = twin.forEach(holdsValue: holdsValues) { _, stored in
                guard stored.isOutside else { return true }
                stored.copyBlock(to: memory)
                unsafe copy.head.pointee.usedBytes += SizeClass.byteCount(stored.blockByteCount)
                return true
            }
        }
        unsafe copy.head.pointee.count = count
        unsafe copy.head.pointee.volatileCount = volatileCount
        unsafe copy.head.pointee.outsideCount = head.pointee.outsideCount
        unsafe copy.head.pointee.earliestExpiry = earliestExpiry
        return copy
    }

    func free(to memory: Memory) {
        var left = Int.max
        _ = freeSlice(budget: &left, memory: memory)
    }

    /// Frees about `budget` blocks, starting with the last bucket. After the first call, the table must not be used for
    /// anything else.
    ///
    /// - Returns: whether the whole table is freed.
    func freeSlice(budget: inout Int, memory: Memory) -> Bool {
        let hasOutside = unsafe head.pointee.outsideCount > 0
        while unsafe bucketCount > 1 || slot(at: 0).pointee != 0 {
            guard budget > 0 else { return false }
            let slot = unsafe slot(at: bucketCount - 1)
            if let bucket = unsafe Bucket(slot) {
                if hasOutside {
                    _ = bucket.forEach(holdsValue: holdsValues) { _, stored in
                        unsafe head.pointee.usedBytes -= stored.freeBlock(to: memory)
                        if stored.isOutside { budget -= 1 }
                        return true
                    }
                }
                unsafe truncate(slot, to: Self.bucketHeadByteCount, memory: memory)
            }
            budget -= 1
            if bucketCount > 1 { dropSlot(memory: memory) }
        }
        freeLanes(memory: memory)
        freeDirectory(memory: memory)
        unsafe memory.free(base, byteCount: MemoryLayout<Head>.size)
        return true
    }
}
