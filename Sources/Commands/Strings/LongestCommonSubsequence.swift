// Finds the longest common subsequence of two strings by dynamic programming.

/// A longest common subsequence of two strings, as a list of runs that occur in both.
///
/// - Complexity: O(*n* × *m*) time, and 4 × *n* × *m* bytes for the table.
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
        let width = second.count + 1
        var lengths = [UInt32](repeating: 0, count: (first.count + 1) * width)
        for row in 0..<first.count {
            Self.fill(&lengths, from: row * width, to: (row + 1) * width, first[row], second)
        }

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
                if lengths[(row - 1) * width + column] > lengths[row * width + column - 1] {
                    row -= 1
                } else {
                    column -= 1
                }
            }
        }
        self.matches = matches
    }

    /// Returns the length of the subsequence. This needs only two rows of the table.
    static func length(of first: [UInt8], _ second: [UInt8]) -> Int {
        let width = second.count + 1
        var lengths = [UInt32](repeating: 0, count: 2 * width)
        for row in 0..<first.count {
            fill(&lengths, from: row % 2 * width, to: (row + 1) % 2 * width, first[row], second)
        }
        return Int(lengths[first.count % 2 * width + second.count])
    }

    /// Computes the row for `byte` from the previous row. Each row begins with a zero for the empty second string.
    private static func fill(
        _ lengths: inout [UInt32],
        from previous: Int,
        to row: Int,
        _ byte: UInt8,
        _ second: [UInt8]
    ) {
        var left: UInt32 = 0
        for column in 0..<second.count {
            let above = lengths[previous + column + 1]
            left = second[column] == byte ? lengths[previous + column] + 1 : max(left, above)
            lengths[row + column + 1] = left
        }
    }

    /// Returns the bytes of the subsequence. `first` is the first of the two strings.
    func bytes(from first: [UInt8]) -> [UInt8] {
        matches.reversed().flatMap { first[$0.first..<($0.first + $0.count)] }
    }
}
