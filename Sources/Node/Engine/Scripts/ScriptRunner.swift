// Runs scripts on one worker.
//
// A script is like a transaction: its partitions stay locked, its commands take the usual steps, and their changes are
// recorded together at the end. `ScriptRunner+Commands` has the rules for these commands.

internal import ApusCommands
internal import ApusKeyspace
public import ApusProtocol
internal import ApusScripting
internal import Synchronization

/// Thread: the worker's.
final class ScriptRunner {
    /// The state of a running script. It retains nothing, so that each command can copy it cheaply.
    struct Run {
        let flags: ScriptFlags?
        /// The command that has started the script. The command table keeps it alive.
        @safe unowned(unsafe) let command: Command
        @safe unowned(unsafe) let environment: ScriptEnvironment
        let arguments: Arguments
        /// The database of the declared keys.
        let database: Int
        let isReadOnly: Bool
        /// Whether commands that need memory are refused until the first write.
        let isOutOfMemory: Bool
        /// The same for single databases.
        let fullDatabases: [DatabaseLimit]
        /// In a cluster, the slot of the declared keys. If none were declared, the slot of the first key that a command
        /// has used.
        var slot: Int?
        var hasWritten = false
        /// The first result of TIME, in Unix microseconds.
        var time: Int64?
    }

    @safe unowned(unsafe) let executor: Executor
    var run: Run?
    private(set) var script: Script?
    /// The slots of the running script's declared keys, once it has used another than the first.
    var declaredSlots: Set<Int>?
    /// The declared keys themselves, once a command has needed them.
    var declaredKeys: Set<HashableBytes>?
    /// The running script, once it has exceeded `busy-reply-threshold`.
    private(set) var slow: SlowScript?
    /// Holds the client's replies while a script runs, because the script's commands write to the executor's buffer.
    private let clientReply = ReplyBuffer(capacity: 1024)
    private var environments = LuaEnvironments()
    /// The value of the processor's counter at which `pollScript` must act.
    private var deadline = UInt64.max
    /// The value of that counter from which on the script is slow.
    private var slowFrom = UInt64.max
    /// The value of that counter from which on the script is long.
    private var longFrom = UInt64.max
    /// Whether the running script is counted in `ScriptRegistry.longCount`.
    private var isLong = false

    /// The time limit of FUNCTION LOAD, as in Redis.
    private static let newLibraryMilliseconds: Int64 = 500
    /// The worker serves other clients this often while a script is slow.
    private static let turnMilliseconds: Int64 = 1
    /// From this time on a script is long: INFO and METRICS are answered, although other commands still wait.
    private static let longMilliseconds: Int64 = 250

    /// With `concurrent-scripts`, the worker serves commands on other keys this often.
    private static let concurrentTurnMicroseconds: Int64 = 200

    private let longTicks: UInt64
    private let concurrentTurnTicks: UInt64

    init(_ executor: Executor) {
        self.executor = executor
        longTicks = executor.core.ticks.ticks(microseconds: Self.longMilliseconds * 1000)
        concurrentTurnTicks = executor.core.ticks.ticks(microseconds: Self.concurrentTurnMicroseconds)
    }

    // MARK: Compiling

    private func programs(_ kind: ScriptEnvironment.Kind) -> CompiledPrograms {
        environments.programs(kind, host: self, executor)
    }

    /// Compiles a script at its first use on this worker.
    func compile(_ script: Script) throws(ScriptError) -> (environment: ScriptEnvironment, code: LuaReference) {
        let programs = programs(script.program.kind)
        if let code = programs.code(of: script) { return (programs.environment, code) }
        deadline = ticks(inMilliseconds: LuaEnvironments.knownLibraryMilliseconds)
        let code = try programs.compile(script.program)
        return (programs.environment, code[script.index])
    }

    /// - Parameter isKnown: whether the source comes from a file or from the primary.
    func loadLibrary(_ source: Bytes, isKnown: Bool) throws(ScriptError) -> Program {
        let programs = programs(.functions)
        deadline = ticks(
            inMilliseconds: isKnown ? LuaEnvironments.knownLibraryMilliseconds : Self.newLibraryMilliseconds
        )
        return try programs.loadLibrary(source)
    }

    /// No script may be running.
    func sweep() { environments.sweep() }

    var usedBytes: (scripts: Int, functions: Int) { environments.usedBytes }

    // MARK: Running

    /// Runs a script for the executor's command, whose keys begin at `arguments[3]`.
    func run(_ script: Script, keyCount: Int, _ call: Call, _ session: Session) throws(ScriptError) {
        let executor = executor
        let (command, arguments) = (call.command, call.arguments)
        let (environment, code) = try compile(script)
        if script.isNew { executor.core.scripts.add(script.program, from: .eval) }
        try script.checkFlags(
            for: command,
            isInCluster: executor.isClusterEnabled && !session.isRouted,
            isStale: executor.obstacles.contains(.stale)
        )
        self.script = script
        run = Run(
            flags: script.flags,
            command: command,
            environment: environment,
            arguments: arguments,
            database: call.database,
            isReadOnly: script.isReadOnly(under: command),
            isOutOfMemory: script.flags == nil
                && executor.frame.limits?.isOutOfMemory ?? executor.isOutOfMemory,
            fullDatabases: !executor.settings.limitsDatabases || script.flags?.contains(.allowOutOfMemory) == true
                ? [] : executor.frame.limits?.fullDatabases ?? executor.databaseLimiter.fullDatabases(for: session),
            slot: keyCount > 0 && executor.isClusterEnabled
                ? executor.placement.slot(of: arguments[3], in: call.database) : nil
        )
        slowFrom = executor.meter.lastReading &+ executor.settings.busyTicks
        longFrom = min(slowFrom, executor.meter.lastReading &+ longTicks)
        deadline = isConcurrent ? executor.meter.lastReading &+ concurrentTurnTicks : longFrom
        let isCounted = executor.setAside(command, of: session, keepingRepliesIn: clientReply) {
            environment.run(code, name: script.name, arguments.from(3), keyCount: keyCount, to: clientReply)
        }
        if let slow { end(slow) }
        if isLong { setLong(false) }
        if let slot = run?.slot { executor.frame.scriptedSlot = slot }
        (run, self.script, slow) = (nil, nil, nil)
        if declaredSlots != nil { declaredSlots = nil }
        if declaredKeys != nil { declaredKeys = nil }
        if executor.frame.tentative?.isAbandoned == true {
            executor.reply.hasNewError = false
        } else if isCounted {
            executor.meter.countFailure(
                of: command.index,
                from: executor.session?.isRemote == true ? .gateway : executor.source(of: nil)
            )
            executor.reply.hasNewError = false
        }
        // Now record the changes, and serve the clients that wait for them.
        if call.isObserved { call.mustHandleWaits = true }
    }

