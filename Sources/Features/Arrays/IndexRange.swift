// The indexes of an array, and ranges of them, as commands name them.

internal import ApusCommands
internal import ApusProtocol

/// The indexes from `first` to `last`, which may be the lower one.
struct IndexRange {
    let first: UInt64
    let last: UInt64

    /// The length of an array must fit into 64 bits.
    static let greatestIndex = UInt64.max - 1
    static let all = IndexRange(0, greatestIndex)

    init(_ first: UInt64, _ last: UInt64) { (self.first, self.last) = (first, last) }

    var isDescending: Bool { first > last }
    var lower: UInt64 { min(first, last) }
    var upper: UInt64 { max(first, last) }
    /// The number of indexes, or `Int.max` if there are more.
    var count: Int { Int(clamping: upper - lower + 1) }

    /// Returns a bit for each of 64 children that overlaps the range. Each covers 2^`shift` indexes.
    @inline(__always)
    func children(from base: UInt64, shift: Int) -> UInt64 {
        guard upper >= base else { return 0 }
        let (lowest, highest) = ((max(lower, base) - base) &>> shift, min(63, (upper - base) &>> shift))
        return lowest > highest ? 0 : (.max &<< lowest) & (.max &>> (63 - highest))
    }
}

extension Call {
    /// Returns an argument as an index of an array.
    func index(_ argument: Int, atMost limit: UInt64 = IndexRange.greatestIndex) throws(CommandError) -> UInt64 {
        let text = arguments[argument]
        guard let index = parseUnsigned(text) ?? parseLeniently(text), index <= limit else {
            throw .text("ERR invalid array index")
        }
        return index
    }

    /// Returns two consecutive arguments as a range.
    func range(_ argument: Int) throws(CommandError) -> IndexRange {
        IndexRange(try index(argument), try index(argument + 1))
    }

    /// Redis reads an index with C's `strtoull`. So its replicas must accept leading blanks, signs and zeros, and a
    /// negative number that is no canonical integer counts down from 2⁶⁴.
    private func parseLeniently(_ text: Bytes) -> UInt64? {
        guard text.count < 100, parseInteger(text) == nil else { return nil }
        let word = text.array.drop { $0 == UInt8(ascii: " ") || (9...13).contains($0) }
        let isNegative = word.first == UInt8(ascii: "-")
        let digits = isNegative || word.first == UInt8(ascii: "+") ? word.dropFirst() : word
        guard digits.allSatisfy({ $0 &- UInt8(ascii: "0") < 10 }) else { return nil }
        return UInt64(String(decoding: digits, as: UTF8.self)).map { isNegative ? 0 &- $0 : $0 }
    }
}

extension ReplyBuffer {
    /// Writes an index or a length. A number above the range of RESP's integers is a big number.
    func unsigned(_ number: UInt64) {
        if let small = Int64(exactly: number) { integer(small) } else { bigNumber(String(number)) }
    }
}
