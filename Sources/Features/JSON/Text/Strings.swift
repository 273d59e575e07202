// Converts between the content of strings and their canonical text.

internal import ApusProtocol

extension [UInt8] {
    /// Appends a character of a string. Only quotes, backslashes and control characters get an escape.
    mutating func append(escaping scalar: Unicode.Scalar) {
        switch scalar {
        case "\"", "\\": self += [.backslash, UInt8(ascii: scalar)]
        case "\u{8}": self += #"\b"#.utf8
        case "\u{c}": self += #"\f"#.utf8
        case "\n": self += #"\n"#.utf8
        case "\r": self += #"\r"#.utf8
        case "\t": self += #"\t"#.utf8
        case ..<" ": self += (#"\u"# + UInt16(scalar.value).hexText).utf8
        default: self += scalar.utf8
        }
    }

    /// Appends a string with its quotes.
    mutating func append(quoting text: String) {
        append(.quote)
        for scalar in text.unicodeScalars { append(escaping: scalar) }
        append(.quote)
    }
}

extension Bytes {
    /// Lends the content of a string, whose canonical text without quotes these bytes are.
    func withUnescaped<Result>(_ body: (Bytes) -> Result) -> Result {
        var offset = endOfPlainBytes(from: 0)
        guard offset < count else { return body(self) }
        var content = self[0..<offset].array
        while let escape = JSONEscape(in: self, at: offset) {
            let start = offset + escape.byteCount
            offset = endOfPlainBytes(from: start)
            content += escape.scalar.utf8
            content.append(self[start..<offset])
        }
        return content.withBytes(body)
    }

    /// Returns the length of the character of several bytes at `offset`; nil if it is not valid UTF-8.
    ///
    /// - Source: RFC 3629, section 4.
    func lengthOfCharacter(at offset: Int) -> Int? {
        let (length, second): (Int, ClosedRange<UInt8>) =
            switch self[offset] {
            case 0xC2...0xDF: (2, 0x80...0xBF)
            case 0xE0: (3, 0xA0...0xBF)
            case 0xED: (3, 0x80...0x9F)
            case 0xE1...0xEF: (3, 0x80...0xBF)
            case 0xF0: (4, 0x90...0xBF)
            case 0xF1...0xF3: (4, 0x80...0xBF)
            case 0xF4: (4, 0x80...0x8F)
            default: (0, 0...0)
            }
        guard length > 0, length <= count - offset, second.contains(self[offset + 1]),
            (2..<length).allSatisfy({ self[offset + $0] & 0xC0 == 0x80 })
        else { return nil }
        return length
    }
}
