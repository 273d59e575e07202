// Checks a listpack from a file or a client and copies it into the bare form, both in one pass.

internal import ApusProtocol

/// Reads untrusted elements in the full form, and writes each valid one to a new block.
///
/// Memory: the caller owns the block, which is as large as the source. Invariant:
/// `position ≤ offset ≤ endOffset`, and the source has the end mark at `endOffset`.
@safe
struct ListpackLoader {
    private let source: Bytes
    private let target: UnsafeMutableRawPointer
    private var offset = Listpack.headerByteCount
    /// The offset of the next element in the copy.
    private(set) var position = Listpack.headerByteCount
    fileprivate private(set) var count = 0

    @unsafe
    init(_ source: Bytes, into target: UnsafeMutableRawPointer) {
        self.source = source
        unsafe self.target = target
    }

    private var endOffset: Int { source.count &- 1 }
    var isAtEnd: Bool { offset == endOffset }

    /// Copies and returns the next element. Returns nil at the end, and stays before an invalid element.
    @inline(always)
    mutating func next() -> StringValue? {
        let (start, head) = (offset, source[offset])
        // Most elements are small numbers or short strings, whose length has one byte.
        if head < 0x80 {
            guard source[start &+ 1] == 1 else { return nil }
            unsafe target.storeBytes(of: head, toByteOffset: position, as: UInt8.self)
            advance(by: 1, and: 1)
            return .integer(Int64(head))
        }
        if head < 0xA0, start &+ 32 < endOffset {
            let byteCount = Int(head) &- 0x7F
            guard source[start &+ byteCount] == byteCount else { return nil }
            // A copy of a fixed size needs no branches. The next elements overwrite its surplus.
            unsafe (target + position).copyMemory(from: source.base + start, byteCount: 32)
            advance(by: byteCount, and: 1)
            return .bytes(unsafe Bytes(base: source.base + start + 1, count: byteCount &- 1))
        }
        // Streams have many numbers of 13 bits. The general way takes almost half more instructions to load these.
        if head & 0xE0 == 0xC0, start &+ 2 < endOffset {
            guard source[start &+ 2] == 2 else { return nil }
            let word = source.word16(at: start)
            unsafe target.storeBytes(of: word.littleEndian, toByteOffset: position, as: UInt16.self)
            advance(by: 2, and: 1)
            return .integer(Int64(Int16(truncatingIfNeeded: word.byteSwapped &<< 3) >> 3))
        }
        guard let size = Listpack.checkedSize(at: start, of: source, .full, end: endOffset) else { return nil }
        unsafe source[start..<start &+ size.content].copy(to: target + position)
        advance(by: size.content, and: size.backLength)
        return unsafe Listpack(base: UnsafeMutableRawPointer(mutating: source.base), form: .full)[start]
    }

    @inline(always)
    private mutating func advance(by byteCount: Int, and backLengthByteCount: Int) {
        (position, offset, count) = (position &+ byteCount, offset &+ byteCount &+ backLengthByteCount, count &+ 1)
    }
}

extension Listpack {
    /// Creates a bare copy of untrusted `bytes`; nil if they are no valid listpack, or if `read` returns false.
    ///
    /// - Parameter read: must read all elements.
    @inline(always)
    init?(loading bytes: Bytes, memory: Memory, read: (inout ListpackLoader) -> Bool) {
        guard Self.hasFrame(bytes) else { return nil }
        let block = unsafe memory.allocate(bytes.count)
        var loader = unsafe ListpackLoader(bytes, into: block)
        guard read(&loader), loader.isAtEnd, Self.hasCount(loader.count, bytes) else {
            unsafe memory.free(block, byteCount: bytes.count)
            return nil
        }
        let fitted = unsafe memory.resize(block, from: bytes.count, to: loader.position)
        unsafe self.init(.bare, in: fitted, byteCount: loader.position, count: loader.count)
    }

    /// Creates a bare copy of untrusted `bytes`; nil if they are no valid listpack.
    ///
    /// Another program may have stored an integer as text. The copy contains it as a number, as `find` expects.
    init?(loading bytes: Bytes, memory: Memory) {
        var hasIntegerAsText = false
        self.init(loading: bytes, memory: memory) { loader in
            while let element = loader.next() {
                if case .bytes(let text) = element, parseInteger(text) != nil { hasIntegerAsText = true }
            }
            return true
        }
        guard hasIntegerAsText else { return }
        free(to: memory)
        var converted = Listpack(.bare, memory: memory)
        Self.forEachElement(of: bytes) { $0.withBytes { converted.append(ListpackElement($0), memory: memory) } }
        self = converted
    }
}
