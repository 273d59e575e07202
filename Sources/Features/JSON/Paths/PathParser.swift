// Reads a path by the grammar of RFC 9535, with the extensions of Redis: legacy paths, a dot before a bracket, and more
// characters in a name after a dot.

internal import ApusProtocol

extension Path {
    /// - Parameter isForeign: whether to accept all that Redis accepts.
    init(_ text: Bytes, isForeign: Bool = false) throws(JSONError) {
        var parser = PathParser(text, isForeign: isForeign)
        self = try parser.readPath()
    }
}

struct PathParser {
    let text: Bytes
    let isForeign: Bool
    var offset = 0
    /// The number of open filters, parentheses and calls.
    var nesting = 0

    static var greatestByteCount: Int { 1 << 20 }

    fileprivate init(_ text: Bytes, isForeign: Bool) {
        self.text = text
        self.isForeign = isForeign
    }

    fileprivate mutating func readPath() throws(JSONError) -> Path {
        guard text.count <= Self.greatestByteCount || isForeign else { throw failure("a path has at most 1 MB") }
        let second = self[1]
        let isLegacy =
            next != "$" || !(text.count == 1 || second == .dot || second == .arrayStart || second.isWhiteSpace)
        var query = PathQuery()
        query.isForeign = isForeign
        if !isLegacy || text.count == 1 && next == "." {
            offset += 1
        } else if isForeign {
            readUndottedSegment(into: &query)
        } else if next != ".", next != "[" {
            query.append(.name(try readShortName()))
        }
        try readSegments(into: &query)
        if isForeign { skipSpace() }
        guard offset == text.count else { throw failure("expected . or [") }
        return Path(text: text, isLegacy: isLegacy, query: query)
    }

    // MARK: Bytes

    /// The byte at a distance from the offset; zero after the end.
    subscript(distance: Int) -> UInt8 { offset + distance < text.count ? text[offset + distance] : 0 }
    var next: Unicode.Scalar { Unicode.Scalar(self[0]) }

    func failure(_ reason: StaticString) -> JSONError { .invalidPath(reason, offset: offset) }

    mutating func skipSpace() { while self[0].isWhiteSpace { offset += 1 } }

    /// Passes white space and `token`, or nothing.
    mutating func take(_ token: String) -> Bool {
        let start = offset
        skipSpace()
        let isFound = token.utf8.enumerated().allSatisfy { self[$0] == $1 }
        offset = isFound ? offset + token.utf8.count : start
        return isFound
    }

    // MARK: Segments

    mutating func readSegments(into query: inout PathQuery) throws(JSONError) {
        while true {
            let end = offset
            skipSpace()
            guard next == "." || next == "[" else { return offset = end }
            let isDescendant = next == "." && self[1] == .dot
            if next == "." { offset += isDescendant ? 2 : 1 }
            if isForeign { skipSpace() }
            if next == "[" {
                query.append(PathSegment(selectors: try readBrackets(), isDescendant: isDescendant))
            } else if next == "*" {
                offset += 1
                query.append(PathSegment(selectors: [.wildcard], isDescendant: isDescendant))
            } else if isDescendant {
                query.append(PathSegment(selectors: [.child(.name(try readShortName()))], isDescendant: true))
            } else {
                query.append(.name(try readShortName()))
            }
        }
    }

    /// In Redis, the first segment needs no dot, as in `@price`.
    mutating func readUndottedSegment(into query: inout PathQuery) {
        skipSpace()
        if take("*") {
            query.append(PathSegment(selectors: [.wildcard], isDescendant: false))
        } else if let name = try? readShortName() {
            query.append(.name(name))
        }
    }

    private mutating func readBrackets() throws(JSONError) -> [PathSelector] {
        offset += 1
        var selectors: [PathSelector] = []
        repeat { selectors.append(try readSelector()) } while take(",")
        guard take("]") else { throw failure("expected , or ]") }
        return selectors
    }

    private mutating func readSelector() throws(JSONError) -> PathSelector {
        skipSpace()
        switch next {
        case "\"", "'": return .child(.name(try readQuoted()))
        case "*":
            offset += 1
            return .wildcard
        case "?":
            offset += 1
            return .filter(try readCondition())
        default:
            let start = try readInteger()
            guard take(":") else {
                guard let start else { throw failure("expected a name in quotes, an index, a slice, * or ?") }
                return .child(.index(start))
            }
            let end = try readInteger()
            return .slice(start: start, end: end, step: take(":") ? try readInteger() ?? 1 : 1)
        }
    }

    /// Returns nil if no integer follows.
    private mutating func readInteger() throws(JSONError) -> Int? {
        skipSpace()
        let start = offset
        while self[0].isDecimalDigit || next == "-" { offset += 1 }
        guard offset > start else { return nil }
        if isForeign, let number = parseDouble(text[start..<offset], isSaturating: true) {
            return Int(min(max(number, -0x1p53), 0x1p53))
        }
        guard let integer = parseInteger(text[start..<offset]), integer.magnitude < 1 << 53 else {
            throw .invalidPath("expected an integer of at most 53 bits, without leading zeros", offset: start)
        }
        return Int(integer)
    }

    // MARK: Names

    private mutating func readShortName() throws(JSONError) -> [UInt8] {
        let start = offset
        name: while true {
            switch next {
            case "a"..."z", "A"..."Z", "0"..."9", "_", "-", "$", "@", ":", "/", "#", "+", "%", "^", "~": offset += 1
            case "\u{80}"...: offset += try lengthOfCharacter()
            case "`" where isForeign: offset += 1
            default: break name
            }
        }
        guard offset > start else { throw failure("expected a name") }
        return text[start..<offset].array
    }

    /// Reads a string in single or double quotes. Returns its canonical text, without quotes.
    mutating func readQuoted() throws(JSONError) -> [UInt8] {
        let quote = next
        var string: [UInt8] = []
        offset += 1
        while next != quote {
            switch next {
            case ..<" " where !isForeign || offset >= text.count:
                throw failure(offset < text.count ? "a control character needs an escape" : "expected a quote")
            case "\\": string.append(escaping: try readEscape(in: quote))
            case "\u{80}"...:
                let length = try lengthOfCharacter()
                string.append(text[offset..<offset + length])
                offset += length
            default:
                string.append(escaping: next)
                offset += 1
            }
        }
        offset += 1
        return string
    }

    private mutating func readEscape(in quote: Unicode.Scalar) throws(JSONError) -> Unicode.Scalar {
        if self[1] == UInt8(ascii: quote) {
            offset += 2
            return quote
        }
        guard self[1] != .quote, let escape = JSONEscape(in: text, at: offset) else { throw failure("invalid escape") }
        offset += escape.byteCount
        return escape.scalar
    }

    private func lengthOfCharacter() throws(JSONError) -> Int {
        guard let length = text.lengthOfCharacter(at: offset) else { throw failure("invalid UTF-8") }
        return length
    }
}
