// The marked form of a listpack. A mark stores the offset of every 64th element, so that both ends and every index are
// quick to find. Marks cost 1/32 byte per element, while the full form stores a length of at least one byte after each
// element.
//
//     offset      bytes
//     6           …        free space
//     first       …        the elements
//     end         …        free space
//     …           2 each   marks: the offset of every 64th element, the last one first
//     whole − 16  8        the sizes of the last eight elements, that of the last one in the lowest byte; 0: above 255,
//                          or unknown
//     whole − 8   2        first
//     whole − 6   2        end
//     whole − 4   2        the bytes that the lengths after the elements would take in the full form, minus one for
//                          each element
//     whole − 2   2        the ordinal of the last element
//
// Elements have consecutive ordinals. The first ordinal is 1 … 64, and the marks are at 64, 128 and so on. A change at
// one end changes the ordinals of the other elements only by multiples of 64. So the marks stay on the same elements.
//
// `whole` is the size of the block, which fills its size class. The rounding provides free space at no extra cost.

/// A pointer to a listpack in the marked form. A change may reallocate the block.
///
/// Memory: the block belongs to the value that points to it. Invariant: see `hasRightMarks`.
@safe
struct MarkedListpack {
    var base: UnsafeMutableRawPointer

    /// The trailer: the last 16 bytes of the block.
    struct MarksEnd {
        static let byteCount = 16

        var lastByteCounts: UInt64 = 0
        var first: UInt16 = 0
        var end: UInt16 = 0
        var backLengthSurplus: UInt16 = 0
        var lastOrdinal: UInt16 = 0

        /// The maximum number of elements whose sizes are stored.
        static let knownCount = 8

        var markCount: Int { @inline(__always) get { Int(lastOrdinal) >> markShift } }

        /// Updates the trailer for a new last element.
        @inline(__always)
        mutating func noteLast(byteCount: Int) {
            lastByteCounts = lastByteCounts << 8 | (byteCount < 256 ? UInt64(byteCount) : 0)
            lastOrdinal &+= 1
            backLengthSurplus &+= Self.surplus(of: byteCount)
        }

        /// The size of the length after an element of `byteCount` bytes, minus one.
        @inline(__always)
        static func surplus(of byteCount: Int) -> UInt16 {
            byteCount <= 127 ? 0 : UInt16(Listpack.backLengthByteCount(byteCount) - 1)
        }
    }

    /// The base-2 logarithm of the number of elements from one mark to the next.
    static let markShift = 6
    static let markStride = 1 << markShift
    static let markByteCount = 2
    /// A listpack whose full form would be larger than this does not get marks. It is the largest `ListNodeLimit`.
    static let greatestFullByteCount = 1 << 16

    @inline(__always)
    init(_ pack: Listpack) {
        assert(pack.form == .marked)
        unsafe base = pack.base
    }

    /// The same block, for the header and the elements.
    var pack: Listpack { @inline(__always) get { unsafe Listpack(base: base, form: .marked) } }

    var byteCount: Int { @inline(__always) get { pack.byteCount } }

    var marksEnd: MarksEnd {
        @inline(__always) get {
            let end = unsafe base + (byteCount &- MarksEnd.byteCount)
            return unsafe MarksEnd(
                lastByteCounts: end.loadUnaligned(as: UInt64.self),
                first: end.loadUnaligned(fromByteOffset: 8, as: UInt16.self),
                end: end.loadUnaligned(fromByteOffset: 10, as: UInt16.self),
                backLengthSurplus: end.loadUnaligned(fromByteOffset: 12, as: UInt16.self),
                lastOrdinal: end.loadUnaligned(fromByteOffset: 14, as: UInt16.self)
            )
        }
        nonmutating set {
            let end = unsafe base + (byteCount &- MarksEnd.byteCount)
            unsafe end.storeBytes(of: newValue.lastByteCounts, as: UInt64.self)
            unsafe end.storeBytes(of: newValue.first, toByteOffset: 8, as: UInt16.self)
            unsafe end.storeBytes(of: newValue.end, toByteOffset: 10, as: UInt16.self)
            unsafe end.storeBytes(of: newValue.backLengthSurplus, toByteOffset: 12, as: UInt16.self)
            unsafe end.storeBytes(of: newValue.lastOrdinal, toByteOffset: 14, as: UInt16.self)
        }
    }

