// `cjson.decode`: reads JSON, and pushes it as a Lua value.

internal import ApusProtocol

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
    /// Its text is a Lua string, so a zero byte follows it.
    private var scanner: JSONScanner
    /// The beginning of the last token, or the place of its error.
    private var tokenOffset = 0

    static func decode(_ machine: LuaMachine, _ stack: LuaStack) throws(LuaError) -> Int {
        guard stack.count == 1 else { throw .argument(1, "expected 1 argument") }
        let text = try stack.stringArgument(1)
        if text.count >= 2, text[0] == 0 || text[1] == 0 {
            throw .text("JSON parser does not support UTF-16 or UTF-32")
        }
        let settings: JSONSettings = stack[box: LuaStack.attachment]
        var reader = JSONReader(machine: machine, stack: stack, settings: settings, scanner: JSONScanner(text))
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
            throw .text("Found too many nested data structures (\(depth)) at character \(scanner.offset)")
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

    /// Like `next`, but faster for a comma or a colon.
    @inline(__always)
    private mutating func nextSeparator() throws(LuaError) -> Token {
        tokenOffset = scanner.offset
        return scanner[0] == "," ? finish(.comma) : scanner[0] == ":" ? finish(.colon) : try next()
    }

    private mutating func next() throws(LuaError) -> Token {
        let first = scanner.peek() ?? 0
        tokenOffset = scanner.offset
        return first == "\"" ? try readString() : readOtherToken(first)
    }

    @inline(never)
    private mutating func readOtherToken(_ first: UInt8) -> Token {
        switch first {
        case "{": return finish(.objectStart)
        case "}": return finish(.objectEnd)
        case "[": return finish(.arrayStart)
        case "]": return finish(.arrayEnd)
        case ":": return finish(.colon)
        case ",": return finish(.comma)
        case 0: return .end
        case let byte where byte.isDigit || byte == "-":
            if case .off = settings.decodesInvalidNumbers, scanner.isAtForbiddenNumber { return .invalidNumber }
            return readNumber()
        default: break
        }
        switch scanner.literal() {
        case .null:
            stack.pushNullPointer()
            return .null
        case let literal?:
            stack.push(literal == .true)
            return .boolean
        case nil: return settings.decodesInvalidNumbers == .on && scanner.isAtForbiddenNumber ? readNumber() : .invalid
        }
    }

    /// Passes the last byte of `token`.
    private mutating func finish(_ token: Token) -> Token {
        scanner.offset += 1
        return token
    }

    private mutating func readNumber() -> Token {
        if let integer = scanner.shortInteger() {
            stack.push(integer)
            return .number
        }
        guard let number = unsafe scanner.numberOfC() else { return .invalidNumber }
        stack.push(number)
        return .number
    }

    // MARK: Strings

    @inline(__always)
    private mutating func readString() throws(LuaError) -> Token {
        scanner.offset += 1
        let beginning = scanner.plainBytes()
        guard scanner[0] == "\"" else { return try readEscapedString(after: beginning) }
        stack.push(beginning)
        return finish(.string)
    }

    @inline(never)
    private mutating func readEscapedString(after beginning: Bytes) throws(LuaError) -> Token {
        try machine.pushString(on: stack) { output in
            output.append(beginning)
            scanner.unescape(into: output)
        }
        if scanner[0] == "\"" { return finish(.string) }
        tokenOffset = scanner.offset
        return scanner[0] == 0 ? .unfinishedString : scanner[1] == "u" ? .invalidUnicode : .invalidEscape
    }
}
