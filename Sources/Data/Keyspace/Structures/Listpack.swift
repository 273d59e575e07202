// A listpack stores elements side by side in one block. Small collections, nodes of lists and blocks of streams use
// listpacks. There are three forms: full, bare and marked.
//
//     offset   bytes
//     0        4       size of the whole block in bytes, lowest byte first; the two highest bits contain the form
//     4        2       number of elements; 65535: more than fit here, so they must be counted
//     6        …       the elements
//     end      …       0xFF in the full form, nothing in the bare form, marks in the marked form
//
// An element consists of a head, which contains its kind, and its content. In the full form, its length follows, so
// that the elements can be read backwards:
//
//     0xxxxxxx                    a number 0 … 127
//     10xxxxxx …                  up to 63 bytes
//     110xxxxx xxxxxxxx           a number of 13 bits
//     1110xxxx xxxxxxxx …         up to 4095 bytes
//     0xF0, 4 bytes, …            up to 2³² − 1 bytes, the length lowest byte first
//     0xF1, 0xF2, 0xF3, 0xF4      a number of 2, 3, 4 or 8 bytes, lowest byte first
//
// The length has seven bits in each byte, the lowest ones in the last byte. The bit 0x80 means that more bytes precede.
//
// The full form is identical to the RDB format. The lengths after the elements only serve to read them backwards, and
// take a tenth of the memory if elements have eight bytes. So a listpack that is mostly read from the front is bare.
// The larger listpacks of lists, which are read at both ends and in the middle, are marked (`MarkedListpack`).
// `Listpack+Forms` converts to the full and the bare form.
//
// Source: the listpack specification. The bytes in `ListpackTests` were taken from redis-server 7.0.

internal import ApusProtocol

/// A pointer to a listpack. A change may reallocate the block.
///
/// An element is identified by the offset of its first byte, which is valid until the next change. The canonical text
/// of a 64-bit integer is stored as the number.
///
/// Memory: the block belongs to the value that points to it. It was allocated for `byteCount` bytes, so its size class
/// follows from its first word. Invariant: see `isIntact`.
@safe
public struct Listpack {
    /// The raw values are those of the two highest bits in the size field.
    enum Form: UInt8 {
        case full, bare, marked
    }

    var base: UnsafeMutableRawPointer
    /// The form that the block has.
    var form: Form

    static let headerByteCount = 6
    static let end: UInt8 = 0xFF
    static let manyElements = 65535
    /// The maximum size of a listpack, and also of its full form. It is the limit of Redis minus one, so that two bits
    /// are left for the form.
    static let greatestByteCount = 1 << formShift - 1
    private static let formShift: UInt32 = 30
    private static let byteCountMask: UInt32 = 1 << formShift - 1

    /// The listpack in an existing block.
    @inline(__always)
    init(base: UnsafeMutableRawPointer) {
        unsafe self.base = base
        let word = UInt32(littleEndian: unsafe base.loadUnaligned(as: UInt32.self))
        // The bit cast is safe, because the cases are numbered from 0 without gaps and only valid numbers are stored.
        form = unsafe unsafeBitCast(UInt8(truncatingIfNeeded: word >> Self.formShift), to: Form.self)
    }

    /// The listpack in a block whose form is known. The header is not read.
    @inline(__always)
    init(base: UnsafeMutableRawPointer, form: Form) {
        unsafe self.base = base
        self.form = form
    }

    /// An existing listpack in `bytes`, only for reading.
    init(reading bytes: Bytes) {
        unsafe self.init(base: UnsafeMutableRawPointer(mutating: bytes.base))
        assert(byteCount == bytes.count)
    }

    /// Writes the header, and the end of a listpack in the full form, into a block of `byteCount` bytes. The `count`
    /// elements must still be written.
    @unsafe
    init(_ form: Form, in block: UnsafeMutableRawPointer, byteCount: Int, count: Int) {
        unsafe base = block
        self.form = form
        self.byteCount = byteCount
        storedCount = count
        if form == .full { unsafe base.storeBytes(of: Self.end, toByteOffset: byteCount - 1, as: UInt8.self) }
    }

    /// Creates an empty listpack in its own block.
    init(_ form: Form, memory: Memory) {
        let byteCount = Self.headerByteCount + Self.endByteCount(form)
        unsafe self.init(form, in: memory.allocate(byteCount), byteCount: byteCount, count: 0)
    }

    func free(to memory: Memory) { unsafe memory.free(base, byteCount: byteCount) }

    func copy(to memory: Memory) -> Listpack {
        let copy = unsafe memory.allocate(byteCount)
        unsafe copy.copyMemory(from: base, byteCount: byteCount)
        return unsafe Listpack(base: copy)
    }

    /// The bytes of partition memory that the block uses.
    var usedBytes: Int { SizeClass.byteCount(byteCount) }

