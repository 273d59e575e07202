// Finds the longest common subsequence of two strings by dynamic programming.

/// A longest common subsequence of two strings, as a list of runs that occur in both.
///
/// - Complexity: O(*n* × *m* / 64) time and words of memory.
/// - Source: Wagner and Fischer 1974. If several subsequences are equally long, the result is the one that Redis finds:
///   on a tie, backtracking skips a byte of the second string, not of the first.
struct LongestCommonSubsequence {
    /// A run of `count` bytes that begins at `first` in the first string and at `second` in the second.
    struct Match {
        fileprivate(set) var first: Int
        fileprivate(set) var second: Int
        fileprivate(set) var count: Int
    }

    /// The runs in reverse order.
    let matches: [Match]

    /// The length of the subsequence in bytes.
    var count: Int { matches.reduce(0) { $0 + $1.count } }

    init(of first: [UInt8], _ second: [UInt8]) {
        let table = Table(first, second, keepsRows: true)
        var matches: [Match] = []
        var (row, column) = (first.count, second.count)
        var isInMatch = false
        while row > 0, column > 0 {
            if first[row - 1] == second[column - 1] {
                (row, column) = (row - 1, column - 1)
                if !isInMatch { matches.append(Match(first: row, second: column, count: 0)) }
                isInMatch = true
                matches[matches.count - 1].first = row
                matches[matches.count - 1].second = column
                matches[matches.count - 1].count += 1
            } else {
                isInMatch = false
                if table.rises(inRow: row, atColumn: column) { row -= 1 } else { column -= 1 }
            }
        }
        self.matches = matches
    }

    /// Returns the length of the subsequence. This needs only one row of the table.
    static func length(of first: [UInt8], _ second: [UInt8]) -> Int {
        Table(first, second, keepsRows: false).words.reduce(0) { $0 + (~$1).nonzeroBitCount }
    }

    /// Returns the bytes of the subsequence. `first` is the first of the two strings.
    func bytes(from first: [UInt8]) -> [UInt8] {
        matches.reversed().flatMap { first[$0.first..<($0.first + $0.count)] }
    }
}

/// The lengths for all pairs of prefixes. A row belongs to a prefix of the first string, a column to one of the second.
///
/// Along a row, the length rises by at most one, so a cell needs one bit: 0 if it rises. One addition then computes 64
/// cells.
///
/// - Source: Crochemore and others, “A fast and practical bit-vector algorithm for the longest common subsequence
///   problem” (2001).
private struct Table {
    /// All rows, or only the last.
    private(set) var words: [UInt64]
    private let width: Int

    init(_ first: [UInt8], _ second: [UInt8], keepsRows: Bool) {
        let width = (second.count + 63) / 64
        // Each byte of the first string has a mask of its places in the second. All other bytes share the first mask.
        var (maskStarts, masksEnd) = (InlineArray<256, Int>(repeating: 0), width)
        for byte in first where maskStarts[Int(byte)] == 0 {
            maskStarts[Int(byte)] = masksEnd
            masksEnd += width
        }
        var masks = [UInt64](repeating: 0, count: masksEnd)
        for (place, byte) in second.enumerated() {
            masks[maskStarts[Int(byte)] + place / 64] |= 1 &<< UInt64(place % 64)
        }

        let step = keepsRows ? width : 0
        var words = [UInt64](repeating: .max, count: width + first.count * step)
        for (row, byte) in first.enumerated() {
            let (above, maskStart) = (row * step, maskStarts[Int(byte)])
            var carry: UInt128 = 0
            for index in 0..<width {
                let (word, mask) = (words[above + index], masks[maskStart + index])
                let sum = UInt128(word) &+ UInt128(word & mask) &+ carry
                words[above + step + index] = UInt64(truncatingIfNeeded: sum) | word & ~mask
                carry = sum >> 64
            }
        }
        (self.words, self.width) = (words, width)
    }

    /// Whether the length is greater than in the column before.
    func rises(inRow row: Int, atColumn column: Int) -> Bool {
        words[row * width + (column - 1) / 64] &>> UInt64((column - 1) % 64) & 1 == 0
    }
}