    private func marksField(_ offset: Int) -> Int {
        let place = byteCount &- MarksEnd.byteCount &+ offset
        return Int(unsafe base.loadUnaligned(fromByteOffset: place, as: UInt16.self))
    }

    /// The offset of the first element.
    var firstOffset: Int { marksField(8) }

    /// The offset of the end of the last element.
    var endOffset: Int { marksField(10) }

    /// The size of this listpack in the bare form.
    var bareByteCount: Int { Listpack.headerByteCount &+ endOffset &- firstOffset }

    /// The size of this listpack in the full form.
    var fullByteCount: Int {
        let marksEnd = marksEnd
        let elements = Int(marksEnd.end) &- Int(marksEnd.first) &+ Int(marksEnd.backLengthSurplus)
        return Listpack.headerByteCount &+ elements &+ pack.storedCount &+ Listpack.endByteCount(.full)
    }

    /// The mark with the number `index`, counted from the head.
    func mark(_ index: Int) -> Int {
        Int(unsafe base.loadUnaligned(fromByteOffset: place(ofMark: index), as: UInt16.self))
    }

    func setMark(_ index: Int, to offset: Int) {
        unsafe base.storeBytes(of: UInt16(offset), toByteOffset: place(ofMark: index), as: UInt16.self)
    }

    private func place(ofMark index: Int) -> Int {
        byteCount &- MarksEnd.byteCount &- (index &+ 1) &* Self.markByteCount
    }

    /// Moves the marks from `index` on by `count` places, away from the head if `count` is positive.
    func moveMarks(from index: Int, by count: Int, among markCount: Int) {
        let (lowest, end) = (place(ofMark: markCount - 1), place(ofMark: index - 1))
        guard lowest < end else { return }
        unsafe (base + lowest - count * Self.markByteCount).copyMemory(from: base + lowest, byteCount: end - lowest)
    }

    // MARK: Adding and removing marks

    /// Whether `pack` is small enough for marks.
    static func canMark(_ pack: Listpack) -> Bool { pack.hasRoom(for: 0, inFull: greatestFullByteCount) }

    /// Collects the marks and the trailer of a bare listpack, from the sizes of its elements.
    struct Outline {
        fileprivate private(set) var marksEnd = MarksEnd(first: UInt16(Listpack.headerByteCount))
        fileprivate private(set) var marks: [UInt16] = []

        init() {}

        /// Reads all elements of `bare`.
        init(of bare: Listpack) {
            var offset = Listpack.headerByteCount
            while offset < bare.byteCount {
                let next = bare.contentEnd(of: offset)
                noteElement(from: offset, to: next)
                offset = next
            }
        }

        /// Offsets and counts wrap around in a listpack that is too large for marks, whose outline is never used.
        @inline(always)
        mutating func noteElement(from offset: Int, to end: Int) {
            marksEnd.noteLast(byteCount: end &- offset)
            if Int(marksEnd.lastOrdinal) % markStride == 0 { marks.append(UInt16(truncatingIfNeeded: offset)) }
        }
    }

    /// Adds marks to a bare listpack for which `canMark` holds. Takes over its block.
    ///
    /// - Parameter outline: must have noted all elements of `bare`.
    init(marking bare: Listpack, by outline: Outline, memory: Memory) {
        precondition(bare.form == .bare && Self.canMark(bare))
        let end = bare.byteCount
        let markedByteCount = SizeClass.byteCount(end + outline.marks.count * Self.markByteCount + MarksEnd.byteCount)
        unsafe base = memory.resize(bare.base, from: end, to: markedByteCount)
        pack.byteCount = markedByteCount
        marksEnd = outline.marksEnd
        marksEnd.end = UInt16(end)
        for (index, offset) in outline.marks.enumerated() { setMark(index, to: Int(offset)) }
    }

