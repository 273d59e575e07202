// The errors of JSON commands. Those that programs look for have the texts of Redis.

internal import ApusCommands
internal import ApusProtocol

enum JSONError: Error {
    case command(CommandError)
    case invalidText(StaticString, offset: Int)
    case invalidPath(StaticString, offset: Int)
    /// A legacy path selects nothing, or no value of the type `wanted`.
    case noMatch(path: [UInt8], wanted: JSONType?)
    case wrongKind(expected: JSONType, found: JSONType)

    static var wrongType: Self { text("Existing key has wrong Redis type") }
    static var noKey: Self { text("ERR could not perform this operation on a key that doesn't exist") }
    static var needsRoot: Self { text("ERR new objects must be created at the root") }
    static var tooDeep: Self { text("ERR the document would be nested more than 127 levels deep") }
    static var tooLarge: Self { text("ERR the document would be larger than proto-max-bulk-len") }
    static var replyTooLarge: Self { text("ERR the reply would be larger than proto-max-bulk-len") }
    static var tooMuchWork: Self { text("ERR the path needs too much work for a document of this size") }
    static var tooManyMatches: Self { text("ERR the path selects more than 4000000 values") }

    static func text(_ text: StaticString) -> Self { .command(.text(text)) }

    /// Writes the error, or passes it on if the server knows it.
    func answer(to reply: ReplyBuffer) throws(CommandError) {
        switch self {
        case .command(let error): throw error
        case .invalidText(let reason, let offset): reply.error("ERR invalid JSON at offset \(offset): \(reason)")
        case .invalidPath(let reason, let offset): reply.error("ERR invalid path at offset \(offset): \(reason)")
        case .noMatch(let path, let wanted):
            let rest = "' does not exist" + (wanted.map { " or " + Self.complaint(about: $0) } ?? "")
            path.withBytes { reply.error("ERR Path '", quoting: $0, rest) }
        case .wrongKind(let expected, let found):
            reply.error("WRONGTYPE wrong type of path value - expected \(expected.name) but found \(found.name)")
        }
    }

    private static func complaint(about kind: JSONType) -> String {
        switch kind {
        case .integer, .number: "does not contains a number"
        case .boolean: "not a bool"
        case .array, .object: "not an \(kind.name)"
        case .string, .null: "not a \(kind.name)"
        }
    }
}
