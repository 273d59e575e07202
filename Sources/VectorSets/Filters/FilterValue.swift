// The values in a filter, and how Redis compares values of different types.

internal import ApusProtocol

/// Memory: the bytes are lent from the filter or from the attributes.
enum FilterValue {
    case null
    /// Booleans are the numbers 1 and 0.
    case number(Double)
    /// A string without its quotes, but with its escapes.
    case text(Bytes)
    /// The source of a list, with its brackets.
    case list(Bytes)

    init(_ isTrue: Bool) { self = .number(isTrue ? 1 : 0) }

    var isTrue: Bool {
        switch self {
        case .null: false
        case .number(let number): number != 0
        case .text(let text): !text.isEmpty
        case .list: true
        }
    }

    /// The value in arithmetic. Everything that is no number, and no text of a number, counts as 0.
    var number: Double {
        switch self {
        case .number(let number): return number
        case .text(let text):
            var cursor = JSONCursor(text)
            _ = cursor.peek()
            return parseDouble(text[cursor.offset..<text.count], isSaturating: true, allowsHexadecimal: true) ?? 0
        case .null, .list: return 0
        }
    }

    func equals(_ other: FilterValue) -> Bool {
        switch (self, other) {
        case (.text(let one), .text(let other)): Self.areEqual(one, other)
        case (.null, .null): true
        case (.null, _), (_, .null): false
        default: number == other.number
        }
    }

    /// Whether this is an element of a list, or a part of a text.
    func isIn(_ other: FilterValue) -> Bool {
        switch (self, other) {
        case (.text(let part), .text(let whole)):
            return Self.withoutEscapes(part) { part in Self.withoutEscapes(whole) { $0.contains(part) } }
        case (_, .list(let source)):
            var cursor = JSONCursor(source)
            guard cursor.take("[") else { return false }
            repeat {
                guard let element = cursor.value() else { return false }
                if equals(element) { return true }
            } while cursor.take(",")
            return false
        default: return false
        }
    }

    // MARK: Escapes

    static func areEqual(_ one: Bytes, _ other: Bytes) -> Bool {
        withoutEscapes(one) { one in withoutEscapes(other) { $0.count == one.count && $0.order(one) == 0 } }
    }

    @inline(__always)
    private static func withoutEscapes(_ text: Bytes, _ body: (Bytes) -> Bool) -> Bool {
        (0..<text.count).contains { text[$0] == UInt8(ascii: "\\") } ? unescaped(text).withBytes(body) : body(text)
    }

    private static func unescaped(_ text: Bytes) -> [UInt8] {
        let controls: [UInt8: UInt8] = [0x62: 0x08, 0x66: 0x0C, 0x6E: 0x0A, 0x72: 0x0D, 0x74: 0x09]  // b f n r t
        var (result, offset) = ([UInt8](), 0)
        while offset < text.count {
            // Two units in a row may be one character.
            var units: [UInt16] = []
            while let unit = unit(in: text, at: offset) {
                units.append(unit)
                offset += 6
            }
            if !units.isEmpty {
                result += String(decoding: units, as: UTF16.self).utf8
            } else if text[offset] == UInt8(ascii: "\\"), offset + 1 < text.count {
                result.append(controls[text[offset + 1]] ?? text[offset + 1])
                offset += 2
            } else {
                result.append(text[offset])
                offset += 1
            }
        }
        return result
    }

    /// The number in an escape of the form `\u00e9`.
    private static func unit(in text: Bytes, at offset: Int) -> UInt16? {
        guard offset + 6 <= text.count, text[offset] == UInt8(ascii: "\\"), text[offset + 1] == UInt8(ascii: "u") else {
            return nil
        }
        let digits = (offset + 2..<offset + 6).compactMap { hexDigit(text[$0]) }
        return digits.count == 4 ? digits.reduce(0) { $0 << 4 | UInt16($1) } : nil
    }
}
