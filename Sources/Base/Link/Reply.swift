// A reply of a server as a value, for code that acts as a client.

package import ApusProtocol

/// A reply in RESP2 or RESP3.
package enum Reply: Equatable, Sendable {
    case null
    /// A value or a status such as `OK`.
    case string([UInt8])
    case integer(Int)
    case double(Double)
    case boolean(Bool)
    /// An array or a set.
    case array([Reply])
    /// Names and values in turn, as in RESP2.
    case map([Reply])
    case error(String)

    package var bytes: [UInt8]? { if case .string(let bytes) = self { bytes } else { nil } }

    /// The text of a string; empty for other replies. Bytes that are not UTF-8 are replaced by U+FFFD.
    package var text: String { String(decoding: bytes ?? [], as: UTF8.self) }

    /// An integer, or a string that spells one.
    package var integer: Int? { if case .integer(let number) = self { number } else { Int(text) } }

    package var error: String? { if case .error(let text) = self { text } else { nil } }
    package var errorKind: ErrorKind? { error.flatMap { ErrorKind($0) } }

    /// The elements of an array or a map; none for other replies.
    package var elements: [Reply] {
        switch self {
        case .array(let elements), .map(let elements): elements
        default: []
        }
    }

    /// The values by name, for a map or an array of names and values.
    package var fields: [String: Reply] {
        let elements = elements
        return Dictionary(stride(from: 1, to: elements.count, by: 2).map { (elements[$0 - 1].text, elements[$0]) }) {
            $1
        }
    }

    /// The element at `index`; `null` if there is none.
    package subscript(index: Int) -> Reply { elements.indices.contains(index) ? elements[index] : .null }
}
