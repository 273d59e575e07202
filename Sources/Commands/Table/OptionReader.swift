// Reads the options of a call one after the other.

public import ApusProtocol

public struct OptionReader {
    private let arguments: Arguments
    private let end: Int
    /// That of the next argument.
    public private(set) var index: Int

    public init(_ call: Call, from index: Int, to end: Int = .max) {
        (arguments, self.index, self.end) = (call.arguments, index, min(end, call.arguments.count))
    }

    public var isAtEnd: Bool { index >= end }
    public var next: Bytes? { isAtEnd ? nil : arguments[index] }

    /// Skips the next argument if it is `keyword`, in any case.
    public mutating func take(_ keyword: StaticString) -> Bool {
        guard next?.isWord(keyword) == true else { return false }
        index += 1
        return true
    }

    public mutating func word(orThrow error: CommandError) throws(CommandError) -> Bytes {
        guard let next else { throw error }
        index += 1
        return next
    }

    public mutating func integer(in range: ClosedRange<Int64>, orThrow error: CommandError) throws(CommandError) -> Int
    {
        guard let number = parseInteger(try word(orThrow: error)), range.contains(number) else { throw error }
        return Int(number)
    }

    public mutating func double(orThrow error: CommandError) throws(CommandError) -> Double {
        guard let number = parseDouble(try word(orThrow: error)) else { throw error }
        return number
    }
}
