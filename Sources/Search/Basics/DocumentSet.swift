// Some documents of a segment, as one bit for each.

struct DocumentSet {
    private var words: [UInt64]

    /// Creates an empty set.
    init(capacity: Int) { words = Array(repeating: 0, count: (capacity + 63) / 64) }

    init(all count: Int) {
        words = Array(repeating: .max, count: (count + 63) / 64)
        if count % 64 != 0 { words[count / 64] = (1 << UInt64(count % 64)) - 1 }
    }

    /// An empty set of the same capacity.
    var emptied: DocumentSet { DocumentSet(capacity: 64 * words.count) }
    /// The steps of an operation on the whole set.
    var work: Int { 8 + words.count / 2 }
    var isEmpty: Bool { words.allSatisfy { $0 == 0 } }
    var count: Int { words.reduce(0) { $1 == 0 ? $0 : $0 &+ $1.nonzeroBitCount } }

    @inline(__always) func contains(_ document: Int) -> Bool { words[document >> 6] &>> document & 1 != 0 }
    @inline(__always) mutating func insert(_ document: Int) { words[document >> 6] |= 1 &<< document }
    @inline(__always) mutating func remove(_ document: Int) { words[document >> 6] &= ~(1 &<< document) }

    mutating func formUnion(_ other: DocumentSet) { for index in words.indices { words[index] |= other.words[index] } }
    mutating func subtract(_ other: DocumentSet) { for index in words.indices { words[index] &= ~other.words[index] } }

    func intersection(_ other: DocumentSet) -> DocumentSet {
        var result = self
        for index in words.indices { result.words[index] &= other.words[index] }
        return result
    }

    /// False if no document from `first` to `last` is in the set. It may be true although none is.
    func mayHave(from first: Int, to last: Int) -> Bool {
        words[first >> 6..<min(words.count, last >> 6 + 1)].contains { $0 != 0 }
    }

    /// Visits the documents in ascending order.
    @inline(__always)
    func forEach(_ body: (Int) throws -> Void) rethrows {
        for index in words.indices {
            var rest = words[index]
            while rest != 0 {
                try body(index << 6 &+ rest.trailingZeroBitCount)
                rest &= rest &- 1
            }
        }
    }

    @inline(__always)
    func filter(_ keeps: (Int) throws -> Bool) rethrows -> DocumentSet {
        var result = self
        try forEach { if try !keeps($0) { result.remove($0) } }
        return result
    }

    /// Gives each document of a set its place in the ascending order.
    struct Ranks {
        private let words: [UInt64]
        private let starts: [UInt32]
        let count: Int

        init(_ set: DocumentSet) {
            var total = 0
            starts = set.words.map { word in
                defer { if word != 0 { total &+= word.nonzeroBitCount } }
                return UInt32(truncatingIfNeeded: total)
            }
            (words, count) = (set.words, total)
        }

        subscript(document: Int) -> Int {
            @inline(__always) get {
                Int(starts[document >> 6]) &+ (words[document >> 6] & (1 &<< document &- 1)).nonzeroBitCount
            }
        }
    }
}
