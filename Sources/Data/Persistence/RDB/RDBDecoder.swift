// Decodes the elements of the RDB format from untrusted bytes.
//
// The decoder checks the length of a string against the remaining input before it allocates memory for the string.

public import ApusProtocol

/// Reads `bytes` element by element. It must not be used after an error.
///
/// Memory: the caller owns the bytes, which must outlive the decoder.
public struct RDBDecoder {
    private let bytes: Bytes
    let version: RDBVersion
    /// The offset of the next element.
    public private(set) var offset: Int
    /// The version of the fields of the module's value that is being read.
    public internal(set) var moduleEncoding = 0
    /// Whether the bytes are in an `RDBBlock`, and nobody reads them after this decoder.
    var mayDiscardBytes = false
    /// The limit for a bitmap, which can be far larger than its bytes.
    var longestString = RDBReadingRules.usualLongestString

    /// The maximum ratio of decompressed to compressed bytes: three compressed bytes give at most 264.
    private static let greatestExpansion = 88

    /// - Parameters:
    ///   - version: the version of the format, on which the meaning of some types depends.
    ///   - offset: where the first element begins.
    public init(_ bytes: Bytes, version: RDBVersion, from offset: Int = 0) {
        (self.bytes, self.version, self.offset) = (bytes, version, offset)
    }

    public var isAtEnd: Bool { offset == bytes.count }

    public mutating func readByte() throws(RDBError) -> UInt8 { try read(byteCount: 1)[0] }

    /// Returns the next bytes as they are, without copying them.
    @inline(__always)
    public mutating func read(byteCount: Int) throws(RDBError) -> Bytes {
        precondition(byteCount >= 0, "the number of bytes is negative")
        guard byteCount <= bytes.count - offset else {
            throw .truncated(offset: bytes.count, missing: byteCount - (bytes.count - offset))
        }
        defer { offset += byteCount }
        return bytes[offset..<offset + byteCount]
    }

    /// Reads a count or another non-negative number. Does not check whether that many elements follow.
    public mutating func readLength() throws(RDBError) -> UInt64 {
        let start = offset
        switch try readLengthOrForm() {
        case .length(let length): return length
        case .special: throw .stringInPlaceOfLength(offset: start)
        }
    }

    /// Reads a little-endian number of fixed width: a time, a version or a checksum.
    public mutating func readFixed<Number: FixedWidthInteger & BitwiseCopyable>(_: Number.Type) throws(RDBError)
        -> Number
    {
        let raw = try read(byteCount: Number.bitWidth / 8)
        return raw.number(at: 0, as: Number.self)
    }

    /// Reads a complete string of less than 64 bytes that is stored as it is. Leaves any other element unread.
    @inline(__always)
    mutating func readShortString() -> Bytes? {
        guard offset < bytes.count, bytes[offset] & LengthForm.mask == LengthForm.six else { return nil }
        let (start, end) = (offset + 1, offset + 1 + Int(bytes[offset]))
        guard end <= bytes.count else { return nil }
        offset = end
        return bytes[start..<end]
    }

    /// Reads a string in any encoding.
    public mutating func readString() throws(RDBError) -> RDBString {
        if let string = readShortString() { return .lent(string) }
        let start = offset
        switch try readLengthOrForm() {
        case .length(let length): return .lent(try read(byteCount: byteCount(length, at: start)))
        case .special(let byte):
            guard let form = StringForm(rawValue: byte) else { throw .unknownStringForm(byte, offset: start) }
            switch form {
            case .int8: return .owned(text(of: try readFixed(Int8.self)))
            case .int16: return .owned(text(of: try readFixed(Int16.self)))
            case .int32: return .owned(text(of: try readFixed(Int32.self)))
            case .compressed:
                let (block, plainCount) = try readCompressedBlock(from: start)
                do {
                    return .owned(try decompressLZF(block, byteCount: plainCount))
                } catch {
                    throw .brokenCompression(error, offset: start)
                }
            }
        }
    }

    /// Reads a string in any encoding, and calls `body` with its bytes. Unlike `readString`, this allocates no array
    /// for a short compressed string.
    public mutating func withString<Result: ~Copyable>(_ body: (Bytes) -> Result) throws(RDBError) -> Result {
        let start = offset
        guard offset < bytes.count, bytes[offset] == LengthForm.special | StringForm.compressed.rawValue else {
            return try readString().withBytes(body)
        }
        offset += 1
        let (block, plainCount) = try readCompressedBlock(from: start)
        do {
            return try withDecompressedLZF(block, byteCount: plainCount, body)
        } catch {
            throw .brokenCompression(error, offset: start)
        }
    }

