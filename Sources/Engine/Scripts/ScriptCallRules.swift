// Which commands a script may call, wherever they run.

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

    @inline(__always)
    func refusal(of command: Command, _ arguments: Arguments) -> String? {
        guard command.arity.allows(arguments.count) else {
            return "ERR Wrong number of args calling Redis command from script"
        }
        return isAllowed(command) ? nil : Self.forbiddenText
    }

    @inline(__always)
    private func isAllowed(_ command: Command) -> Bool {
        if command.traits.contains(.migratesKeys) { return false }
        // Since Redis 7.2, commands that could wait are allowed, and reply at once.
        if executor.followsRedis70, command.traits.contains(.notInScriptsOfRedis70) { return false }
        guard command.flags.contains(.noscript) else { return true }
        return executor.core.scripts.allowsDebugging && session.mayDebug
            && command.traits.contains(.forDebuggingScripts)
    }
}
