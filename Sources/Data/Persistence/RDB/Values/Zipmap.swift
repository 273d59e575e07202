// Reads zipmaps, which files of Redis 2.4 and earlier contain for small hashes. They are never written.
//
//     1       number of pairs; 254: they must be counted
//     …       the pairs: field, value, field, value, …
//     1       0xFF
//
// A field consists of its length (one byte; from 254 on 0xFE and four more) and its bytes. A value has one more byte
// after its length: the number of unused bytes that follow the value.
//
// - Source: the zipmap specification. Redis 7.0 and Valkey 9.1 accept the payloads in `HashesTests`.

internal import ApusKeyspace
internal import ApusProtocol

/// Reads an untrusted zipmap from its first field on. Fields and values follow in turn.
struct ZipmapReader {
    private let bytes: Bytes
    /// The offset of the zipmap in the decoded data, for errors.
    private let start: Int
    private var offset = 1
    private var isAtValue = false

    private static let end: UInt8 = 0xFF
    private static let longLength: UInt8 = 0xFE

    init(_ bytes: Bytes, at start: Int) throws(RDBError) {
        guard bytes.count >= 2, bytes[bytes.count - 1] == Self.end else { throw .brokenCollection(offset: start) }
        self.bytes = bytes
        self.start = start
    }

    /// Returns the next field or value; nil after the last one.
    mutating func next() throws(RDBError) -> StringValue? {
        guard offset < bytes.count - 1 else { return nil }
        var count = Int(try take(1)[0])
        guard count < Int(Self.end) else { throw .brokenCollection(offset: start) }
        if count == Int(Self.longLength) { count = Int(try take(4).word32(at: 0)) }
        let unusedCount = isAtValue ? Int(try take(1)[0]) : 0
        let content = try take(count)
        _ = try take(unusedCount)
        isAtValue.toggle()
        return .bytes(content)
    }

    /// Returns the next bytes, which must precede the end mark.
    private mutating func take(_ count: Int) throws(RDBError) -> Bytes {
        guard count <= bytes.count - 1 - offset else { throw .brokenCollection(offset: start) }
        defer { offset += count }
        return bytes[offset..<offset + count]
    }
}
