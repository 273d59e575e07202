// Marks arguments that logs and monitors must not show, such as passwords.

public import ApusProtocol

/// The positions of a command's secret arguments.
public enum Secrets: Sendable {
    case none
    /// All arguments from this position on.
    case from(Int)
    /// The `count` arguments after each occurrence of the keyword.
    case after(StaticString, count: Int)
    /// The values of name-value pairs that begin at this position, if the function returns true for the name.
    case values(from: Int, ofNames: @Sendable (Bytes) -> Bool)
    /// The arguments for whose position the function returns true.
    case chosen(@Sendable (Int, Arguments) -> Bool)

    /// The text that is shown in place of a secret.
    public static let placeholder: StaticString = "(redacted)"

    /// Whether the argument at `index` is secret.
    public func contains(_ index: Int, of arguments: Arguments) -> Bool {
        switch self {
        case .none: return false
        case .from(let first): return index >= first
        case .after(let word, let count):
            return (max(0, index - count)..<index).contains { arguments[$0].isWord(word) }
        case .values(let first, let isSecret):
            return index > first && (index - first) % 2 == 1 && isSecret(arguments[index - 1])
        case .chosen(let isSecret): return isSecret(index, arguments)
        }
    }
}
