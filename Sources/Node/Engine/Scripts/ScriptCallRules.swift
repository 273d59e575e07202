// Finds the command that a script calls, wherever it runs. `Admission` decides whether it may run.

internal import ApusCommands
internal import ApusProtocol

struct ScriptCallRules {
    static let unknownCommandText = "ERR Unknown Redis command called from script"
    static let forbiddenText = "ERR This Redis command is not allowed from script"
    static let largeReplyText = "ERR The reply exceeds 'script-memory-limit'"

    let executor: Executor
    let session: Session

    @inline(__always)
    func command(for arguments: Arguments) -> Command? {
        guard let command = executor.table(of: session).command(for: arguments),
            !command.lacksSubcommand(for: arguments)
        else { return nil }
        return command
    }
}
