// Writes a request again with only some of its keys.

internal import ApusCommands
internal import ApusProtocol

/// The places of the keys in a request of a command that can be split.
struct KeyLayout {
    let first: Int
    let count: Int
    /// The number of words that belong to a key and follow each other, such as 2 in MSET.
    let step: Int
    /// The position of the number of keys, as in LMPOP.
    private let countPosition: Int?
    /// Whether a second list has a word for each key, as the ids of XREAD.
    private let isPaired: Bool

    /// Nil if the request names no keys.
    init?(_ command: Command, _ arguments: Arguments) {
        var (first, count) = (0, 0)
        command.forEachKey(in: arguments) { position in
            if count == 0 { first = position }
            count += 1
        }
        guard count > 0, let find = command.keys.first?.find else { return nil }
        (self.first, self.count) = (first, count)
        switch find {
        case .range(_, let step, let limit): (self.step, countPosition, isPaired) = (step, nil, limit == 2)
        case .count(let place, let start, let step):
            (self.step, countPosition, isPaired) = (step, first - start + place, false)
        case .unknown: (step, countPosition, isPaired) = (1, nil, false)
        }
    }

    /// The position after the keys and their words. It lies beyond the arguments if the last value is missing.
    var end: Int { first + count * (isPaired ? 2 : step) }

    func position(ofKey number: Int) -> Int { first + number * step }

    /// Calls `visit` with the positions of the words of a request that has only the keys with these numbers.
    @inline(__always)
    func forEachPosition(of keys: some Collection<Int>, wordCount: Int, _ visit: (Int) -> Void) {
        for position in 0..<first { visit(position) }
        for key in keys {
            for position in position(ofKey: key)..<min(position(ofKey: key + 1), wordCount) { visit(position) }
        }
        if isPaired { for key in keys { visit(first + count + key) } }
        for position in min(end, wordCount)..<wordCount { visit(position) }
    }

    /// Writes a request that has only the keys with these numbers.
    @inline(__always)
    func write(_ arguments: Arguments, keys: some Collection<Int>, to output: ReplyBuffer) {
        var wordCount = 0
        forEachPosition(of: keys, wordCount: arguments.count) { _ in wordCount += 1 }
        output.array(wordCount)
        forEachPosition(of: keys, wordCount: arguments.count) { position in
            if position == countPosition { output.bulk(Int64(keys.count)) } else { output.bulk(arguments[position]) }
        }
    }
}
