// The place of a parser in the text of a query or an expression.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather

struct TextCursor {
    private let text: [UInt8]
    var offset = 0
    private let parameters: [[UInt8]: [UInt8]]
    private var depth = 0
    private var partsLeft: Int

    private static let byteLimit = 1 << 20
    private static let depthLimit = 64

    /// - Parameter partLimit: the most nodes that the parser may make.
    init(_ text: [UInt8], parameters: [[UInt8]: [UInt8]], partLimit: Int) throws {
        guard text.count <= Self.byteLimit else { throw SearchError("ERR A query or an expression has at most 1 MB") }
        self.text = text
        self.parameters = parameters
        partsLeft = partLimit
    }

    var isAtEnd: Bool { offset >= text.count }
    /// Zero after the end.
    var next: Unicode.Scalar { Unicode.Scalar(self[0]) }

    /// The byte at a distance from the offset; zero outside the text.
    subscript(distance: Int) -> UInt8 { text.indices.contains(offset + distance) ? text[offset + distance] : 0 }

    var syntaxError: SearchError { failure("") }

    func failure(_ reason: String) -> SearchError {
        let near = Array(text.dropFirst(offset).prefix { !$0.isSpace }.prefix(20)).shown
        return SearchError("Syntax error at offset \(offset) near \(near)" + (reason.isEmpty ? "" : ": " + reason))
    }

    mutating func skipSpaces() { while self[0].isSpace { offset += 1 } }

    /// Whether the text goes on with `mark`, which is in lower case. Letters match in any case.
    func has(_ mark: StaticString) -> Bool {
        let end = offset + mark.utf8CodeUnitCount
        return end <= text.count && text.withBytes { $0[offset..<end].isWord(mark) }
    }

    /// Skips spaces, and `mark` if it follows.
    mutating func take(_ mark: StaticString) -> Bool {
        skipSpaces()
        guard has(mark) else { return false }
        offset += mark.utf8CodeUnitCount
        return true
    }

    mutating func expect(_ mark: StaticString) throws { if !take(mark) { throw failure("expected \(mark)") } }

    /// Reads bytes while `continues` holds. A backslash adds the next byte, unless that is a letter.
    mutating func read(while continues: (UInt8) -> Bool) -> [UInt8] {
        var word: [UInt8] = []
        word.reserveCapacity(16)
        while !isAtEnd {
            if next == "\\", offset + 1 < text.count, !self[1].isInWord {
                offset += 1
            } else if !continues(self[0]) {
                break
            }
            word.append(self[0])
            offset += 1
        }
        return word
    }

    /// The byte after the word at the cursor; nil if there is no word.
    var byteAfterWord: UInt8? {
        var distance = 0
        while self[distance].isInWord || self[distance] == UInt8(ascii: "\\") {
            distance += self[distance].isInWord || self[distance + 1].isInWord ? 1 : 2
        }
        return distance == 0 ? nil : self[distance]
    }

    mutating func word() -> [UInt8] { read { $0.isInWord || $0 == UInt8(ascii: "\\") } }

    /// The offset of the quote that closes the one at the cursor.
    var closingQuote: Int? {
        var end = offset + 1
        while end < text.count, text[end] != text[offset] { end += text[end] == UInt8(ascii: "\\") ? 2 : 1 }
        return end < text.count ? end : nil
    }

    /// Reads a text in the quotes at the cursor.
    mutating func quoted(keepsBackslashes: Bool = false) throws -> [UInt8] {
        guard let end = closingQuote else { throw failure("the quote is not closed") }
        let (quote, start) = (self[0], offset + 1)
        defer { offset = end + 1 }
        guard !keepsBackslashes else { return Array(text[start..<end]) }
        offset = start
        return read { $0 != quote }
    }

    /// Reads the name after a dollar sign, and returns its value.
    mutating func parameter() throws -> [UInt8] {
        let name = word()
        guard let value = parameters[name] else { throw SearchError("No such parameter `\(name.shown)`") }
        return value
    }

    mutating func descend() throws {
        depth += 1
        guard depth <= Self.depthLimit else { throw failure("it is nested more than \(Self.depthLimit) levels deep") }
    }

    mutating func ascend() { depth -= 1 }

    mutating func countPart() throws {
        partsLeft -= 1
        guard partsLeft >= 0 else { throw failure("it has too many parts") }
    }
}
