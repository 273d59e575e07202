// Validates listpacks: untrusted bytes from files and clients, and listpacks in memory for tests.

public import ApusProtocol

extension Listpack {
    /// Whether `bytes` are a valid listpack in the full form: all elements are in bounds, the lengths after them match,
    /// and the number of elements is right.
    public static func isValid(_ bytes: Bytes) -> Bool {
        hasFrame(bytes) && hasElements(bytes, headerByteCount..<bytes.count - 1, .full)
    }

    /// Whether `bytes` have the size that their header names, and end with the end mark.
    static func hasFrame(_ bytes: Bytes) -> Bool {
        bytes.count > headerByteCount && bytes.count <= greatestByteCount && Int(bytes.word32(at: 0)) == bytes.count
            && bytes[bytes.count - 1] == end
    }

    /// Whether the header of `bytes` fits this number of elements.
    static func hasCount(_ count: Int, _ bytes: Bytes) -> Bool {
        let stored = Int(bytes.word16(at: 4))
        return stored == manyElements || stored == count
    }

    /// Visits the elements of `bytes`, which must be valid.
    public static func forEachElement<Failure: Error>(
        of bytes: Bytes,
        _ body: (StringValue) throws(Failure) -> Void
    ) throws(Failure) {
        let pack = Listpack(reading: bytes)
        var offset = headerByteCount
        while let size = checkedSize(at: offset, of: bytes, .full, end: pack.endOffset) {
            try body(pack[offset])
            offset += size.content + size.backLength
        }
    }

    /// Whether a listpack in memory is valid in its form.
    var isIntact: Bool {
        if form == .full { return Self.isValid(block) }
        return byteCount <= Self.greatestByteCount && Self.hasElements(block, firstOffset..<endOffset, form)
            && (form == .bare || marked.hasRightMarks)
    }

    /// Whether two elements are equal, among the first one and each `stride`-th after it. Takes O(*n*).
    func hasDuplicates(stride: Int, hasher: KeyHasher) -> Bool {
        ListpackIndex(self, stride: stride, hasher: hasher) == nil
    }

    private static func hasElements(_ bytes: Bytes, _ range: Range<Int>, _ form: Form) -> Bool {
        var (offset, count, end) = (range.lowerBound, 0, range.upperBound)
        while offset < end {
            guard let size = checkedSize(at: offset, of: bytes, form, end: end) else { return false }
            offset += size.content + size.backLength
            count += 1
        }
        return hasCount(count, bytes)
    }

    /// The size of the head and the content at `offset`, and that of the length after them. Nil unless the element is
    /// valid, and ends by `end`.
    static func checkedSize(at offset: Int, of bytes: Bytes, _ form: Form, end: Int) -> (content: Int, backLength: Int)?
    {
        guard let byteCount = contentByteCount(at: offset, of: bytes), offset + byteCount <= end else { return nil }
        guard form == .full else { return (byteCount, 0) }
        let start = offset + byteCount
        guard byteCount > 127 else { return bytes[start] == byteCount ? (byteCount, 1) : nil }
        // Where servers differ, the wider length begins with a zero.
        let width = bytes[start] == 0 ? backLengthByteCount(byteCount) : shortestBackLengthByteCount(byteCount)
        return start + width <= end && isBackLength(byteCount, bytes[start..<start + width]) ? (byteCount, width) : nil
    }

    /// The size of the head and the content at `offset`. Nil if the head is invalid or incomplete.
    @inline(__always)
    private static func contentByteCount(at offset: Int, of bytes: Bytes) -> Int? {
        let head = bytes[offset]
        switch head {
        case 0..<0x80: return 1
        case 0x80..<0xC0: return 1 + Int(head & 0x3F)
        case 0xC0..<0xE0: return 2
        case 0xE0..<0xF0:
            guard offset + 1 < bytes.count else { return nil }
            return 2 + (Int(head & 0x0F) << 8 | Int(bytes[offset + 1]))
        case 0xF0:
            guard offset + 4 < bytes.count else { return nil }
            return 5 + Int(bytes.word32(at: offset + 1))
        case 0xF1: return 3
        case 0xF2: return 4
        case 0xF3: return 5
        case 0xF4: return 9
        default: return nil
        }
    }

    private static func isBackLength(_ byteCount: Int, _ bytes: Bytes) -> Bool {
        var rest = byteCount
        for position in (0..<bytes.count).reversed() {
            guard bytes[position] == UInt8(rest & 0x7F) | (position == 0 ? 0 : 0x80) else { return false }
            rest >>= 7
        }
        return true
    }
}
