// Writes a request again with only some of its keys.

public import ApusProtocol

/// The places of the keys in a request of a command that can be split.
/// Inlinable, because unspecialized, its generic functions take a fifth of the time of a split MGET.
public struct KeyLayout {
    public let first: Int
    public let count: Int
    /// The number of words that belong to a key and follow each other, such as 2 in MSET.
    public let step: Int
    /// The position of the number of keys, as in LMPOP.
    @usableFromInline let countPosition: Int?
    /// Whether a second list has a word for each key, as the ids of XREAD.
    @usableFromInline let isPaired: Bool

    /// Nil if the request names no keys.
    public init?(_ command: Command, _ arguments: Arguments) {
        var (first, count) = (0, 0)
        command.forEachKey(in: arguments) { position in
            if count == 0 { first = position }
            count += 1
        }
        guard count > 0, let find = command.keys.first?.find else { return nil }
        self.first = first
        self.count = count
        switch find {
        case .range(_, let step, let limit):
            self.step = step
            countPosition = nil
            isPaired = limit == 2
        case .count(let place, let start, let step):
            self.step = step
            countPosition = first - start + place
            isPaired = false
        case .unknown:
            step = 1
            countPosition = nil
            isPaired = false
        }
    }

    /// The position after the keys and their words. It lies beyond the arguments if the last value is missing.
    public var end: Int { first + count * (isPaired ? 2 : step) }

    public func position(ofKey number: Int) -> Int { first + number * step }

    /// Calls `visit` with the positions of the words of a request that has only the keys with these numbers.
    @inlinable @inline(__always)
    public func forEachPosition(of keys: some Collection<Int>, wordCount: Int, _ visit: (Int) -> Void) {
        for position in 0..<first { visit(position) }
        for key in keys {
            for position in position(ofKey: key)..<min(position(ofKey: key + 1), wordCount) { visit(position) }
        }
        if isPaired { for key in keys { visit(first + count + key) } }
        for position in min(end, wordCount)..<wordCount { visit(position) }
    }

    /// Returns the words of a request that has only the keys with these numbers.
    public func words(_ whole: OwnedArguments, keys: [Int]) -> OwnedArguments {
        withExtendedLifetime(whole) {
            words(whole.arguments, keys: keys[...], using: ArgumentVector(capacity: first + keys.count * 2 + 4))
        }
    }

    /// - Parameter words: scratch space, which a caller with many requests can keep.
    public func words(_ arguments: Arguments, keys: ArraySlice<Int>, using words: ArgumentVector) -> OwnedArguments {
        words.truncate(to: 0)
        return (countPosition == nil ? [] : Array(String(keys.count).utf8)).withBytes { count in
            forEachPosition(of: keys, wordCount: arguments.count) {
                words.append($0 == countPosition ? count : arguments[$0])
            }
            return OwnedArguments(copying: words.slice(from: 0, count: words.count))
        }
    }

    /// Writes a request that has only the keys with these numbers.
    @inlinable @inline(__always)
    public func write(_ arguments: Arguments, keys: some Collection<Int>, to output: ReplyBuffer) {
        var wordCount = 0
        forEachPosition(of: keys, wordCount: arguments.count) { _ in wordCount += 1 }
        output.array(wordCount)
        forEachPosition(of: keys, wordCount: arguments.count) { position in
            if position == countPosition { output.bulk(Int64(keys.count)) } else { output.bulk(arguments[position]) }
        }
    }
}

extension Command {
    /// Returns how the replies to the parts of a call are joined; nil if this call cannot be split.
    public func merge(for arguments: Arguments) -> ReplyMerge? {
        if routing == .watch { return .agreement }
        guard case .split(let merge) = routing else { return nil }
        guard traits.contains(.hasConditionAfterKeys), let layout = KeyLayout(self, arguments) else { return merge }
        let options = min(layout.end, arguments.count)..<arguments.count
        return options.contains { arguments[$0].isWord("NX") || arguments[$0].isWord("XX") } ? nil : merge
    }
}
