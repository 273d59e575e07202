// The keys of documents in one block of memory: each after its length, which has 4 bytes.

internal import ApusProtocol

struct KeyList {
    private static let headByteCount = 4

    private(set) var bytes: [UInt8] = []
    private(set) var count = 0

    init() {}

    /// Reads the `bytes` of another node.
    init(packed: [UInt8]) throws {
        bytes = packed
        var offset = 0
        while offset + Self.headByteCount <= packed.count {
            offset = range(at: offset).upperBound
            count += 1
        }
        guard offset == packed.count else { throw SearchError.malformedIndex }
    }

    static func byteCount(of key: Bytes) -> Int { headByteCount + key.count }

    mutating func append(_ key: Bytes) {
        for shift in stride(from: 0, to: 32, by: 8) { bytes.append(UInt8(truncatingIfNeeded: key.count >> shift)) }
        bytes.append(key)
        count += 1
    }

    /// Appends the first keys of another list.
    mutating func append(first limit: Int, of other: KeyList) {
        var end = 0
        for _ in 0..<min(limit, other.count) { end = other.range(at: end).upperBound }
        bytes += other.bytes[..<end]
        count += min(limit, other.count)
    }

    /// Returns at most `limit` keys, and the offset of the next one.
    func keys(from start: Int, limit: Int) -> (keys: [[UInt8]], end: Int) {
        var (keys, offset) = ([[UInt8]](), start)
        while keys.count < limit, offset < bytes.count {
            let range = range(at: offset)
            keys.append(Array(bytes[range]))
            offset = range.upperBound
        }
        return (keys, offset)
    }

    /// Frees the unused room.
    mutating func fit() { bytes.fit() }

    private func range(at offset: Int) -> Range<Int> {
        let start = offset + Self.headByteCount
        return start..<start + Int(bytes.withBytes { $0.word32(at: offset) })
    }
}
