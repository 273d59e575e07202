// Tells the changes in a log from the commands that only structure it, or that pass through it.

internal import ApusCommands
package import ApusProtocol

package enum LogVerb: Sendable {
    /// Its argument, if it has one, is a `LogRecord`.
    case ping
    case select
    case multi
    case exec
    /// A command for a replica or its subscribers, which leaves the data as they are.
    case message
    case change

    /// - Parameter name: the original name of a command, in any case.
    package init(_ name: Bytes) {
        switch name.count {
        case 4 where name.isWord("PING"): self = .ping
        case 4 where name.isWord("EXEC"): self = .exec
        case 5 where name.isWord("MULTI"): self = .multi
        case 6 where name.isWord("SELECT"): self = .select
        case 7 where name.isWord("PUBLISH") || name.isWord("CLUSTER"),
            8 where name.isWord("SPUBLISH") || name.isWord("REPLCONF"):
            self = .message
        default: self = .change
        }
    }
}
