// Reads and writes the escapes in JSON strings.

/// An escape such as `\n` or `\u00e4`. A surrogate pair counts as one escape.
public struct JSONEscape {
    public let scalar: Unicode.Scalar
    public let byteCount: Int

    /// The length of an escape with four digits.
    public static let codeUnitByteCount = 6

    /// Returns nil if no valid escape begins at `offset`.
    public init?(in text: Bytes, at offset: Int) {
        guard offset + 1 < text.count, text[offset] == UInt8(ascii: "\\") else { return nil }
        if let named = Self.scalar(named: Unicode.Scalar(text[offset + 1])) {
            scalar = named
            byteCount = 2
            return
        }
        guard let first = Self.codeUnit(in: text, at: offset) else { return nil }
        if let single = Unicode.Scalar(first) {
            scalar = single
            byteCount = Self.codeUnitByteCount
            return
        }
        guard let second = Self.codeUnit(in: text, at: offset + Self.codeUnitByteCount),
            UTF16.isLeadSurrogate(first), UTF16.isTrailSurrogate(second),
            let pair = String(decoding: [first, second], as: UTF16.self).unicodeScalars.first
        else { return nil }
        scalar = pair
        byteCount = 2 * Self.codeUnitByteCount
    }

    /// Returns the number in an escape such as `\u00e4`. It may be half of a surrogate pair.
    public static func codeUnit(in text: Bytes, at offset: Int) -> UInt16? {
        let end = offset + codeUnitByteCount
        guard end <= text.count, text[offset] == UInt8(ascii: "\\"), text[offset + 1] == UInt8(ascii: "u") else {
            return nil
        }
        var unit: UInt16 = 0
        for place in offset + 2..<end {
            guard let digit = hexDigit(text[place]) else { return nil }
            unit = unit << 4 | UInt16(digit)
        }
        return unit
    }

    /// Writes the shortest escape for an ASCII character.
    public static func write(_ byte: UInt8, to output: ReplyBuffer) {
        output.append(byte: UInt8(ascii: "\\"))
        switch Unicode.Scalar(byte) {
        case "\"", "\\", "/": output.append(byte: byte)
        case "\u{8}": output.append("b")
        case "\u{c}": output.append("f")
        case "\n": output.append("n")
        case "\r": output.append("r")
        case "\t": output.append("t")
        default: output.append("u" + UInt16(byte).hexText)
        }
    }

    private static func scalar(named letter: Unicode.Scalar) -> Unicode.Scalar? {
        switch letter {
        case "\"", "\\", "/": letter
        case "b": "\u{8}"
        case "f": "\u{c}"
        case "n": "\n"
        case "r": "\r"
        case "t": "\t"
        default: nil
        }
    }
}