    /// No client sees this error.
    static let undoneText = "The script was undone"

    /// Ends the script, so that its `TentativeRun` is undone.
    func abandon() {
        executor.frame.tentative?.isAbandoned = true
        run?.environment.abort(Self.undoneText)
    }

    // MARK: Slow scripts

    static let killedText = "Script killed by user with SCRIPT KILL..."

    func pollScript() -> String? {
        guard !executor.host.hasEnded else {
            // No reply may confirm the other commands of a transaction, because their changes are lost.
            executor.session?.obstacles.insert(.killed)
            return "The node has stopped"
        }
        guard executor.core.ticks.now() >= deadline else { return nil }
        guard let run, let script else { return "FUNCTION LOAD timeout" }
        if !isLong, executor.core.ticks.now() >= longFrom { setLong(true) }
        if slow == nil, executor.core.ticks.now() >= slowFrom { slow = announce(script, run) }
        let isConcurrent = isConcurrent
        executor.serveOthers(sleeps: false, includingClients: isConcurrent)
        guard slow?.isKilled != true else { return Self.killedText }
        deadline =
            isConcurrent
            ? executor.core.ticks.now() &+ concurrentTurnTicks : ticks(inMilliseconds: Self.turnMilliseconds)
        return nil
    }

    /// Whether commands on other keys can run beside the running script.
    private var isConcurrent: Bool {
        executor.core.runsScriptsConcurrently && executor.call.hold.set != executor.core.partitions.all
    }

    func ticks(inMilliseconds milliseconds: Int64) -> UInt64 {
        executor.core.ticks.now() &+ executor.core.ticks.ticks(microseconds: milliseconds * 1000)
    }

    private func setLong(_ isLong: Bool) {
        self.isLong = isLong
        executor.core.scripts.longCount.add(isLong ? 1 : -1, ordering: .relaxed)
        executor.core.scripts.stalledCount.add(isLong ? 1 : -1, ordering: .relaxed)
    }

    /// Tells all workers that the script is slow.
    private func announce(_ script: Script, _ run: Run) -> SlowScript {
        let slow = SlowScript(
            script,
            arguments: run.arguments.arrays,
            startTime: executor.now,
            partitions: executor.call.hold.set,
            isKillable: !run.hasWritten && !executor.isReplaying
        )
        executor.report(slow.logLine(at: executor.host.steadyMilliseconds))
        executor.core.conditions.change { $0.slowScripts.append(slow) }
        return slow
    }

    private func end(_ slow: SlowScript) {
        executor.core.conditions.change { $0.slowScripts.removeAll { $0 === slow } }
        executor.confirmConditions()
    }
}

extension Executor {
    /// The result of TIME, in Unix microseconds. Since Redis 7.2, it does not change within a script.
    public func timeForClient() -> Int64 {
        guard isInScript, !followsRedis70 else { return host.unixMicroseconds }
        if let context = frame.context { return context.time }
        let time = scriptRunner.run?.time ?? host.unixMicroseconds
        scriptRunner.run?.time = time
        return time
    }

    /// Runs `body` with a separate reply buffer. Afterwards, restores the running command and undoes the script's
    /// SELECT, READONLY and ASKING.
    fileprivate func setAside(
        _ command: Command,
        of session: Session,
        keepingRepliesIn clientReply: ReplyBuffer,
        _ body: () -> Bool
    ) -> Bool {
        let (arguments, database) = (call.arguments, call.database)
        let (isReadOnly, isAsking) = (session.isReadOnly, session.obstacles.contains(.asking))
        let caller = frame.enterScript()
        reply.exchange(with: clientReply)
        (reply.limit, clientReply.hasNewError) = (settings.scriptByteLimit, false)
        let result = body()
        reply.clear()
        reply.exchange(with: clientReply)
        frame.leaveScript(to: caller)
        (call.database, session.database, session.lastCommand) = (database, database, command)
        session.isReadOnly = isReadOnly
        if !isAsking { session.obstacles.remove(.asking) }
        call.effects?.readers = .all
        call.restore(command, arguments)
        return result
    }

    /// The memory of this worker's two Lua environments, in bytes.
    public var luaBytes: (scripts: Int, functions: Int) { scriptRunner.usedBytes }

    /// Stores the script of a forwarded EVAL, so that EVALSHA can run it on any shard.
    public func rememberScript(_ source: Bytes) {
        guard !isStalled, let script = try? core.scripts.script(source, as: .source), script.isNew,
            (try? scriptRunner.compile(script)) != nil
        else { return }
        core.scripts.add(script.program, from: .eval)
    }

    /// Frees the code of removed scripts and libraries. Called at each tick.
    public func sweepScripts() { scriptRunner.sweep() }

}