    /// The same block, for the operations of the marked form. The listpack must have that form.
    var marked: MarkedListpack {
        @inline(__always) get { MarkedListpack(self) }
        @inline(__always) set { unsafe base = newValue.base }
    }

    /// The whole block, in its present form.
    var block: Bytes { unsafe Bytes(base: base, count: byteCount) }

    var byteCount: Int {
        @inline(__always) get {
            Int(UInt32(littleEndian: unsafe base.loadUnaligned(as: UInt32.self)) & Self.byteCountMask)
        }
        nonmutating set {
            let word = UInt32(newValue) | UInt32(form.rawValue) << Self.formShift
            unsafe base.storeBytes(of: word.littleEndian, as: UInt32.self)
        }
    }

    var storedCount: Int {
        get { Int(UInt16(littleEndian: unsafe base.loadUnaligned(fromByteOffset: 4, as: UInt16.self))) }
        nonmutating set {
            let number = UInt16(min(newValue, Self.manyElements)).littleEndian
            unsafe base.storeBytes(of: number, toByteOffset: 4, as: UInt16.self)
        }
    }

    /// The number of elements. From 65535 on, they are counted, which takes O(*n*).
    public var count: Int {
        @inline(__always) get {
            let stored = storedCount
            return stored == Self.manyElements ? countElements() : stored
        }
    }

    func countElements() -> Int {
        var (count, offset) = (0, first)
        while let here = offset {
            count += 1
            offset = next(after: here)
        }
        return count
    }

    var isEmpty: Bool { endOffset == firstOffset }

    /// The number of bytes after the last element in a listpack without marks.
    @inline(__always)
    static func endByteCount(_ form: Form) -> Int { form == .full ? 1 : 0 }

    // MARK: Iteration

    /// The end of the last element. An element that is written here becomes the last one.
    var endOffset: Int {
        @inline(__always) get { form == .marked ? marked.endOffset : byteCount &- Self.endByteCount(form) }
    }

    /// The offset of the first element, if there is one.
    var firstOffset: Int { @inline(__always) get { form == .marked ? marked.firstOffset : Self.headerByteCount } }

    var first: Int? { isEmpty ? nil : firstOffset }

    /// The offset of the last element. Takes O(*n*) in the bare form.
    var last: Int? {
        if isEmpty { return nil }
        switch form {
        case .full: return offset(before: endOffset)
        case .bare: return offset(ofIndex: -1)
        case .marked: return marked.lastOffset
        }
    }

    @inline(__always)
    func next(after offset: Int) -> Int? {
        let next = end(of: offset)
        return next == endOffset ? nil : next
    }

    /// The offset of the previous element. The listpack must have the full form.
    func previous(before offset: Int) -> Int? {
        offset == Self.headerByteCount ? nil : self.offset(before: offset)
    }

    /// The offset of the element at `index`. A negative index counts from the end: -1 is the last element.
    func offset(ofIndex index: Int) -> Int? {
        let count = count
        guard index < count, index >= -count else { return nil }
        let index = index < 0 ? count + index : index
        if form == .full, index > count / 2 {
            var offset = endOffset
            for _ in index..<count { offset = self.offset(before: offset) }
            return offset
        }
        if form == .marked { return marked.offset(ofIndex: index) }
        return offset(index, elementsAfter: Self.headerByteCount)
    }

    /// The offset of the element `count` positions after the one at `offset`, at most the end.
    @inline(__always)
    func offset(_ count: Int, elementsAfter offset: Int) -> Int {
        self.offset(count, elementsAfter: offset, upTo: endOffset)
    }

    /// - Parameter endOffset: the end of this listpack, for callers that need it often. It may be greater if the
    ///   elements are known to exist.
    @inline(__always)
    func offset(_ count: Int, elementsAfter offset: Int, upTo endOffset: Int) -> Int {
        var (here, left) = (offset, count)
        // The full form has a separate loop, since this loop determines the cost of access by index.
        if form != .full {
            while left > 0, here < endOffset {
                here = contentEnd(of: here)
                left &-= 1
            }
            return here
        }
        while left > 0, here < endOffset {
            here = end(of: here)
            left &-= 1
        }
        return here
    }

    /// The end of the element at `offset`, where the next one begins.
    @inline(__always)
    func end(of offset: Int) -> Int {
        end(of: offset, contentEnd: contentEnd(of: offset))
    }

    @inline(__always)
    func end(of offset: Int, contentEnd: Int) -> Int {
        form == .full ? contentEnd &+ Self.backLengthByteCount(contentEnd &- offset) : contentEnd
    }

