// The replies to commands, as Swift values.

/// The reply to a command. Its form is that of RESP3: HGETALL returns a map, and ZSCORE a double.
///
/// Literals make replies easy to compare: `reply == "OK"`, `reply == ["a", 1]`.
public enum ApusReply: Hashable, Sendable {
    /// No value, as for a missing key.
    case null
    /// A value or a status such as `OK`. It need not be UTF-8.
    case string([UInt8])
    case integer(Int)
    case double(Double)
    case boolean(Bool)
    /// An array or a set.
    case array([ApusReply])
    case map([ApusReply: ApusReply])
    /// An error inside an array, as in the reply to EXEC. A call throws other errors.
    case error(String)

    /// The text of a string; nil for other replies. Bytes that are not UTF-8 are replaced by U+FFFD.
    public var string: String? { bytes.map { String(decoding: $0, as: UTF8.self) } }

    /// The bytes of a string; nil for other replies.
    public var bytes: [UInt8]? { if case .string(let bytes) = self { bytes } else { nil } }

    /// An integer, or a string that spells one; nil for other replies.
    public var integer: Int? { if case .integer(let number) = self { number } else { string.flatMap { Int($0) } } }

    /// A double, an integer, or a string that spells a number; nil for other replies.
    public var double: Double? {
        switch self {
        case .double(let number): number
        case .integer(let number): Double(number)
        default: string.flatMap { Double($0) }
        }
    }

    /// The elements of an array; nil for other replies.
    public var array: [ApusReply]? { if case .array(let elements) = self { elements } else { nil } }

    /// The pairs of a map; nil for other replies.
    public var map: [ApusReply: ApusReply]? { if case .map(let pairs) = self { pairs } else { nil } }
}

extension ApusReply: ExpressibleByStringInterpolation, ExpressibleByIntegerLiteral, ExpressibleByFloatLiteral,
    ExpressibleByArrayLiteral, ExpressibleByDictionaryLiteral
{
    public init(stringLiteral text: String) { self = .string(Array(text.utf8)) }
    public init(integerLiteral number: Int) { self = .integer(number) }
    public init(floatLiteral number: Double) { self = .double(number) }
    public init(arrayLiteral elements: ApusReply...) { self = .array(elements) }
    public init(dictionaryLiteral pairs: (ApusReply, ApusReply)...) { self = .map(Dictionary(pairs) { $1 }) }
}

extension ApusReply: CustomStringConvertible {
    public var description: String {
        switch self {
        case .null: "null"
        case .string(let bytes): String(decoding: bytes, as: UTF8.self).debugDescription
        case .integer(let number): number.description
        case .double(let number): number.description
        case .boolean(let value): value.description
        case .array(let elements): elements.description
        case .map(let pairs): pairs.description
        case .error(let text): "error(\(text.debugDescription))"
        }
    }
}
