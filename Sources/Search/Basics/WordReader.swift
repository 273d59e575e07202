// Reads the arguments of a command one after the other.

internal import ApusCommands
internal import ApusInquiries
internal import ApusProtocol

struct WordReader {
    private let words: [[UInt8]]
    private var index: Int

    init(_ words: [[UInt8]], from index: Int = 0) { (self.words, self.index) = (words, index) }

    var isAtEnd: Bool { index >= words.count }
    /// The next word in capitals; empty at the end.
    var keyword: String { isAtEnd ? "" : words[index].keyword }
    var unknownArgument: SearchError { .unknownArgument(isAtEnd ? [] : words[index]) }

    mutating func skip() { index += 1 }

    /// Skips the next word if it is `keyword`, in any case.
    mutating func take(_ keyword: StaticString) -> Bool {
        guard !isAtEnd, words[index].isWord(keyword) else { return false }
        index += 1
        return true
    }

    /// - Parameter option: the name that an error shows.
    mutating func word(for option: String) throws -> [UInt8] {
        guard !isAtEnd else { throw SearchError.badArguments(for: option, "Expected an argument, but none provided") }
        index += 1
        return words[index - 1]
    }

    mutating func integer(for option: String, in range: ClosedRange<Int> = 0...Int(Int32.max)) throws -> Int {
        try word(for: option).integer(for: option, in: range)
    }

    mutating func number(for option: String) throws -> Double { try word(for: option).number(for: option) }

    /// Reads a count, and so many words.
    mutating func list(for option: String) throws -> [[UInt8]] {
        let count = try integer(for: option)
        guard count <= words.count - index else {
            throw SearchError.badArguments(for: option, "Expected an argument, but none provided")
        }
        index += count
        return Array(words[index - count..<index])
    }
}

extension [UInt8] {
    /// The word in capitals, to compare it with the names of options.
    var keyword: String {
        unsafe String(unsafeUninitializedCapacity: Swift.min(count, 32)) { buffer in
            for (index, byte) in prefix(32).enumerated() {
                unsafe buffer[index] = byte &- 0x61 < 26 ? byte - 0x20 : byte
            }
            return Swift.min(count, 32)
        }
    }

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
