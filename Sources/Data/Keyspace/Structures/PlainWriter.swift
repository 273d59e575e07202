// Writes and reads the parts of a plain form. A count has seven bits in each byte, and a text follows its length.

internal import ApusProtocol

struct PlainWriter {
    private(set) var bytes: [UInt8] = []

    init(capacity: Int) { bytes.reserveCapacity(capacity) }

    mutating func write(count: Int) {
        assert(count >= 0)
        var rest = count
        while rest >= 0x80 {
            bytes.append(UInt8(truncatingIfNeeded: rest) | 0x80)
            rest >>= 7
        }
        bytes.append(UInt8(rest))
    }

    mutating func write(_ number: Int64) { bytes.append(word: number) }

    mutating func write(optional number: Int64?) {
        write(count: number == nil ? 0 : 1)
        if let number { write(number) }
    }

    mutating func write(_ text: Bytes) {
        write(count: text.count)
        bytes.append(text)
    }

    mutating func write(_ id: StreamID) {
        bytes.append(word: id.milliseconds)
        bytes.append(word: id.sequence)
    }
}

/// Trusts its bytes: this process has written them, and the tier has verified their checksum.
struct PlainReader {
    private let bytes: Bytes
    private var offset = 0

    init(_ bytes: Bytes) { self.bytes = bytes }

    var isAtEnd: Bool { offset == bytes.count }

    mutating func count() -> Int {
        var (count, shift) = (0, 0)
        while true {
            let byte = bytes[offset]
            offset += 1
            count |= Int(byte & 0x7F) << shift
            guard byte >= 0x80 else { return count }
            shift += 7
        }
    }

    mutating func number() -> Int64 { Int64(bitPattern: word()) }
    mutating func optional() -> Int64? { count() == 0 ? nil : number() }
    mutating func text() -> Bytes { take(count()) }
    mutating func id() -> StreamID { StreamID(word(), word()) }
    mutating func word() -> UInt64 { take(8).word64(at: 0) }

    private mutating func take(_ byteCount: Int) -> Bytes {
        offset += byteCount
        return bytes[offset - byteCount..<offset]
    }
}
