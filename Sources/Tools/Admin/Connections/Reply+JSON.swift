// Replies as JSON.

internal import ApusLink
internal import FoundationEssentials

extension Reply: Encodable {
    /// A string that is not UTF-8 becomes `{"base64": "..."}`, and an error within an array `{"error": "..."}`.
    package func encode(to encoder: any Encoder) throws {
        var container = encoder.singleValueContainer()
        switch self {
        case .null: try container.encodeNil()
        case .string(let bytes) where String(validating: bytes, as: UTF8.self) == nil:
            try container.encode(["base64": Data(bytes).base64EncodedString()])
        case .string: try container.encode(text)
        case .integer(let number): try container.encode(number)
        case .double(let number): try container.encode("\(number)")
        case .boolean(let truth): try container.encode(truth)
        case .array(let elements), .map(let elements): try container.encode(elements)
        case .error(let text): try container.encode(["error": text])
        }
    }
}
