// Parses the arguments of LMPOP, ZMPOP, BLMPOP and BZMPOP, which pop from the first non-empty key of several.

internal import ApusProtocol

/// `numkeys key [key ...] end [COUNT count]`
struct PopRequest {
    let keys: Range<Int>
    /// Whether to pop from the tail of a list (RIGHT) or the highest scores of a sorted set (MAX).
    let isFromLast: Bool
    private(set) var count = 1

    /// - Parameters:
    ///   - index: the position of the number of keys.
    ///   - ends: the keywords for the two ends: LEFT and RIGHT, or MIN and MAX.
    init(
        _ call: Call,
        keyCountAt index: Int,
        ends: (first: StaticString, last: StaticString)
    ) throws(CommandError) {
        guard let keyCount = parseInteger(call.arguments[index]), keyCount > 0 else {
            throw .text("ERR numkeys should be greater than 0")
        }
        guard keyCount < Int64(call.arguments.count - index - 1) else { throw .syntax }
        keys = index + 1..<index + 1 + Int(keyCount)
        isFromLast = call.arguments[keys.upperBound].isWord(ends.last)
        guard isFromLast || call.arguments[keys.upperBound].isWord(ends.first) else { throw .syntax }

        var (next, hasCount) = (keys.upperBound + 1, false)
        while next < call.arguments.count {
            guard !hasCount, call.arguments[next].isWord("COUNT"), next + 1 < call.arguments.count else {
                throw .syntax
            }
            guard let number = parseInteger(call.arguments[next + 1]), number > 0 else {
                throw .text("ERR count should be greater than 0")
            }
            (count, hasCount) = (Int(number), true)
            next += 2
        }
    }
}
