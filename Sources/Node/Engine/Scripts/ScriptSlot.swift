// The place in which a worker runs one script at a time, and the state of the worker while it is stalled.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScripting

/// Thread: the worker's.
struct ScriptSlot {
    private var runner: ScriptRunner?
    private var recent = RecentScripts()
    /// Whether the worker serves others while its present work waits (`Executor+Stalls`).
    private(set) var isStalled = false
    /// The replies so far of the session whose command is stalled.
    private let stalledReply = ReplyBuffer(capacity: 1024)

    /// Returns the worker's runner. The first call creates it.
    mutating func runner(for executor: Executor) -> ScriptRunner {
        if let runner { return runner }
        let new = ScriptRunner(executor)
        runner = new
        return new
    }

    /// Returns the same as `ScriptRegistry.script`, but needs no lock for a recent script.
    mutating func script(_ argument: Bytes, as naming: Command.ScriptNaming, in registry: ScriptRegistry)
        throws(ScriptError) -> Script
    {
        try recent.script(argument, as: naming, in: registry)
    }

    /// Sets the content of `reply` aside until `endStall`.
    mutating func beginStall(keeping reply: ReplyBuffer) {
        assert(!isStalled)
        isStalled = true
        reply.exchange(with: stalledReply)
    }

    mutating func endStall(restoring reply: ReplyBuffer) {
        assert(isStalled)
        reply.exchange(with: stalledReply)
        isStalled = false
    }
}
