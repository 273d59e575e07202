// Reads the tokens of JSON. It allocates nothing. The callers build the values, and word the errors.

internal import Glibc

/// A position in a JSON text. Methods that read a token expect that `peek` has passed the white space before it.
///
/// The short methods are inlined, because `cjson.decode` calls them for each token.
///
/// Memory: the text is lent, and so are all results.
public struct JSONScanner {
    /// Deviations from RFC 8259.
    public struct Dialect: OptionSet, Sendable {
        public let rawValue: UInt8

        @inlinable public init(rawValue: UInt8) { self.rawValue = rawValue }

        /// Vertical tabs and form feeds are white space, as in C.
        @inlinable public static var spacesOfC: Dialect { Dialect(rawValue: 1) }
        @inlinable public static var singleQuotes: Dialect { Dialect(rawValue: 2) }
        /// A literal is a whole word, and only its first letter must be lowercase.
        @inlinable public static var literalsAsWords: Dialect { Dialect(rawValue: 4) }
    }

    public enum Literal: Sendable { case `true`, `false`, null }

    public let text: Bytes
    public let dialect: Dialect
    /// `0 ... text.count`
    public var offset = 0

    @inlinable
    public init(_ text: Bytes, dialect: Dialect = []) {
        self.text = text
        self.dialect = dialect
    }

    // MARK: Bytes

    /// The byte at a distance from the offset; zero after the end.
    @inlinable
    public subscript(distance: Int) -> UInt8 {
        UInt(bitPattern: offset &+ distance) < UInt(bitPattern: text.count) ? text[offset &+ distance] : 0
    }

    /// Passes white space, and returns the next byte; nil at the end.
    @inlinable @inline(__always)
    public mutating func peek() -> UInt8? {
        while UInt(bitPattern: offset) < UInt(bitPattern: text.count) {
            let byte = text[offset]
            if byte > UInt8(ascii: " ") { return byte }
            switch Unicode.Scalar(byte) {
            case " ", "\t", "\n", "\r": break
            case "\u{b}", "\u{c}": if !dialect.contains(.spacesOfC) { return byte }
            default: return byte
            }
            offset &+= 1
        }
        return nil
    }

    /// Passes white space, and then the next byte if it is `character`.
    @inlinable @inline(__always)
    public mutating func take(_ character: Unicode.Scalar) -> Bool {
        guard peek() == UInt8(ascii: character) else { return false }
        offset += 1
        return true
    }

    /// Passes the bytes that `belongs` accepts, and returns them.
    @inlinable @inline(__always)
    public mutating func take(while belongs: (UInt8) -> Bool) -> Bytes {
        let (text, start) = (text, offset)
        var end = start
        while end < text.count, belongs(text[end]) { end &+= 1 }
        offset = end
        return text[start..<end]
    }

    // MARK: Literals

    @inlinable @inline(__always)
    public mutating func literal() -> Literal? {
        switch Unicode.Scalar(self[0]) {
        case "t": take(word: "true") ? .true : nil
        case "f": take(word: "false") ? .false : nil
        case "n": take(word: "null") ? .null : nil
        default: nil
        }
    }

    /// Passes a word of four or five letters, whose first letter the caller has compared.
    @inlinable @inline(__always)
    mutating func take(word: StaticString) -> Bool {
        let word = unsafe Bytes(base: word.utf8Start, count: word.utf8CodeUnitCount)
        guard word.count <= text.count - offset else { return false }
        var ending = text.word32(at: offset + word.count - 4)
        if dialect.contains(.literalsAsWords) {
            guard (self[word.count] | 0x20) &- UInt8(ascii: "a") >= 26 else { return false }
            ending |= 0x2020_2020
        }
        guard ending == word.word32(at: word.count - 4) else { return false }
        offset += word.count
        return true
    }

    // MARK: Numbers

