// Runs a script whose calls a floor above takes to the owners of their keys. It locks no partition.

package import ApusCommands
internal import ApusKeyspace
package import ApusProtocol
package import ApusScripting
internal import Synchronization

/// A command of a script or MULTI, which this node has admitted.
package struct ScriptCall {
    package var statement: Statement
    /// The version of RESP for the reply.
    package var version: UInt8
    package var isInScript = false
    package var readers = Effects.Readers.all
    /// Whether a shard without free memory must not run it.
    package var needsMemory = false
    package var use = ReplyUse.whole

    package init(_ statement: Statement, version: UInt8) {
        self.statement = statement
        self.version = version
    }
}

/// The functions with a result may suspend the fiber. If one returns false, the script ends, and cannot catch that.
package protocol ScriptCallRouter: AnyObject {
    /// Whether commands that need memory are refused until the first write, as on a full server.
    var isOutOfMemory: Bool { get }
    /// The same for single databases.
    var fullDatabases: [DatabaseLimit] { get }
    func perform(_ call: ScriptCall, replyingTo reply: ReplyBuffer) -> Bool
    /// Waits for the calls that `perform` has deferred.
    func completeCalls() -> Bool
    /// Lets the worker serve other clients, if the script has had its slice of time.
    func yieldIfDue() -> Bool
    /// The script has exceeded `busy-reply-threshold`.
    func scriptDidBecomeSlow(busyText: String)
}

/// It has Lua states of its own, because other scripts run while this one waits. Thread: the worker's.
package final class ScriptInterpreter {
    private struct Run {
        let statement: Statement
        let script: Script
        let environment: ScriptEnvironment
        let session: Session
        let router: any ScriptCallRouter
        let startTicks: UInt64
        let startTime: Int64
        var database: Int
        var readers = Effects.Readers.all
        var hasWritten = false
    }

    package static let killedText = "ERR " + ScriptRunner.killedText

    @safe private unowned(unsafe) let executor: Executor
    private var environments = LuaEnvironments()
    private let callReply = ReplyBuffer(capacity: 256)
    private var run: Run?
    private var slow: SlowScript?
    /// The value of the processor's counter at which the loading of a library fails.
    private var deadline = UInt64.max

    package init(_ shard: ShardAccess) { executor = shard.executor }

    package var usedBytes: Int { environments.usedBytes.scripts + environments.usedBytes.functions }

    /// Runs EVAL or one of its kin, and writes its reply.
    ///
    /// - Parameter library: the source for a function that this node lacks.
    /// - Returns: false if SCRIPT KILL has ended it.
    package func run(
        _ statement: Statement,
        library: [UInt8]?,
        for session: Session,
        through router: any ScriptCallRouter,
        to reply: ReplyBuffer
    ) -> Bool {
        let arguments = statement.words.arguments
        do throws(ScriptError) {
            deadline = ticks(inMicroseconds: LuaEnvironments.knownLibraryMilliseconds * 1000)
            let (script, keyCount) = try ScriptCommands.resolve(statement.command, arguments) {
                naming throws(ScriptError) in try find(arguments[1], as: naming, library: library)
            }
            let programs = environments.programs(script.program.kind, host: self, executor)
            let code =
                if let code = programs.code(of: script) { code } else {
                    try programs.compile(script.program)[script.index]
                }
            try script.checkFlags(for: statement.command, isInCluster: false)
            run = Run(
                statement: statement,
                script: script,
                environment: programs.environment,
                session: session,
                router: router,
                startTicks: executor.core.ticks.now(),
                startTime: executor.now,
                database: statement.database
            )
            if executor.obstacles.contains(.monitored) {
                executor.monitors.show(statement.command, arguments, session, from: .gateway)
            }
            _ = programs.environment.run(code, name: script.name, arguments.from(3), keyCount: keyCount, to: reply)
        } catch {
            reply.error(error.text)
        }
        run = nil
        callReply.clear(keeping: 16 << 10)
        guard let slow = slow.take() else { return true }
        executor.core.scripts.slowAcrossShards.withLock { $0.removeAll { $0 === slow } }
        // A SCRIPT KILL that has answered OK must find nothing committed.
        return slow.beginWriting()
    }

    private func find(_ name: Bytes, as naming: Command.ScriptNaming, library: [UInt8]?) throws(ScriptError) -> Script {
        if let library {
            let programs = environments.programs(.functions, host: self, executor)
            let program = try library.withBytes(programs.loadLibrary)
            let index = program.entries.firstIndex {
                HashableBytes(ignoringCase: $0.name) == HashableBytes(ignoringCase: name)
            }
            if let index { return Script(program, index: index) }
        }
        return try executor.scriptSlot.script(name, as: naming, in: executor.core.scripts)
    }

    private func ticks(inMicroseconds microseconds: Int64) -> UInt64 {
        executor.core.ticks.now() &+ executor.core.ticks.ticks(microseconds: microseconds)
    }

    private func verdict(on command: Command, _ arguments: Arguments, _ run: Run) -> Verdict {
        let script = CallingScript(
            isReadOnly: run.script.isReadOnly(under: run.statement.command),
            hasWritten: run.hasWritten,
            remoteDatabase: run.database
        )
        var work = WorkUnit(.scriptCall(arguments, script), command, of: run.session)
        // A script with flags is admitted as a whole.
        work.isOutOfMemory = run.router.isOutOfMemory && run.script.flags == nil
        work.fullDatabases = run.script.flags == nil ? run.router.fullDatabases : []
        return executor.admission.verdictBeforeLocking(on: work)
    }

    private func refuse(_ text: String) -> Bytes {
        callReply.clear()
        callReply.error(text)
        return callReply.unsent
    }

    private func announceIfSlow(_ run: Run) {
        guard slow == nil, executor.core.ticks.now().since(run.startTicks) >= executor.settings.busyTicks else {
            return
        }
        // The script has committed nothing, so a client can kill it after a write.
        let slow = SlowScript(
            run.script,
            arguments: run.statement.words.arguments.arrays,
            startTime: run.startTime,
            partitions: .none,
            isKillable: true
        )
        self.slow = slow
        executor.report(slow.logLine(at: executor.now))
        executor.core.scripts.slowAcrossShards.withLock { $0.append(slow) }
        run.router.scriptDidBecomeSlow(busyText: slow.busyText)
    }
}

