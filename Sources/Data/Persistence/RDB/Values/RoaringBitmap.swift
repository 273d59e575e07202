// Reads a Roaring bitmap of Redis 8.12 as the string with the same bits.
//
//     value        the length of the string in bytes; a string with a count (8 bytes) and that many buckets
//     bucket       bits 32 to 63 of its offsets (4); a cookie (4); the count of containers (4), or a bit for each that
//                  has runs; for each, bits 16 to 31 (2) and its cardinality − 1 (2); [their positions (4)]; containers
//     container    up to 4,096 offsets (2), or 8,192 bytes of bits, or a count (2) and runs of start (2), length − 1 (2)
//
// - Source: the specification of the Roaring format, with its extension for 64 bits.

internal import ApusProtocol

struct RoaringBitmap {
    private(set) var string: [UInt8]
    /// The offset after the last bit that was set. Bits must ascend, so the work is linear in the sizes.
    private var end = 0

    private static let (plainCookie, runCookie): (UInt32, UInt32) = (12346, 12347)
    private static let greatestArray = 4096

    init(from decoder: inout RDBDecoder) throws(RDBError) {
        let (start, byteCount) = (decoder.offset, try decoder.readLength())
        guard byteCount <= decoder.longestString else {
            throw .invalidValue(
                "the bitmap has \(byteCount) bytes, and proto-max-bulk-len limits a string to \(decoder.longestString)",
                offset: start
            )
        }
        let content = try decoder.readString()
        string = Array(repeating: 0, count: Int(byteCount))
        do {
            try content.withBytes { (bytes) throws(RDBError) in
                var reader = RDBDecoder(bytes, version: .redis812)
                for _ in 0..<(try reader.readFixed(UInt64.self)) { try readBucket(&reader) }
                try require(reader.isAtEnd)
            }
        } catch {
            throw .invalidValue("the Roaring bitmap is invalid", offset: start)
        }
    }

    private mutating func readBucket(_ reader: inout RDBDecoder) throws(RDBError) {
        let (high, cookie) = (Int(try reader.readFixed(UInt32.self)), try reader.readFixed(UInt32.self))
        let hasRuns = cookie & 0xFFFF == Self.runCookie
        try require((hasRuns || cookie == Self.plainCookie) && high < 1 << 30)
        let count = hasRuns ? Int(cookie >> 16) + 1 : Int(try reader.readFixed(UInt32.self))
        let runFlags = try reader.read(byteCount: hasRuns ? (count + 7) / 8 : 0)
        let heads = try reader.read(byteCount: 4 * count)
        if !hasRuns || count >= 4 { _ = try reader.read(byteCount: 4 * count) }
        for index in 0..<count {
            let base = high << 32 | Int(heads.word16(at: 4 * index)) << 16
            let cardinality = Int(heads.word16(at: 4 * index + 2)) + 1
            if hasRuns, runFlags[index / 8] >> (index % 8) & 1 == 1 {
                for _ in 0..<(try reader.readFixed(UInt16.self)) {
                    let first = base + Int(try reader.readFixed(UInt16.self))
                    try set(from: first, count: Int(try reader.readFixed(UInt16.self)) + 1)
                }
            } else if cardinality <= Self.greatestArray {
                for _ in 0..<cardinality { try set(from: base + Int(try reader.readFixed(UInt16.self)), count: 1) }
            } else {
                for offset in stride(from: base, to: base + 1 << 16, by: 64) {
                    try set(try reader.readFixed(UInt64.self), from: offset)
                }
            }
        }
    }

    private mutating func set(_ word: UInt64, from offset: Int) throws(RDBError) {
        var rest = word
        while rest != 0 {
            try set(from: offset + rest.trailingZeroBitCount, count: 1)
            rest &= rest - 1
        }
    }

    private mutating func set(from first: Int, count: Int) throws(RDBError) {
        let last = first + count - 1
        try require(first >= end && last / 8 < string.count)
        for index in first / 8...last / 8 {
            // The first bit of a string is the highest one of its byte.
            let (before, after) = (max(0, first - 8 * index), max(0, 8 * index + 7 - last))
            string[index] |= (UInt8.max >> before) & (UInt8.max << after)
        }
        end = last + 1
    }

    private func require(_ isValid: Bool) throws(RDBError) { if !isValid { throw .brokenCollection(offset: 0) } }
}
