// Turns the parser's replies into those of the public interface.

internal import ApusLink

extension ApusReply {
    init(_ reply: Reply) {
        self =
            switch reply {
            case .null: .null
            case .string(let bytes): .string(bytes)
            case .integer(let number): .integer(number)
            case .double(let number): .double(number)
            case .boolean(let truth): .boolean(truth)
            case .error(let text): .error(text)
            case .array(let elements): .array(elements.map(ApusReply.init))
            case .map(let elements):
                .map(
                    Dictionary(
                        stride(from: 1, to: elements.count, by: 2).map {
                            (ApusReply(elements[$0 - 1]), ApusReply(elements[$0]))
                        }
                    ) { $1 }
                )
            }
    }
}