    /// Whether a number begins that C accepts and JSON forbids, such as +1, 01, 0x1, inf or nan.
    public var isAtForbiddenNumber: Bool {
        let start = self[0] == UInt8(ascii: "-") ? 1 : 0
        func lowercased(_ distance: Int) -> Unicode.Scalar { Unicode.Scalar(self[start + distance] | 0x20) }
        switch (lowercased(0), lowercased(1), lowercased(2)) {
        case ("i", "n", "f"), ("n", "a", "n"): return true
        case (_, "x", _), (_, "0"..."9", _): if self[start] == UInt8(ascii: "0") { return true }
        default: break
        }
        return self[0] == UInt8(ascii: "+")
    }

    /// Reads a decimal number. It also accepts +1, 01, 1. and .5. A sign belongs to the number only at its beginning or
    /// after an `e`.
    public mutating func number() -> Double? {
        var allowsSign = true
        let word = take { byte in
            defer { allowsSign = byte | 0x20 == UInt8(ascii: "e") }
            if byte == UInt8(ascii: "-") || byte == UInt8(ascii: "+") { return allowsSign }
            return byte &- UInt8(ascii: "0") < 10 || byte == UInt8(ascii: ".") || byte | 0x20 == UInt8(ascii: "e")
        }
        return parseInteger(word).map(Double.init) ?? parseDouble(word, isSaturating: true)
    }

    /// Reads up to 15 digits that end an element. Nil does not mean that no number follows.
    @inlinable @inline(__always)
    public mutating func shortInteger() -> Int? {
        var (integer, length) = (0, 0)
        while self[length] &- UInt8(ascii: "0") < 10, length < 15 {
            integer = integer &* 10 &+ Int(self[length] &- UInt8(ascii: "0"))
            length &+= 1
        }
        let next = Unicode.Scalar(self[length])
        guard length > 0, next == "," || next == "}" || next == "]" else { return nil }
        offset += length
        return integer
    }

    /// Reads the longest number that `strtod` accepts. A zero byte must follow the text in memory.
    @unsafe
    public mutating func numberOfC() -> Double? {
        let start = unsafe (text.base + offset).assumingMemoryBound(to: CChar.self)
        var end: UnsafeMutablePointer<CChar>?
        let number = unsafe strtod(start, &end)
        let length = unsafe start.distance(to: end.unsafelyUnwrapped)
        offset += length
        return length > 0 ? number : nil
    }

    // MARK: Strings

    @inlinable public var isAtString: Bool {
        self[0] == UInt8(ascii: "\"") || self[0] == UInt8(ascii: "'") && dialect.contains(.singleQuotes)
    }

    /// Reads a string, and returns it without its quotes, but with its escapes, which are not checked.
    public mutating func rawString() -> Bytes? {
        guard isAtString else { return nil }
        let quote = self[0]
        var end = offset + 1
        while end < text.count, text[end] != quote { end += text[end] == UInt8(ascii: "\\") ? 2 : 1 }
        guard end < text.count else { return nil }
        return text[exchange(&offset, with: end + 1) + 1..<end]
    }

    /// Reads inside a string, up to a double quote, a backslash or a zero byte.
    @inlinable @inline(__always)
    public mutating func plainBytes() -> Bytes {
        take { !($0 == UInt8(ascii: "\"") || $0 == UInt8(ascii: "\\") || $0 == 0) }
    }

    /// Decodes inside a string, from an escape up to a double quote, an invalid escape or a zero byte.
    public mutating func unescape(into output: ReplyBuffer) {
        while let escape = JSONEscape(in: text, at: offset) {
            for byte in escape.scalar.utf8 { output.append(byte: byte) }
            offset += escape.byteCount
            output.append(plainBytes())
        }
    }

    // MARK: Skipping

    /// Passes white space and a value. Returns false if there is none. The inside of a container is not checked.
    public mutating func skipValue() -> Bool {
        guard let byte = peek() else { return false }
        if byte == UInt8(ascii: "[") || byte == UInt8(ascii: "{") { return skipContainer() }
        return isAtString ? rawString() != nil : literal() != nil || number() != nil
    }

    /// Counts brackets, so no depth needs a stack.
    private mutating func skipContainer() -> Bool {
        var depth = 0
        while let byte = peek() {
            if isAtString {
                guard rawString() != nil else { return false }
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
