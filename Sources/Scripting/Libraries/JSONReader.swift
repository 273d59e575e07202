// `cjson.decode`: reads JSON, and pushes it as a Lua value.

internal import ApusProtocol
internal import Glibc

struct JSONReader {
    /// The raw values appear in error texts. Reading a string, a number, a boolean or null also pushes it.
    private enum Token: String {
        case objectStart = "T_OBJ_BEGIN"
        case objectEnd = "T_OBJ_END"
        case arrayStart = "T_ARR_BEGIN"
        case arrayEnd = "T_ARR_END"
        case string = "T_STRING"
        case number = "T_NUMBER"
        case boolean = "T_BOOLEAN"
        case null = "T_NULL"
        case colon = "T_COLON"
        case comma = "T_COMMA"
        case end = "T_END"
        case invalid = "invalid token"
        case invalidNumber = "invalid number"
        case invalidEscape = "invalid escape code"
        case invalidUnicode = "invalid unicode escape code"
        case unfinishedString = "unexpected end of string"
    }

    private let machine: LuaMachine
    private let stack: LuaStack
    private let settings: JSONSettings
    /// A Lua string, so a zero byte follows it.
    private let text: Bytes
    private var offset = 0
    /// The beginning of the last token, or the place of its error.
    private var tokenOffset = 0

    static func decode(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        guard stack.count == 1 else { throw .argument(1, "expected 1 argument") }
        let text = try stack.stringArgument(1)
        if text.count >= 2, text[0] == 0 || text[1] == 0 {
            throw .text("JSON parser does not support UTF-16 or UTF-32")
        }
        var reader = JSONReader(machine: machine, stack: stack, settings: stack[box: LuaStack.attachment], text: text)
        try reader.completeValue(reader.next(), depth: 1)
        let last = try reader.next()
        guard case .end = last else { throw reader.mismatch(last, "the end") }
        return 1
    }

    // MARK: Values

    /// Reads the rest of the value that begins with `token`.
    @inline(__always)
    private mutating func completeValue(_ token: Token, depth: Int) throws(LuaError) {
        try machine.step()
        switch token {
        case .string, .number, .boolean, .null: break
        case .objectStart, .arrayStart: try readContainer(token, depth: depth)
        default: throw mismatch(token, "value")
        }
    }

    @inline(never)
    private mutating func readContainer(_ start: Token, depth: Int) throws(LuaError) {
        guard depth <= settings.decodingDepth, stack.hasRoom else {
            throw .text("Found too many nested data structures (\(depth)) at character \(offset)")
        }
        if case .objectStart = start { try readObject(depth: depth) } else { try readArray(depth: depth) }
    }

    private mutating func readArray(depth: Int) throws(LuaError) {
        stack.pushTable(elementCount: 4)
        var token = try next()
        if case .arrayEnd = token { return }
        for index in 1... {
            try completeValue(token, depth: depth + 1)
            stack.setElement(index)
            token = try nextSeparator()
            if case .arrayEnd = token { return }
            guard case .comma = token else { throw mismatch(token, "comma or array end") }
            token = try next()
        }
    }

    private mutating func readObject(depth: Int) throws(LuaError) {
        stack.pushTable(fieldCount: depth == 1 ? 8 : 4)
        var token = try next()
        if case .objectEnd = token { return }
        while true {
            guard case .string = token else { throw mismatch(token, "object key string") }
            token = try nextSeparator()
            guard case .colon = token else { throw mismatch(token, "colon") }
            try completeValue(next(), depth: depth + 1)
            stack.setPairWithValidKey()
            token = try nextSeparator()
            if case .objectEnd = token { return }
            guard case .comma = token else { throw mismatch(token, "comma or object end") }
            token = try next()
        }
    }

    private func mismatch(_ token: Token, _ expected: String) -> LuaError {
        .text("Expected \(expected) but found \(token.rawValue) at character \(tokenOffset + 1)")
    }

    // MARK: Tokens

    /// The byte at a distance from the present offset; zero after the end.
    private subscript(distance: Int) -> UInt8 { offset &+ distance < text.count ? text[offset &+ distance] : 0 }