    private func offset(before offset: Int) -> Int {
        precondition(form == .full, "only a listpack of the full form can be read backward")
        var (position, shift, byteCount) = (offset - 1, 0, 0)
        while true {
            let byte = byte(position)
            byteCount |= Int(byte & 0x7F) << shift
            guard byte & 0x80 != 0, shift < 28 else { break }
            shift += 7
            position -= 1
        }
        return position - byteCount
    }

    // MARK: Reading

    /// The element at `offset`. Its bytes are valid until the next change.
    subscript(offset: Int) -> StringValue {
        @inline(__always) get {
            let head = byte(offset)
            if head < 0x80 { return .integer(Int64(head)) }
            if head < 0xC0 { return .bytes(content(at: offset + 1, count: Int(head & 0x3F))) }
            return longElement(at: offset, head: head)
        }
    }

    private func longElement(at offset: Int, head: UInt8) -> StringValue {
        switch head {
        case 0xC0..<0xE0:
            let raw = Int64(head & 0x1F) << 8 | Int64(byte(offset + 1))
            return .integer(raw < 1 << 12 ? raw : raw - 1 << 13)
        case 0xE0..<0xF0:
            let count = Int(head & 0x0F) << 8 | Int(byte(offset + 1))
            return .bytes(content(at: offset + 2, count: count))
        case 0xF0: return .bytes(content(at: offset + 5, count: Int(load(UInt32.self, at: offset + 1))))
        case 0xF1: return .integer(Int64(load(Int16.self, at: offset + 1)))
        case 0xF2:
            let low = Int32(load(UInt16.self, at: offset + 1)) | Int32(byte(offset + 3)) << 16
            return .integer(Int64((low << 8) >> 8))
        case 0xF3: return .integer(Int64(load(Int32.self, at: offset + 1)))
        default:
            precondition(head == 0xF4, "no element begins at this offset of the listpack")
            return .integer(load(Int64.self, at: offset + 1))
        }
    }

    /// The first element from `offset` on that is equal to `text`. Only every `stride`-th element is compared.
    func find(_ text: Bytes, from offset: Int?, stride: Int = 1) -> Int? {
        guard var here = offset else { return nil }
        let number = parseInteger(text)
        let endOffset = endOffset
        while here < endOffset {
            if holds(text, number, at: here) { return here }
            here = self.offset(stride, elementsAfter: here, upTo: endOffset)
        }
        return nil
    }

    /// Whether the element at `offset` is equal to `text`. `number` is the integer value of `text`, if it has one.
    @inline(__always)
    private func holds(_ text: Bytes, _ number: Int64?, at offset: Int) -> Bool {
        let head = byte(offset)
        if number == nil, head < 0xE0 {
            // The head of a short text contains its length, so one comparison rules out other lengths and small
            // numbers.
            guard text.count < 64, head == 0x80 | UInt8(truncatingIfNeeded: text.count) else { return false }
            return content(at: offset + 1, count: text.count).isEqual(to: text)
        }
        switch self[offset] {
        case .integer(let element): return element == number
        case .bytes(let element): return number == nil && element.isEqual(to: text)
        }
    }

    // MARK: Raw reading

    @inline(__always)
    private func byte(_ offset: Int) -> UInt8 {
        assert(offset >= 0 && offset < byteCount)
        return unsafe base.load(fromByteOffset: offset, as: UInt8.self)
    }

    private func load<Number: FixedWidthInteger>(_: Number.Type, at offset: Int) -> Number {
        assert(offset + Number.bitWidth / 8 <= endOffset)
        return Number(littleEndian: unsafe base.loadUnaligned(fromByteOffset: offset, as: Number.self))
    }

    @inline(__always)
    private func content(at offset: Int, count: Int) -> Bytes {
        assert(offset + count <= endOffset)
        return unsafe Bytes(base: base + offset, count: count)
    }

    /// The end of the content of the element at `offset`. In the full form, the length follows there.
    ///
    /// The additions need no overflow check, because a block is far smaller than `Int.max`.
    @inline(__always)
    func contentEnd(of offset: Int) -> Int {
        let head = byte(offset)
        if head < 0x80 { return offset &+ 1 }
        if head < 0xC0 { return offset &+ 1 &+ Int(head & 0x3F) }
        if head < 0xE0 { return offset &+ 2 }
        return contentEndOfLong(offset, head: head)
    }

    private func contentEndOfLong(_ offset: Int, head: UInt8) -> Int {
        switch head {
        case 0xE0..<0xF0: return offset &+ 2 &+ (Int(head & 0x0F) << 8 | Int(byte(offset &+ 1)))
        case 0xF1...0xF3: return offset &+ Int(head & 0x0F) &+ 2
        case 0xF4: return offset &+ 9
        default:
            precondition(head == 0xF0, "no element begins at this offset of the listpack")
            return offset &+ 5 &+ Int(load(UInt32.self, at: offset &+ 1))
        }
    }
}
