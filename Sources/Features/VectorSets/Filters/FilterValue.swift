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
            var cursor = JSONScanner(forFilter: text)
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
            var cursor = JSONScanner(forFilter: source)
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

    /// Half of a surrogate pair becomes the replacement character. Any other invalid escape loses its backslash.
    private static func unescaped(_ text: Bytes) -> [UInt8] {
        var (result, offset) = ([UInt8](), 0)
        while offset < text.count {
            if let escape = JSONEscape(in: text, at: offset) {
                result += escape.scalar.utf8
                offset += escape.byteCount
            } else if JSONEscape.codeUnit(in: text, at: offset) != nil {
                result += "\u{FFFD}".utf8
                offset += JSONEscape.codeUnitByteCount
            } else {
                if text[offset] == UInt8(ascii: "\\"), offset + 1 < text.count { offset += 1 }
                result.append(text[offset])
                offset += 1
            }
        }
        return result
    }
}
