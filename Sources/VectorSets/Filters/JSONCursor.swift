// Reads the values that a filter uses, from JSON or from the filter's own text. It allocates nothing, and reads only as
// far as it must, so it does not notice an error after the wanted member.

internal import ApusCommands
internal import ApusProtocol

struct JSONCursor {
    private let text: Bytes
    var offset = 0

    init(_ text: Bytes) { self.text = text }

    /// The next byte after white space; nil at the end.
    @inline(__always)
    mutating func peek() -> UInt8? {
        while offset < text.count {
            let byte = text[offset]
            guard byte == UInt8(ascii: " ") || byte &- 9 <= 4 else { return byte }
            offset += 1
        }
        return nil
    }

    /// Passes the next byte if it is `character`.
    @inline(__always)
    mutating func take(_ character: Unicode.Scalar) -> Bool {
        guard peek() == UInt8(ascii: character) else { return false }
        offset += 1
        return true
    }

    /// Passes the bytes that `belongs` accepts, and returns them.
    @inline(__always)
    mutating func take(while belongs: (UInt8) -> Bool) -> Bytes {
        let start = offset
        while offset < text.count, belongs(text[offset]) { offset += 1 }
        return text[start..<offset]
    }

    /// Returns a member of the object at the cursor. Nil if it is missing, or is an object itself.
    mutating func member(_ name: Bytes) -> FilterValue? {
        guard take("{") else { return nil }
        repeat {
            guard let key = string(), take(":") else { return nil }
            if FilterValue.areEqual(key, name) { return value() }
            guard skipValue() else { return nil }
        } while take(",")
        return nil
    }

    /// Reads a value that is not an object.
    mutating func value() -> FilterValue? {
        switch peek() {
        case nil: return nil
        case UInt8(ascii: "\""), UInt8(ascii: "'"): return string().map { .text($0) }
        case UInt8(ascii: "["):
            let start = offset
            return skipNested() ? .list(text[start..<offset]) : nil
        case UInt8(ascii: "t"), UInt8(ascii: "f"), UInt8(ascii: "n"):
            let word = take(while: \.isLetter)
            return word.isWord("true")
                ? .number(1) : word.isWord("false") ? .number(0) : word.isWord("null") ? .null : nil
        default: return number().map { .number($0) }
        }
    }

    /// Reads a number. A sign belongs to it only at its beginning or after an `e`.
    private mutating func number() -> Double? {
        var allowsSign = true
        let word = take { byte in
            defer { allowsSign = byte | 0x20 == UInt8(ascii: "e") }
            if byte == UInt8(ascii: "-") || byte == UInt8(ascii: "+") { return allowsSign }
            return byte.isDigit || byte == UInt8(ascii: ".") || byte | 0x20 == UInt8(ascii: "e")
        }
        return parseInteger(word).map(Double.init) ?? parseDouble(word, isSaturating: true)
    }

    /// Reads a string in double or single quotes, and returns it without them, but with its escapes.
    private mutating func string() -> Bytes? {
        guard let quote = peek(), quote == UInt8(ascii: "\"") || quote == UInt8(ascii: "'") else { return nil }
        var end = offset + 1
        while end < text.count, text[end] != quote { end += text[end] == UInt8(ascii: "\\") ? 2 : 1 }
        guard end < text.count else { return nil }
        return text[exchange(&offset, with: end + 1) + 1..<end]
    }

    /// Passes any value. Returns false if there is none.
    mutating func skipValue() -> Bool { peek() == UInt8(ascii: "{") ? skipNested() : value() != nil }

    /// Passes a list or an object. It counts brackets, so no depth needs a stack.
    private mutating func skipNested() -> Bool {
        var depth = 0
        while let byte = peek() {
            if byte == UInt8(ascii: "\"") || byte == UInt8(ascii: "'") {
                guard string() != nil else { return false }
                continue
            }
            offset += 1
            if byte == UInt8(ascii: "[") || byte == UInt8(ascii: "{") { depth += 1 }
            if byte == UInt8(ascii: "]") || byte == UInt8(ascii: "}") { depth -= 1 }
            if depth == 0 { return true }
        }
        return false
    }
}

extension UInt8 {
    var isDigit: Bool { self &- UInt8(ascii: "0") < 10 }
    var isLetter: Bool { (self | 0x20) &- UInt8(ascii: "a") < 26 }
}
