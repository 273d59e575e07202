// Reads ziplists, which old RDB files contain for small collections. Apus writes listpacks instead.
//
//     offset   bytes
//     0        4       total number of bytes, little-endian
//     4        4       offset of the last entry
//     8        2       number of entries; 65535: they must be counted
//     10       …       the entries
//     end − 1  1       0xFF
//
// An entry consists of the length of the previous entry (one byte; from 254 on 0xFE and four more), a header, and its
// content:
//
//     00xxxxxx               up to 63 bytes              0xC0, 0xD0, 0xE0   a number of 2, 4 or 8 bytes
//     01xxxxxx xxxxxxxx      up to 16383 bytes           0xF0, 0xFE         a number of 3 bytes, or of one
//     0x80, 4 bytes          more bytes, big-endian      0xF1 … 0xFD        a number 0 … 12
//
// - Source: the ziplist specification. Redis 7.0 and Valkey 9.1 accept the payloads in `ListsTests`.

internal import ApusKeyspace
internal import ApusProtocol

/// Reads an untrusted ziplist from its first entry on.
struct ZiplistReader {
    private let bytes: Bytes
    /// The offset of the ziplist in the decoded data, for errors.
    private let start: Int
    private var offset = ZiplistReader.headerByteCount
    private var previousByteCount = 0
    private var count = 0

    private static let headerByteCount = 10
    private static let end: UInt8 = 0xFF

    init(_ bytes: Bytes, at start: Int) throws(RDBError) {
        guard bytes.count > Self.headerByteCount, Int(bytes.word32(at: 0)) == bytes.count,
            bytes[bytes.count - 1] == Self.end
        else { throw .brokenCollection(offset: start) }
        self.bytes = bytes
        self.start = start
    }

    /// Returns the next entry; nil after the last one.
    mutating func next() throws(RDBError) -> StringValue? {
        guard offset < bytes.count - 1 else {
            guard offset == bytes.count - 1, agreesWithHeader else { throw .brokenCollection(offset: start) }
            return nil
        }
        let entryStart = offset
        try checkPreviousByteCount()
        let value = try readContent()
        previousByteCount = offset - entryStart
        count += 1
        return value
    }

    /// Whether the header has the right offset of the last entry, and the right number of entries.
    private var agreesWithHeader: Bool {
        let noted = Int(bytes.word16(at: 8))
        return Int(bytes.word32(at: 4)) == offset - previousByteCount && (noted == Int(UInt16.max) || noted == count)
    }

    private mutating func checkPreviousByteCount() throws(RDBError) {
        var said = Int(try take(1)[0])
        if said == 0xFE { said = Int(try take(4).word32(at: 0)) }
        guard said == previousByteCount else { throw .brokenCollection(offset: start) }
    }

    private mutating func readContent() throws(RDBError) -> StringValue {
        let head = try take(1)[0]
        switch head {
        case 0..<0x40: return .bytes(try take(Int(head)))
        case 0x40..<0x80: return .bytes(try take(Int(head & 0x3F) << 8 | Int(try take(1)[0])))
        case 0x80: return .bytes(try take(Int(try take(4).word32(at: 0).byteSwapped)))
        case 0xC0: return .integer(Int64(try number(Int16.self)))
        case 0xD0: return .integer(Int64(try number(Int32.self)))
        case 0xE0: return .integer(try number(Int64.self))
        case 0xF0:
            let raw = try take(3)
            let bits = UInt32(raw[0]) | UInt32(raw[1]) << 8 | UInt32(raw[2]) << 16
            return .integer(Int64(Int32(bitPattern: bits << 8) >> 8))
        case 0xF1...0xFD: return .integer(Int64(head & 0x0F) - 1)
        case 0xFE: return .integer(Int64(try number(Int8.self)))
        default: throw .brokenCollection(offset: start)
        }
    }

    private mutating func number<Number: FixedWidthInteger & BitwiseCopyable>(_: Number.Type) throws(RDBError) -> Number
    {
        let raw = try take(Number.bitWidth / 8)
        return raw.number(at: 0, as: Number.self)
    }

    /// Returns the next bytes, which must precede the end mark.
    private mutating func take(_ count: Int) throws(RDBError) -> Bytes {
        guard count <= bytes.count - 1 - offset else { throw .brokenCollection(offset: start) }
        defer { offset += count }
        return bytes[offset..<offset + count]
    }
}
