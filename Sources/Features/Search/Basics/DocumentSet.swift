// Some documents of a segment, as one bit for each.

internal import ApusKernels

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
    var byteCount: Int { 32 + 8 * words.count }
    var isEmpty: Bool { words.allSatisfy { $0 == 0 } }
    var count: Int { Kernels.chosen.onesCount(in: words) }

    @inline(__always) func contains(_ document: Int) -> Bool { words[document >> 6] &>> document & 1 != 0 }
    @inline(__always) mutating func insert(_ document: Int) { words[document >> 6] |= 1 &<< document }
    @inline(__always) mutating func remove(_ document: Int) { words[document >> 6] &= ~(1 &<< document) }

    /// Inserts the first `count` numbers.
    mutating func insert(_ documents: PackedNumbers, count: Int) {
        var words = words.mutableSpan
        for place in 0..<count {
            let document = documents[place]
            words[document >> 6] |= 1 &<< document
        }
    }

    mutating func formIntersection(_ other: DocumentSet) {
        assert(words.count == other.words.count, "both sets must belong to one segment")
        Kernels.chosen.combine(&words, .and, other.words)
    }

    mutating func formUnion(_ other: DocumentSet) { Kernels.chosen.combine(&words, .or, other.words) }
    mutating func subtract(_ other: DocumentSet) { Kernels.chosen.combine(&words, .andNot, other.words) }

    func intersection(_ other: DocumentSet) -> DocumentSet {
        var result = self
        result.formIntersection(other)
        return result
    }

    /// Visits the documents in ascending order.
    @inline(__always)
    func forEach(_ body: (Int) throws -> Void) rethrows {
        let words = words.span
        for start in stride(from: 0, to: words.count, by: 64) {
            var used = usedWords(from: start)
            while used != 0 {
                let index = start &+ used.trailingZeroBitCount
                var rest = words[index]
                repeat {
                    try body(index << 6 &+ rest.trailingZeroBitCount)
                    rest &= rest &- 1
                } while rest != 0
                used &= used &- 1
            }
        }
    }

    /// Returns a bit for each of the next 64 words that has a document. In a sparse set, a branch for each word could
    /// not be predicted, and most groups of eight words are empty.
    @inline(never)
    private func usedWords(from start: Int) -> UInt64 {
        let words = words.span.extracting(start..<min(words.count, start + 64))
        var (groups, used): (UInt64, UInt64) = (0, 0)
        if words.count < 64 {
            for index in words.indices { used |= (words[index] != 0 ? 1 : 0) &<< index }
            return used
        }
        for group in 0..<8 {
            var union: UInt64 = 0
            for index in 0..<8 { union |= words[8 * group + index] }
            groups |= (union != 0 ? 1 : 0) &<< group
        }
        while groups != 0 {
            let first = 8 &* (groups.trailingZeroBitCount & 7)
            for index in 0..<8 { used |= (words[first &+ index] != 0 ? 1 : 0) &<< (first &+ index) }
            groups &= groups &- 1
        }
        return used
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
            words = set.words
            count = total
        }

        subscript(document: Int) -> Int {
            @inline(__always) get {
                Int(starts[document >> 6]) &+ (words[document >> 6] & (1 &<< document &- 1)).nonzeroBitCount
            }
        }
    }
}