    /// Removes the marks. Returns a bare listpack, which takes over the block.
    func unmark(memory: Memory) -> Listpack {
        let (previous, first, end) = (byteCount, firstOffset, endOffset)
        move(first..<end, to: Listpack.headerByteCount)
        var bare = unsafe Listpack(base: base, form: .bare)
        bare.byteCount = Listpack.headerByteCount + end - first
        unsafe bare.base = memory.resize(base, from: previous, to: bare.byteCount)
        return bare
    }

    func move(_ range: Range<Int>, to offset: Int) {
        unsafe (base + offset).copyMemory(from: base + range.lowerBound, byteCount: range.count)
    }

    // MARK: Reading

    /// The offset of the element at `index`, which must exist.
    func offset(ofIndex index: Int) -> Int {
        let after = pack.storedCount &- 1 &- index
        if after == 0 { return lastOffset }
        if after < MarksEnd.knownCount, let offset = offset(ofLast: after, marksEnd) { return offset }
        let start = nearestMark(to: index)
        return pack.offset(index &- start.index, elementsAfter: start.offset)
    }

    /// The position at which a search for the element at `index` begins: the last mark at or before `index`, or else
    /// the first element.
    func nearestMark(to index: Int) -> (index: Int, offset: Int) {
        let marksEnd = marksEnd
        let ordinal = Int(marksEnd.lastOrdinal) &- (pack.storedCount &- 1 &- index)
        let mark = ordinal >> Self.markShift &- 1
        guard mark >= 0 else { return (0, Int(marksEnd.first)) }
        return (index &- ordinal & (Self.markStride - 1), self.mark(mark))
    }

    /// The offset of the element that is followed by `after` others. Nil if a search is necessary.
    @inline(__always)
    private func offset(ofLast after: Int, _ marksEnd: MarksEnd) -> Int? {
        var (offset, byteCounts) = (Int(marksEnd.end), marksEnd.lastByteCounts)
        for _ in 0...after {
            let byteCount = Int(byteCounts & 0xFF)
            guard byteCount > 0 else { return nil }
            offset &-= byteCount
            byteCounts >>= 8
        }
        return offset
    }

    /// The offset of the last element, which must exist.
    var lastOffset: Int {
        let marksEnd = marksEnd
        return offset(ofLast: 0, marksEnd) ?? findLast()
    }

    /// Searches for the last element, and stores the sizes of the last ones for later calls.
    @inline(never)
    private func findLast() -> Int {
        var marksEnd = marksEnd
        var offset = nearestMark(to: max(0, pack.storedCount - MarksEnd.knownCount)).offset
        var (last, found) = (0, MarksEnd())
        while offset < Int(marksEnd.end) {
            last = offset
            offset = pack.contentEnd(of: offset)
            found.noteLast(byteCount: offset - last)
        }
        marksEnd.lastByteCounts = found.lastByteCounts
        self.marksEnd = marksEnd
        return last
    }

    // MARK: Checking

    /// Whether the marks, the ordinals and the stored sizes match the elements.
    var hasRightMarks: Bool {
        let marksEnd = marksEnd
        var (offset, ordinal) = (Int(marksEnd.first), Int(marksEnd.lastOrdinal) - pack.storedCount)
        var recounted = MarksEnd()
        guard offset >= Listpack.headerByteCount, 0..<Self.markStride ~= ordinal,
            place(ofMark: marksEnd.markCount - 1) >= Int(marksEnd.end)
        else { return false }
        while offset < Int(marksEnd.end) {
            let next = pack.contentEnd(of: offset)
            ordinal += 1
            recounted.noteLast(byteCount: next - offset)
            if ordinal % Self.markStride == 0, mark(ordinal / Self.markStride - 1) != offset { return false }
            offset = next
        }
        let areKnown = (0..<MarksEnd.knownCount).allSatisfy { index in
            let known = marksEnd.lastByteCounts >> (8 * index) & 0xFF
            return known == 0 || known == recounted.lastByteCounts >> (8 * index) & 0xFF
        }
        return areKnown && recounted.backLengthSurplus == marksEnd.backLengthSurplus
    }
}
