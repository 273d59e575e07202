// Decides which commands a script may call, on this node or across shards.

internal import ApusCommands
internal import ApusProtocol

extension Admission {
    @inline(__always)
    func scriptRefusal(of work: WorkUnit, _ arguments: Arguments, by script: CallingScript) -> CommandRefusal? {
        let (flags, runsHere) = (work.command.flags, script.remoteDatabase == nil)
        guard work.command.arity.allows(arguments.count) else { return .wrongArityInScript }
        guard isAllowedInScripts(work.command, work.session) else { return .forbiddenInScripts }
        // For a script across shards, the owners of the keys check the state of their nodes.
        if runsHere, executor.obstacles.contains(.stale), !flags.contains(.stale) {
            return CommandRefusal(.notPrimary, "ERR Can not execute the command on a stale replica")
        }
        if let denial = denial(of: work) { return denial }
        if script.isReadOnly, !flags.isDisjoint(with: [.write, .mayReplicate]) { return .readOnlyScript }
        // A script that has begun to write is not stopped, which would leave it half done.
        guard flags.contains(.write), !script.hasWritten else { return nil }
        guard runsHere,
            let refusal = executor.frame.limits.map(\.refusal)
                ?? executor.adopted.refusalOfWrites(for: work.session, isInCache: executor.isInCache(work))
        else { return memoryRefusal(of: work) }
        executor.frame.limits?.hasRefused = true
        return refusal
    }

    @inline(__always)
    private func isAllowedInScripts(_ command: Command, _ session: Session) -> Bool {
        if command.traits.contains(.migratesKeys) { return false }
        // Since Redis 7.2, commands that could wait are allowed, and reply at once.
        if executor.followsRedis70, command.traits.contains(.notInScriptsOfRedis70) { return false }
        guard command.flags.contains(.noscript) else { return true }
        return executor.core.scripts.allowsDebugging && session.mayDebug
            && command.traits.contains(.forDebuggingScripts)
    }
}
