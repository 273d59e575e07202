// Rewrites Lua 5.1 source text, so that LuaJIT reads it as Redis does. Line numbers stay the same.
//
//     "a\.b"                ->  "a.b"                      Lua 5.1 ignores the backslash of unknown escapes.
//     1LL                   ->  1LL_                       A syntax error. LuaJIT would load its FFI for this number.
//     return redis.call(…)  ->  return nil or redis.call(…)  After a tail call, an error would have no line number.

internal import Protocol

struct SourceTranslator {
    private let source: Bytes
    private var offset = 0
    /// Begins with a space, because LuaJIT would skip a first line that begins with `#`.
    private var output = [UInt8(ascii: " ")]

    /// Calls that often fail, and have exactly one result. `nil or` would drop further results.
    private static let callsWithLineNumbers: [StaticString] = [
        " redis.call(", " server.call(", " cjson.encode(", " cjson.decode(",
    ]

    static func translate(_ source: Bytes) -> [UInt8] {
        var translator = SourceTranslator(source: source)
        translator.output.reserveCapacity(source.count + 32)
        while translator.offset < source.count { translator.translateToken() }
        return translator.output
    }

    private init(source: Bytes) { self.source = source }

    private mutating func translateToken() {
        switch source[offset] {
        case "\"", "'": translateString()
        case "[": if !copyLongBrackets() { copy(1) }
        case "-" where continues(with: "--"):
            copy(2)
            if !copyLongBrackets() { copy { !$0.isLineEnd } }
        case let byte where byte.isDigit:
            copy { $0.isInName || $0 == "." }
            if "lui".utf8.contains(source[offset - 1] | 0x20) { output.append(UInt8(ascii: "_")) }
        case let byte where byte.isInName: translateName()
        default: copy(1)
        }
    }

    private mutating func translateName() {
        let returnEnd = continues(with: "return") ? offset + "return".utf8.count : nil
        copy(while: \.isInName)
        if offset == returnEnd, Self.callsWithLineNumbers.contains(where: continues(with:)) { output += " nil or".utf8 }
    }

    private mutating func translateString() {
        let quote = source[offset]
        copy(1)
        while offset < source.count, source[offset] != quote {
            guard source[offset] == "\\", offset + 1 < source.count else {
                copy(1)
                continue
            }
            let escaped = source[offset + 1]
            if escaped.isDigit || "abfnrtv\\\"'\n\r".utf8.contains(escaped) { copy(2) } else { offset += 1 }
        }
        copy(1)
    }

    /// Copies a text such as `[==[ … ]==]`. Returns false if none begins here.
    private mutating func copyLongBrackets() -> Bool {
        guard let level = bracketLevel("[") else { return false }
        copy(level + 2)
        while offset < source.count, bracketLevel("]") != level { copy(1) }
        copy(level + 2)
        return true
    }

    /// Returns the number of equal signs between two brackets; nil if the source does not continue in this way.
    private func bracketLevel(_ bracket: Unicode.Scalar) -> Int? {
        guard offset < source.count, source[offset] == bracket else { return nil }
        var end = offset + 1
        while end < source.count, source[end] == "=" { end += 1 }
        return end < source.count && source[end] == bracket ? end - offset - 1 : nil
    }

    private func continues(with text: StaticString) -> Bool { source.has(text, at: offset) }

    private mutating func copy(_ count: Int) {
        let end = min(source.count, offset + count)
        output.append(source[offset..<end])
        offset = end
    }

    private mutating func copy(while isIncluded: (UInt8) -> Bool) {
        var end = offset
        while end < source.count, isIncluded(source[end]) { end += 1 }
        copy(end - offset)
    }
}
