// Reads options with the error texts of search.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather

extension OptionReader {
    /// The next word in capitals; empty at the end.
    var keyword: String { next?.keyword ?? "" }
    var unknownArgument: SearchError { .unknownArgument(next?.array ?? []) }

    /// - Parameter option: the name that an error shows.
    mutating func word(for option: String) throws -> [UInt8] {
        guard let word = word() else { throw SearchError.missingArgument(for: option) }
        return word.array
    }

    mutating func integer(for option: String, in range: ClosedRange<Int> = 0...Int(Int32.max)) throws -> Int {
        try word(for: option).integer(for: option, in: range)
    }

    mutating func number(for option: String) throws -> Double { try word(for: option).number(for: option) }

    /// Reads a count, and returns a reader of so many words.
    mutating func group(for option: String) throws -> OptionReader {
        guard let group = group(count: try integer(for: option)) else { throw SearchError.missingArgument(for: option) }
        return group
    }

    /// Reads a count, and so many words.
    mutating func list(for option: String) throws -> [[UInt8]] { try group(for: option).remainingWords }
}

extension Bytes {
    /// The word in capitals, to compare it with the names of options.
    fileprivate var keyword: String {
        let length = min(count, 32)
        return unsafe String(unsafeUninitializedCapacity: length) { buffer in
            for index in 0..<length {
                let byte = self[index]
                unsafe buffer[index] = byte &- 0x61 < 26 ? byte - 0x20 : byte
            }
            return length
        }
    }
}

extension [UInt8] {
    var keyword: String { withBytes { $0.keyword } }

    /// The name of a property, which may begin with `@`.
    var withoutMark: [UInt8] { first == UInt8(ascii: "@") ? Array(dropFirst()) : self }

    var number: Double? { withBytes { parseDouble($0, isSaturating: true) } }

    func isWord(_ word: StaticString) -> Bool { withBytes { $0.isWord(word) } }

    func integer(for option: String, in range: ClosedRange<Int> = 0...Int(Int32.max)) throws -> Int {
        guard let number = withBytes(parseInteger), range.contains(Int(number)) else {
            let wanted = "an integer from \(range.lowerBound) to \(range.upperBound)"
            throw SearchError.badArguments(for: option, "Expected \(wanted), but found `\(shown)`")
        }
        return Int(number)
    }

    func number(for option: String) throws -> Double {
        guard let number else { throw SearchError.badArguments(for: option, "Expected a number, but found `\(shown)`") }
        return number
    }
}
