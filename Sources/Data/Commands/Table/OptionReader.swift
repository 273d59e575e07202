// Reads the options of a command one after the other. The caller chooses the errors, because each module of Redis has
// its own texts.

public import ApusProtocol

/// Keywords match in any case. A read that returns false or nil consumes nothing.
///
/// Memory: borrows the arguments, and so do the words and groups that it returns.
public struct OptionReader {
    private let arguments: Arguments
    private let end: Int
    /// That of the next argument.
    public private(set) var index: Int

    public init(_ arguments: Arguments, from index: Int = 0, to end: Int = .max) {
        self.arguments = arguments
        self.index = index
        self.end = min(end, arguments.count)
    }

    public init(_ call: Call, from index: Int, to end: Int = .max) { self.init(call.arguments, from: index, to: end) }

    /// Lends `body` a reader of words that have outlived their call.
    public static func reading<Result>(
        _ words: [[UInt8]],
        from index: Int = 0,
        _ body: (inout OptionReader) throws -> Result
    ) rethrows -> Result {
        let owner = OwnedArguments(words)
        defer { extendLifetime(owner) }
        var reader = OptionReader(owner.arguments, from: index)
        return try body(&reader)
    }

    public var isAtEnd: Bool { index >= end }
    public var next: Bytes? { isAtEnd ? nil : arguments[index] }
    public var remainingCount: Int { max(0, end - index) }
    /// Copies of the words that are left.
    public var remainingWords: [[UInt8]] { (0..<remainingCount).map { arguments[index + $0].array } }

    public mutating func skip() { if !isAtEnd { index += 1 } }

    /// Skips the next word if it is `keyword`.
    public mutating func take(_ keyword: StaticString) -> Bool {
        guard next?.isWord(keyword) == true else { return false }
        index += 1
        return true
    }

    /// Skips the next word if it is `keyword`, and another word follows.
    public mutating func take(beforeValue keyword: StaticString) -> Bool { remainingCount > 1 && take(keyword) }

    public mutating func word() -> Bytes? {
        defer { skip() }
        return next
    }

    /// Returns a reader of the next `count` words, and skips them.
    public mutating func group(count: Int) -> OptionReader? {
        guard (0...remainingCount).contains(count) else { return nil }
        defer { index += count }
        return OptionReader(arguments, from: index, to: index + count)
    }

    public mutating func word(orThrow error: CommandError) throws(CommandError) -> Bytes {
        guard let word = word() else { throw error }
        return word
    }

    public mutating func integer(in range: ClosedRange<Int64>, orThrow error: CommandError) throws(CommandError) -> Int
    {
        guard let number = parseInteger(try word(orThrow: error)), range.contains(number) else { throw error }
        return Int(number)
    }

    public mutating func double(allowsHexadecimal: Bool = false, orThrow error: CommandError) throws(CommandError)
        -> Double
    {
        guard let number = parseDouble(try word(orThrow: error), allowsHexadecimal: allowsHexadecimal) else {
            throw error
        }
        return number
    }
}