extension ScriptInterpreter: DeferringScriptHost {
    package func runForScript(_ arguments: Arguments, version: UInt8) -> Bytes {
        runForScript(arguments, version: version, use: .whole)
    }

    package func runForScript(_ arguments: Arguments, version: UInt8, use: ReplyUse) -> Bytes {
        guard let present = run else { preconditionFailure("the sandbox offers commands only to running scripts") }
        guard let command = ScriptCallRules(executor: executor, session: present.session).command(for: arguments) else {
            return refuse(ScriptCallRules.unknownCommandText)
        }
        if case .refuse(let refusal) = verdict(on: command, arguments, present) {
            executor.meter.countRefusal(of: command.index)
            return refuse(refusal.text)
        }
        var call = ScriptCall(
            Statement(command, OwnedArguments(copying: arguments), in: present.database),
            version: version
        )
        call.isInScript = true
        call.use = use
        call.readers = present.readers
        call.needsMemory = present.script.flags == nil && command.flags.contains(.denyoom)
        callReply.clear()
        callReply.version = version
        guard present.router.perform(call, replyingTo: callReply) else {
            present.environment.abort(ScriptRunner.undoneText)
            return refuse("ERR " + ScriptRunner.undoneText)
        }
        if command.flags.contains(.write) { run?.hasWritten = true }
        run?.database = call.statement.database(after: callReply.unsent)
        return callReply.count > executor.settings.scriptByteLimit
            ? refuse(ScriptCallRules.largeReplyText) : callReply.unsent
    }

    package func permitsForScript(_ arguments: Arguments) -> Bool? {
        guard let run, let command = ScriptCallRules(executor: executor, session: run.session).command(for: arguments),
            command.arity.allows(arguments.count)
        else { return nil }
        return executor.access.denial(of: command, arguments, run.session, database: run.database) == nil
    }

    package func recordScript(inFile: Bool, forReplicas: Bool) {
        run?.readers = [inFile ? .file : [], forReplicas ? .replicas : []]
    }

    package func logForScript(_ text: String, level: Int) {
        // The line cannot be taken back, and an earlier call may have failed.
        if let run, !run.router.completeCalls() { return run.environment.abort(ScriptRunner.undoneText) }
        executor.host.logForScript(text, level: level)
    }

    package func pollScript() -> String? {
        guard let run else { return executor.core.ticks.now() >= deadline ? "FUNCTION LOAD timeout" : nil }
        announceIfSlow(run)
        guard run.router.yieldIfDue() else { return ScriptRunner.undoneText }
        return slow?.isKilled == true ? ScriptRunner.killedText : nil
    }
}

extension Statement {
    /// Returns the database that is selected after the command has given `reply`.
    package func database(after reply: Bytes) -> Int {
        guard command.traits.contains(.selectsDatabase), !reply.isError else { return database }
        return parseInteger(words.arguments[1]).map { Int($0) } ?? database
    }
}
