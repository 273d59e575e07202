// Encodes and decodes sorted sets in RDB format: as a listpack, or as members with binary scores. Older encodings are
// only decoded.

internal import ApusKeyspace
internal import ApusProtocol

/// The special length bytes of a score that is stored as text. No text follows them. `firstSpecial` means NaN.
enum ScoreText {
    static let firstSpecial: UInt8 = 253
    static let infinity: UInt8 = 254
    static let negativeInfinity: UInt8 = 255
}

extension RDBEncoder {
    /// Writes the type and the members of `set`.
    mutating func write(sortedSet set: SortedSetValue) {
        if let listpack = set.listpack {
            write(type: .sortedSetAsListpack)
            return write(listpack: listpack)
        }
        begin(sortedSetOf: set.count)
        // The highest score comes first. A reader that inserts members in this order always inserts at the front.
        set.forEach(in: 0..<set.count, reversed: true) { write(member: $0, score: $1) }
    }

    mutating func begin(sortedSetOf count: Int) {
        write(type: .sortedSet)
        write(length: UInt64(count))
    }

    mutating func write(member: StringValue, score: Double) {
        write(string: member)
        write(fixed: score.bitPattern)
    }
}

extension RDBDecoder {
    /// Adds the members of a value of `type` to `set`.
    mutating func readSortedSet(of type: RDBType, into set: SortedSetValue) throws(RDBError) {
        let start = offset
        switch type {
        case .sortedSetAsListpack:
            guard try withString({ set.load(listpack: $0) }) else { throw .brokenCollection(offset: start) }
        case .sortedSetAsZiplist:
            try readString().withBytes { (bytes) throws(RDBError) in try load(ziplist: bytes, at: start, into: set) }
        default:
            let count = try readLength()
            for index in 0..<count {
                let member = try readString()
                let score = type == .sortedSet ? Double(bitPattern: try readFixed(UInt64.self)) : try readScoreText()
                if index == 0 { set.prepare(for: Int(clamping: count), ofBytes: member.count) }
                guard member.withBytes({ set.load($0, score: score) }) else { throw .brokenCollection(offset: start) }
            }
        }
        guard set.count > 0 else { throw .emptyCollection(offset: start) }
    }

    /// Reads a score of the oldest encoding: a length and a text. Three special lengths mean NaN and the infinities.
    private mutating func readScoreText() throws(RDBError) -> Double {
        let start = offset
        switch try readByte() {
        case ScoreText.firstSpecial: return .nan
        case ScoreText.infinity: return .infinity
        case ScoreText.negativeInfinity: return -.infinity
        case let count:
            guard let score = parseDouble(try read(byteCount: Int(count))) else {
                throw .brokenCollection(offset: start)
            }
            return score
        }
    }

    private func load(ziplist bytes: Bytes, at start: Int, into set: SortedSetValue) throws(RDBError) {
        var reader = try ZiplistReader(bytes, at: start)
        while let member = try reader.next() {
            guard let score = try reader.next()?.withBytes({ parseDouble($0) }),
                member.withBytes({ set.load($0, score: score) })
            else { throw .brokenCollection(offset: start) }
        }
    }
}
