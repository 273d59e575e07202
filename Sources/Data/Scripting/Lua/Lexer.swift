// Divides Lua 5.1 source text into tokens. It accepts any bytes, and leaves errors to the compiler.

internal import ApusProtocol

struct Lexer {
    enum Token {
        /// The end of the source.
        case none
        case name(Bytes)
        case number(Bytes)
        /// With its quotes or brackets.
        case string(Bytes)
        /// One byte, or two or three points.
        case symbol(Bytes)

        func `is`(_ symbol: StaticString) -> Bool {
            if case .symbol(let text) = self { text.is(symbol) } else { false }
        }
    }

    /// A set of names.
    struct Words {
        private let words: Set<[UInt8]>

        init(_ text: String) { words = Set(text.utf8.split(separator: UInt8(ascii: " ")).map(Array.init)) }
        func contains(_ name: Bytes) -> Bool { words.contains(name.array) }
    }

    private let source: Bytes
    private(set) var offset = 0

    init(_ source: Bytes) { self.source = source }

    func continues(with text: StaticString) -> Bool { source.has(text, at: offset) }

    /// Skips white space and comments, and returns them.
    mutating func skipSpace() -> Bytes {
        let start = offset
        while true {
            skip { $0 == " " || (9...13).contains($0) }
            guard continues(with: "--") else { return source[start..<offset] }
            offset += 2
            if !skipLongBrackets() { skip { !$0.isLineEnd } }
        }
    }

    /// Returns the token that begins here.
    mutating func next() -> Token {
        guard offset < source.count else { return .none }
        let (start, first) = (offset, source[offset])
        var text: Bytes { source[start..<offset] }
        if first == "\"" || first == "'" {
            skipString()
            return .string(text)
        } else if skipLongBrackets() {
            return .string(text)
        } else if first.isDigit || first == "." && offset + 1 < source.count && source[offset + 1].isDigit {
            skipNumber()
            return .number(text)
        } else if first.isInName {
            skip(while: \.isInName)
            return .name(text)
        }
        offset += continues(with: "...") ? 3 : continues(with: "..") ? 2 : 1
        return .symbol(text)
    }

    mutating func nextAfterSpace() -> Token {
        _ = skipSpace()
        return next()
    }

    func peek() -> Token {
        var ahead = self
        return ahead.nextAfterSpace()
    }

    /// Whether the next token would call or index an expression that ends with a parenthesis.
    var continuesPrefixExpression: Bool {
        switch peek() {
        case .string: true
        case let token: token.is("(") || token.is("{") || token.is("[") || token.is(".") || token.is(":")
        }
    }

    /// After a `{`, skips `...}` on the same line. Does not skip it if the next token would continue an expression in
    /// parentheses, but not a table.
    mutating func skipListOfArguments() -> Bool {
        var ahead = self
        for part: StaticString in ["...", "}"] {
            ahead.skip { $0 == " " || $0 == "\t" }
            guard ahead.continues(with: part) else { return false }
            ahead.offset += part.utf8CodeUnitCount
        }
        guard !ahead.continuesPrefixExpression else { return false }
        offset = ahead.offset
        return true
    }

    private mutating func skipNumber() {
        skip { $0.isDigit || $0 == "." }
        for exponent: StaticString in ["e+", "e-", "E+", "E-"] where continues(with: exponent) {
            offset += 2
            break
        }
        skip(while: \.isInName)
    }

    private mutating func skipString() {
        let quote = source[offset]
        offset += 1
        while offset < source.count, source[offset] != quote { offset += source[offset] == "\\" ? 2 : 1 }
        offset = min(source.count, offset + 1)
    }

    /// Skips a text such as `[==[ … ]==]`. Returns false if none begins here.
    private mutating func skipLongBrackets() -> Bool {
        guard let level = bracketLevel("[") else { return false }
        offset += level + 2
        while offset < source.count, bracketLevel("]") != level { offset += 1 }
        offset = min(source.count, offset + level + 2)
        return true
    }

    /// Returns the number of equal signs between two brackets; nil if the source does not continue in this way.
    private func bracketLevel(_ bracket: Unicode.Scalar) -> Int? {
        guard offset < source.count, source[offset] == bracket else { return nil }
        var end = offset + 1
        while end < source.count, source[end] == "=" { end += 1 }
        return end < source.count && source[end] == bracket ? end - offset - 1 : nil
    }

    private mutating func skip(while isIncluded: (UInt8) -> Bool) {
        while offset < source.count, isIncluded(source[offset]) { offset += 1 }
    }
}

extension Bytes {
    func `is`(_ text: StaticString) -> Bool { count == text.utf8CodeUnitCount && has(text, at: 0) }
}