    /// Like `next`, but faster for a comma or a colon.
    @inline(__always)
    private mutating func nextSeparator() throws(LuaError) -> Token {
        tokenOffset = offset
        return self[0] == "," ? skip(1, .comma) : self[0] == ":" ? skip(1, .colon) : try next()
    }

    private mutating func next() throws(LuaError) -> Token {
        while self[0] == " " || self[0] == "\t" || self[0].isLineEnd { offset += 1 }
        tokenOffset = offset
        return self[0] == "\"" ? try readString() : readOtherToken()
    }

    @inline(never)
    private mutating func readOtherToken() -> Token {
        switch self[0] {
        case "{": return skip(1, .objectStart)
        case "}": return skip(1, .objectEnd)
        case "[": return skip(1, .arrayStart)
        case "]": return skip(1, .arrayEnd)
        case ":": return skip(1, .colon)
        case ",": return skip(1, .comma)
        case 0: return .end
        case "t" where text.has("true", at: offset), "f" where text.has("false", at: offset):
            stack.push(self[0] == "t")
            return skip(self[0] == "t" ? 4 : 5, .boolean)
        case "n" where text.has("null", at: offset):
            stack.pushNullPointer()
            return skip(4, .null)
        case let byte where byte.isDigit || byte == "-":
            if case .off = settings.decodesInvalidNumbers, isAtForbiddenNumber { return .invalidNumber }
            return readNumber()
        default: return settings.decodesInvalidNumbers == .on && isAtForbiddenNumber ? readNumber() : .invalid
        }
    }

    private mutating func skip(_ count: Int, _ token: Token) -> Token {
        offset += count
        return token
    }

    /// Whether a number begins that C accepts and JSON forbids, such as +1, 01, 0x1, inf or nan.
    private var isAtForbiddenNumber: Bool {
        let start = self[0] == "-" ? 1 : 0
        switch (self[start] | 0x20, self[start + 1] | 0x20, self[start + 2] | 0x20) {
        case ("i", "n", "f"), ("n", "a", "n"): return true
        case (_, let second, _): return self[0] == "+" || self[start] == "0" && (second == "x" || second.isDigit)
        }
    }

    private mutating func readNumber() -> Token {
        var (integer, length) = (0, 0)
        while self[length].isDigit, length < 15 {
            integer = integer * 10 + Int(self[length] - UInt8(ascii: "0"))
            length += 1
        }
        if self[length] == "," || self[length] == "}" || self[length] == "]" {
            stack.push(integer)
            return skip(length, .number)
        }
        let start = unsafe (text.base + offset).assumingMemoryBound(to: CChar.self)
        var end: UnsafeMutablePointer<CChar>?
        stack.push(unsafe strtod(start, &end))
        length = unsafe start.distance(to: end.unsafelyUnwrapped)
        return length > 0 ? skip(length, .number) : .invalidNumber
    }

    // MARK: Strings

    @inline(__always)
    private mutating func readString() throws(LuaError) -> Token {
        offset += 1
        let beginning = readPlainBytes()
        guard self[0] == "\"" else { return try readEscapedString(after: beginning) }
        stack.push(beginning)
        return skip(1, .string)
    }

    @inline(never)
    private mutating func readEscapedString(after beginning: Bytes) throws(LuaError) -> Token {
        try machine.pushString(on: stack) { output in
            output.append(beginning)
            while let escape = JSONEscape(in: text, at: offset) {
                for byte in escape.scalar.utf8 { output.append(byte: byte) }
                offset += escape.byteCount
                output.append(readPlainBytes())
            }
        }
        if self[0] == "\"" { return skip(1, .string) }
        tokenOffset = offset
        return self[0] == 0 ? .unfinishedString : self[1] == "u" ? .invalidUnicode : .invalidEscape
    }

    @inline(__always)
    private mutating func readPlainBytes() -> Bytes {
        let (text, start) = (text, offset)
        var end = start
        while end < text.count, !(text[end] == "\"" || text[end] == "\\" || text[end] == 0) { end &+= 1 }
        offset = end
        return text[start..<end]
    }
}
