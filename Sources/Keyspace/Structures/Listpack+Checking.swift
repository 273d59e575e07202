// Validates listpacks: untrusted bytes from files and clients, and listpacks in memory for tests.

public import ApusProtocol

extension Listpack {
    /// Whether `bytes` are a valid listpack in the full form: all elements are in bounds, the lengths after them match,
    /// and the number of elements is right.
    public static func isValid(_ bytes: Bytes) -> Bool {
        guard bytes.count > headerByteCount, bytes.count <= greatestByteCount,
            Int(bytes.word32(at: 0)) == bytes.count, bytes[bytes.count - 1] == end
        else { return false }
        return hasElements(bytes, headerByteCount..<bytes.count - 1, .full)
    }

    /// Visits the elements of `bytes`, which must be valid.
    public static func forEachElement<Failure: Error>(
        of bytes: Bytes,
        _ body: (StringValue) throws(Failure) -> Void
    ) throws(Failure) {
        let pack = Listpack(reading: bytes)
        var offset = pack.first
        while let here = offset {
            try body(pack[here])
            offset = pack.next(after: here)
        }
    }

    /// Whether a listpack in memory is valid in its form.
    var isIntact: Bool {
        if form == .full { return Self.isValid(block) }
        return byteCount <= Self.greatestByteCount && Self.hasElements(block, firstOffset..<endOffset, form)
            && (form == .bare || marked.hasRightMarks)
    }

    private static func hasElements(_ bytes: Bytes, _ range: Range<Int>, _ form: Form) -> Bool {
        var (offset, count, end) = (range.lowerBound, 0, range.upperBound)
        while offset < end {
            // Most elements are small numbers or short strings, whose length has one byte.
            if form == .full, case let head = bytes[offset], head < 0xC0 {
                let byteCount = head < 0x80 ? 1 : head &- 0x7F
                offset &+= Int(byteCount) &+ 1
                guard offset <= end, bytes[offset &- 1] == byteCount else { return false }
                count &+= 1
                continue
            }
            guard let contentByteCount = contentByteCount(at: offset, of: bytes) else { return false }
            let contentEnd = offset + contentByteCount
            offset = form == .full ? contentEnd + backLengthByteCount(contentByteCount) : contentEnd
            guard offset <= end, form != .full || hasBackLength(contentByteCount, at: contentEnd, of: bytes) else {
                return false
            }
            count += 1
        }
        let stored = Int(bytes[4]) | Int(bytes[5]) << 8
        return offset == end && (stored == manyElements || stored == count)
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

    @inline(__always)
    private static func hasBackLength(_ byteCount: Int, at offset: Int, of bytes: Bytes) -> Bool {
        guard byteCount > 127 else { return bytes[offset] == byteCount }
        var rest = byteCount
        let width = backLengthByteCount(byteCount)
        for position in stride(from: width - 1, through: 0, by: -1) {
            guard bytes[offset + position] == UInt8(rest & 0x7F) | (position == 0 ? 0 : 0x80) else { return false }
            rest >>= 7
        }
        return true
    }
}
