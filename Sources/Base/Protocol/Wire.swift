// The codec for binary messages between nodes, and for the files that contain the same values.
//
//     varint   seven bits in each byte, the lowest first; the high bit says that more follow
//     fixed    eight bytes, in the byte order of the format
//     string   its length as a varint, and its bytes
//
// A message is its fields in order. Released versions must understand each other, so golden tests pin each format.

public struct MalformedMessage: Error {
    public init() {}
}

public enum ByteOrder: Sendable { case littleEndian, bigEndian }

public struct WireWriter {
    public private(set) var bytes: [UInt8]

    public init(after prefix: [UInt8] = [], capacity: Int = 0) {
        bytes = prefix
        bytes.reserveCapacity(capacity)
    }

    public mutating func byte(_ byte: UInt8) { bytes.append(byte) }

    /// Writes bytes without their length.
    public mutating func raw(_ raw: [UInt8]) { bytes += raw }

    public mutating func fixed(_ number: UInt64, _ order: ByteOrder) {
        let ordered = order == .littleEndian ? number.littleEndian : number.bigEndian
        unsafe withUnsafeBytes(of: ordered) { unsafe bytes.append(contentsOf: $0) }
    }

    public mutating func varint(_ number: UInt64) {
        var rest = number
        while rest >= 0x80 {
            bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        bytes.append(UInt8(rest))
    }

    /// Writes a varint. The number must not be negative.
    public mutating func number(_ number: Int) { varint(UInt64(number)) }
    public mutating func flag(_ isOn: Bool) { byte(isOn ? 1 : 0) }
    public mutating func text(_ text: String) { string(Array(text.utf8)) }
    public mutating func string(_ string: [UInt8]) { string.withBytes { self.string($0) } }

    public mutating func string(_ string: Bytes) {
        number(string.count)
        bytes.append(string)
    }
}

/// Checks each length against the remaining bytes, so that no input causes a trap or a large allocation.
///
/// Memory: borrows the message, and so do the bytes that it returns.
public struct WireReader {
    private var rest: Bytes
    private lazy var words = ArgumentVector(capacity: 8)

    public init(_ bytes: Bytes) { rest = bytes }

    /// Lends `body` a reader of `message`.
    public static func reading<Result>(_ message: [UInt8], _ body: (inout WireReader) throws -> Result) throws -> Result
    {
        try message.withBytes { bytes in
            var reader = WireReader(bytes)
            return try body(&reader)
        }
    }

    public var isAtEnd: Bool { rest.isEmpty }

    public mutating func byte() throws(MalformedMessage) -> UInt8 { try raw(count: 1)[0] }

    public mutating func raw(count: Int) throws(MalformedMessage) -> Bytes {
        guard (0...rest.count).contains(count) else { throw MalformedMessage() }
        defer { rest = rest[count..<rest.count] }
        return rest[0..<count]
    }

    public mutating func fixed(_ order: ByteOrder) throws(MalformedMessage) -> UInt64 {
        let number = try raw(count: 8).word64(at: 0)
        return order == .littleEndian ? number : number.byteSwapped
    }

    public mutating func varint() throws(MalformedMessage) -> UInt64 {
        var number: UInt64 = 0
        for index in 0..<min(10, rest.count) {
            number |= UInt64(rest[index] & 0x7F) &<< UInt64(7 * index)
            guard rest[index] < 0x80 else { continue }
            rest = rest[(index + 1)..<rest.count]
            return number
        }
        throw MalformedMessage()
    }

    /// Reads a varint. The default limit leaves room for sums.
    public mutating func number(below limit: Int = 1 << 48) throws(MalformedMessage) -> Int {
        guard let number = Int(exactly: try varint()), number < limit else { throw MalformedMessage() }
        return number
    }

    /// Reads the number of elements that follow, each of which has at least one byte.
    public mutating func count() throws(MalformedMessage) -> Int {
        let count = try number()
        guard count <= rest.count else { throw MalformedMessage() }
        return count
    }

    public mutating func flag() throws(MalformedMessage) -> Bool {
        let byte = try byte()
        guard byte <= 1 else { throw MalformedMessage() }
        return byte == 1
    }

    public mutating func string() throws(MalformedMessage) -> Bytes { try raw(count: try number()) }

    /// Reads the words of a command: their count, which is at least one, and so many strings.
    public mutating func arguments() throws(MalformedMessage) -> OwnedArguments {
        let count = try count()
        guard count > 0 else { throw MalformedMessage() }
        let words = words
        words.truncate(to: 0)
        for _ in 0..<count { words.append(try string()) }
        return OwnedArguments(copying: words.slice(from: 0, count: count))
    }
}