    /// Reads a string in any encoding, but does not decompress it yet.
    mutating func readLongString() throws(RDBError) -> RDBLongString {
        let start = offset
        guard offset < bytes.count, bytes[offset] == LengthForm.special | StringForm.compressed.rawValue else {
            let string = try readString()
            return RDBLongString(count: string.count, content: .plain(string), mayDiscardBytes: mayDiscardBytes)
        }
        offset += 1
        let (block, count) = try readCompressedBlock(from: start)
        return RDBLongString(count: count, content: .compressed(block, offset: start), mayDiscardBytes: mayDiscardBytes)
    }

    /// Reads the header of a string and returns the size of its encoded content. The content need not have arrived yet.
    mutating func readStringByteCount(inflated: inout UInt64) throws(RDBError) -> UInt64 {
        let start = offset
        switch try readLengthOrForm() {
        case .length(let length): return length
        case .special(let byte):
            switch StringForm(rawValue: byte) {
            case .int8: return 1
            case .int16: return 2
            case .int32: return 4
            case .compressed:
                let blockLength = try readLength()
                inflated &+= min(try readLength(), 1 << 40)
                return blockLength
            case nil: throw .unknownStringForm(byte, offset: start)
            }
        }
    }

    private enum LengthOrForm {
        case length(UInt64)
        case special(UInt8)
    }

    private mutating func readLengthOrForm() throws(RDBError) -> LengthOrForm {
        let start = offset
        let first = try readByte()
        let low = first & ~LengthForm.mask
        switch first & LengthForm.mask {
        case LengthForm.six: return .length(UInt64(low))
        case LengthForm.fourteen: return .length(UInt64(low) << 8 | UInt64(try readByte()))
        case LengthForm.special: return .special(low)
        default:
            switch first {
            case LengthForm.thirtyTwo: return .length(UInt64(try readFixed(UInt32.self).byteSwapped))
            case LengthForm.sixtyFour: return .length(try readFixed(UInt64.self).byteSwapped)
            default: throw .unknownLengthForm(first, offset: start)
            }
        }
    }

    /// Reads a compressed string after its first byte. Returns the compressed bytes and the declared decompressed size,
    /// which is checked against `greatestExpansion`.
    private mutating func readCompressedBlock(from start: Int) throws(RDBError) -> (block: Bytes, plainCount: Int) {
        let blockLength = try readLength()
        let blockCount = try byteCount(blockLength, at: start)
        let plainStart = offset
        let plainLength = try readLength()
        let block = try read(byteCount: blockCount)
        // The compressed block is complete, so its size limits the length of the result.
        guard plainLength <= UInt64(blockCount * RDBDecoder.greatestExpansion) else {
            throw .lengthTooLarge(plainLength, offset: plainStart)
        }
        return (block, Int(plainLength))
    }

    /// Converts `length` to `Int`. Throws if fewer than `length` bytes remain.
    private func byteCount(_ length: UInt64, at start: Int) throws(RDBError) -> Int {
        guard let count = Int(exactly: length) else { throw .lengthTooLarge(length, offset: start) }
        guard count <= bytes.count - offset else {
            throw .truncated(offset: bytes.count, missing: count - (bytes.count - offset))
        }
        return count
    }

    private func text(of number: some FixedWidthInteger) -> [UInt8] { withIntegerText(Int64(number)) { $0.array } }
}

/// A string that was read. It is copied only if its encoding makes this necessary.
public enum RDBString {
    /// A part of the bytes that the decoder reads.
    case lent(Bytes)
    case owned([UInt8])

    public var count: Int {
        switch self {
        case .lent(let bytes): bytes.count
        case .owned(let array): array.count
        }
    }

    /// A copy that the caller owns.
    public var array: [UInt8] {
        switch self {
        case .lent(let bytes): bytes.array
        case .owned(let array): array
        }
    }

    /// Lends the string's bytes to `body`.
    public func withBytes<Result: ~Copyable, Failure: Error>(
        _ body: (Bytes) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        switch self {
        case .lent(let bytes): try body(bytes)
        case .owned(let array): try array.withBytes(body)
        }
    }
}
