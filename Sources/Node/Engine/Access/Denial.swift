// Why the ACL rules deny a command, and the error texts.

public import ApusCommands
public import ApusProtocol

public struct Denial: Sendable {
    /// In the order of the checks.
    public enum Reason: Comparable, Hashable, Sendable {
        case database, command, key, channel

        var name: String {
            switch self {
            case .database: "database"
            case .command: "command"
            case .key: "key"
            case .channel: "channel"
            }
        }
    }

    /// The origin of a call.
    public enum Context: String, Sendable {
        /// The client has just sent it, even if it is going to be queued.
        case toplevel
        /// EXEC runs it.
        case multi
        case lua
    }

    let reason: Reason
    /// The position of the forbidden argument; 0 for the command as a whole.
    let position: Int

    func object(_ command: Command, _ arguments: Arguments) -> [UInt8] {
        position == 0 ? Array(command.name.utf8) : arguments[position].array
    }

    /// The reply of ACL DRYRUN.
    public func explanation(_ user: User, _ command: Command, _ arguments: Arguments, followsRedis70: Bool) -> String {
        let subject = followsRedis70 ? "This user" : "User \(user.name.shown)"
        let object = object(command, arguments).shown
        guard reason != .database else { return "\(subject) has no permissions to access database \(object)" }
        return
            "\(subject) has no permissions to \(reason == .command ? "run" : "access") the '\(object)' \(reason.name)"
    }

    /// The error with its code.
    func error(_ user: User, _ command: Command, in context: Context, followsRedis70: Bool) -> String {
        let isOld = followsRedis70 && reason != .database
        switch context {
        case .toplevel: return "NOPERM " + (isOld ? oldText(command) : text(user, command))
        case .lua: return "ERR " + (isOld ? oldTextInScript : "ACL failure in script: " + text(user, command))
        case .multi:
            return "NOPERM ACLs rules changed between the moment the transaction was accumulated and the EXEC call. "
                + "This command is no longer allowed for the following reason: " + textInTransaction
        }
    }

    private func text(_ user: User, _ command: Command) -> String {
        switch reason {
        case .database: "No permissions to access database"
        case .command: "User \(user.name.shown) has no permissions to run the '\(command.name)' command"
        case .key, .channel: "No permissions to access a \(reason.name)"
        }
    }

    private var textInTransaction: String {
        switch reason {
        case .database: "no permission"
        case .command: "no permission to execute the command or subcommand"
        case .key: "no permission to touch the specified keys"
        case .channel: "no permission to access one of the channels used as arguments"
        }
    }

    private func oldText(_ command: Command) -> String {
        reason == .command
            ? "this user has no permissions to run the '\(command.name)' command"
            : "this user has no permissions to access one of the \(reason.name)s used as arguments"
    }

    private var oldTextInScript: String {
        let action =
            switch reason {
            case .database, .command: "run this command or subcommand"
            case .key: "access at least one of the keys mentioned in the command arguments"
            case .channel: "publish to the channel mentioned in the command"
            }
        return "The user executing the script can't " + action
    }
}
