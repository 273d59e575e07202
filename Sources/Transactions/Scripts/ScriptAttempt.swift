// One attempt of a script across shards, from its first lock to its commit. It runs on a fiber.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusScripting

/// The state that all attempts of an interactive request share. Thread: the worker's.
final class ScriptState {
    let request: TransactionRequest
    let session: Session
    let shard: ShardAccess
    let context: CoordinatorContext
    let plan = LockPlan()
    /// Whether a full server would refuse the whole request.
    let needsMemory: Bool
    /// The replies of commands that must not run again, by their indices.
    fileprivate var lastingReplies: [Int: [UInt8]] = [:]

    init(_ request: TransactionRequest, for session: Session, _ shard: ShardAccess, _ context: CoordinatorContext) {
        self.request = request
        self.session = session
        self.shard = shard
        self.context = context
        needsMemory = request.commands.contains { shard.flags(of: $0.command, $0.words.arguments).contains(.denyoom) }
    }
}

/// Thread: the worker's.
final class ScriptAttempt: Attempt {
    /// Whether an earlier attempt has met a full shard.
    let isOutOfMemory: Bool
    private let state: ScriptState
    private let fiber: Fiber
    private let channel: StepChannel
    private let dispatcher: CallDispatcher
    private let output = ReplyBuffer(capacity: 256)
    /// The reply of each command so far; nil for one that runs after the commit.
    private var replies: [[UInt8]?] = []
    private var commit: TwoPhaseCommit<ScriptProposal>?
    /// When it has got its first locks, in steady milliseconds.
    private var start: Int64?
    private var hasEmptiedIndexes = false
    /// Why the running script was ended.
    private var failure: AttemptFailure?
    /// Set by the fiber at its end.
    private var result: Result<TransactionOutcome, AttemptFailure>?

    init(_ state: ScriptState, _ policy: RetryPolicy, _ transport: any TransactionTransport) throws(AttemptFailure) {
        let context = state.context
        guard let fiber = context.scripts.takeFiber() else {
            throw .unavailable(reason: "too many scripts wait for other shards")
        }
        self.state = state
        self.fiber = fiber
        isOutOfMemory = policy.hints.isOutOfMemory
        state.plan.adopt(policy.hints, patienceMilliseconds: context.patienceMilliseconds)
        channel = StepChannel(
            context.nextID(),
            transport,
            on: fiber,
            time: state.shard.unixMicroseconds,
            deadline: policy.deadline,
            timeoutMilliseconds: policy.hints.stepTimeoutMilliseconds
        )
        dispatcher = CallDispatcher(
            channel,
            state.plan,
            databaseCount: state.request.databaseCount,
            copyByteLimit: context.copyByteLimit
        )
        output.version = state.session.version
        fiber.prepare { [unowned self] in result = Result(catching: runOrAbort) }
    }

    var isPreparing: Bool { commit?.isPreparing ?? true }
    var workMilliseconds: Int64 { start.map { channel.transport.now - $0 } ?? 0 }

    func advance(_ output: ReplyBuffer) throws(AttemptFailure) -> TransactionOutcome? {
        guard fiber.resume() else { return nil }
        state.context.scripts.giveBack(fiber)
        let outcome = try result?.get()
        if case .done = outcome { conclude(output) }
        return outcome
    }

    func cancel() {
        channel.isCancelled = true
        let hasEnded = fiber.resume()
        assert(hasEnded, "a cancelled attempt does not wait")
        state.context.scripts.giveBack(fiber)
    }

    /// Writes the replies, and lets the node learn of the scripts.
    private func conclude(_ output: ReplyBuffer) {
        let (shard, topology, commands) = (state.shard, channel.topology, state.request.commands)
        let microseconds = (shard.unixMicroseconds - channel.time) / Int64(max(commands.count, 1))
        let slots = state.request.declaredKeys.map(\.slot)
        let (couldStay, first) = (topology.areOnOneShard(slots), topology.owner(of: slots.first ?? topology.homeSlot))
        let hasStayed = !dispatcher.hasUsedKeyspace && channel.shards.allSatisfy { $0.node == first }
        for case ((let command, let words), let reply?) in zip(commands, replies) {
            reply.withBytes(output.append)
            guard command.flags.contains(.runsScript) else { continue }
            shard.count(
                command,
                words.arguments,
                of: state.session,
                microseconds: microseconds,
                hasFailed: reply.withBytes(\.isError)
            )
            if couldStay { shard.noteRun(of: command, words.arguments, hasStayed: hasStayed) }
        }
    }

    // MARK: On the fiber

    private func runOrAbort() throws(AttemptFailure) -> TransactionOutcome {
        do { return try run() } catch {
            var failure = error
            if case .answer(.outOfMemory, _) = error, state.needsMemory {
                failure = .final(.refused(CommandRefusal.outOfMemory.text))
            }
            // From its start on, the commit frees the keys.
            guard commit == nil else { throw failure }
            if case .final = failure { channel.endBusyState() }
            Abort(channel.id).send(to: channel.shards.map(\.node), channel.transport)
            throw failure
        }
    }

    private func run() throws(AttemptFailure) -> TransactionOutcome {
        try state.plan.takeLocks(for: state.request, channel)
        channel.time = state.shard.unixMicroseconds
        start = channel.transport.now
        var (database, deferred) = (state.request.database, [(index: Int, call: ScriptCall)]())
        for (index, (command, words)) in state.request.commands.enumerated() {
            let call = ScriptCall(Statement(command, words, in: database), version: output.version)
            replies.append(try reply(to: call, index: index))
            guard let reply = replies[index] else {
                deferred.append((index, call))
                continue
            }
            database = reply.withBytes(call.statement.database)
        }
        let writtenNodes = try commitEffects()
        channel.deadline = channel.transport.now + state.context.patienceMilliseconds
        for (index, call) in deferred {
            output.clear()
            do throws(AttemptFailure) {
                try dispatcher.runOutside(call, mayAskShards: false, output)
            } catch {
                return .repliesLost(
                    reason: "the entry node has not run \(call.statement.command.name)",
                    database: database
                )
            }
            replies[index] = output.unsent.array
        }
        return .done(database: database, writtenNodes: writtenNodes, hasEmptiedIndexes: hasEmptiedIndexes)
    }

    /// Returns the nodes that have changed keys. A participant that has not confirmed keeps its keys locked until
    /// `Recovery` has committed it, so the replies are true.
    private func commitEffects() throws(AttemptFailure) -> [NodeID] {
        try channel.requireScriptSupport()
        let proposal = ScriptProposal(channel)
        commit = TwoPhaseCommit(proposal, state.context, channel.transport, until: channel.deadline)
        while true {
            if let commitment = try commit?.advance() { return proposal.writes ? commitment.nodes : [] }
            fiber.suspend()
            guard !channel.isCancelled else {
                commit?.cancel()
                throw .final(.unknown(reason: "the client has left"))
            }
        }
    }

    // MARK: Commands

    /// Returns nil for a command that cannot be undone, and so runs after the commit.
    private func reply(to call: ScriptCall, index: Int) throws(AttemptFailure) -> [UInt8]? {
        let command = call.statement.command
        output.clear()
        if command.flags.contains(.runsScript) {
            try runScript(call.statement)
        } else if command.traits.contains(.queriesAllShards), state.request.commands.count == 1 {
            try dispatcher.runOutside(call, mayAskShards: true, output)
        } else if command.canBeUndone || command.needsAllShards || command.traits.contains(.queriesAllShards) {
            try perform(call, output)
        } else {
            // A later script may need the library that this command loads.
            guard command.group == .scripting else { return nil }
            if let reply = state.lastingReplies[index] { return reply }
            try dispatcher.runOutside(call, mayAskShards: false, output)
            state.lastingReplies[index] = output.unsent.array
        }
        return output.unsent.array
    }

    private func perform(_ call: ScriptCall, _ output: ReplyBuffer) throws(AttemptFailure) {
        var call = call
        call.needsMemory =
            !isOutOfMemory
            && (call.needsMemory || state.needsMemory && call.statement.command.flags.contains(.write))
        let (mark, traits) = (output.mark, call.statement.command.traits)
        try dispatcher.perform(call, output)
        if call.isInScript, traits.contains(.empties),
            traits.contains(.usesAllDatabases) || call.statement.database == 0, !output.bytes(since: mark).isError
        {
            hasEmptiedIndexes = true
        }
    }

    private func runScript(_ statement: Statement) throws(AttemptFailure) {
        let library = try fetchSourceIfMissing(for: statement)
        let interpreter = state.context.scripts.takeInterpreter(state.shard)
        defer { state.context.scripts.giveBack(interpreter) }
        let hasSurvived = interpreter.run(statement, library: library, for: state.session, through: self, to: output)
        if let failure { throw failure }
        guard !hasSurvived else { return }
        throw .final(.refused(output.unsent.isError ? output.unsent.headLine.text : ScriptInterpreter.killedText))
    }

    /// Asks the shard of the first key for a script that this node lacks. Returns the source if it is that of a library.
    private func fetchSourceIfMissing(for statement: Statement) throws(AttemptFailure) -> [UInt8]? {
        let (command, arguments) = (statement.command, statement.words.arguments)
        guard case .script(let naming) = command.scope, naming != .source,
            state.shard.source(for: command, arguments) == nil
        else { return nil }
        let slot = command.allKeyPositions(in: arguments).first.map { hashSlot(of: arguments[$0]) }
        let owner = try channel.owner(of: slot ?? channel.topology.homeSlot)
        let replies = try channel.ask(.source(ShardCommand(index: 0, database: 0, words: statement.words)), of: owner)
        guard !replies.isEmpty else { return nil }
        let source = replies.withBytes { $0.body.string.array }
        guard naming == .digest else { return source }
        state.shard.remember(script: source)
        return nil
    }
}

extension ScriptAttempt: ScriptCallRouter {
    func perform(_ call: ScriptCall, replyingTo reply: ReplyBuffer) -> Bool {
        do throws(AttemptFailure) { try perform(call, reply) } catch { failure = error }
        return failure == nil
    }

    func yield() -> Bool {
        do throws(AttemptFailure) { try channel.yield() } catch { failure = error }
        return failure == nil
    }

    func scriptDidBecomeSlow(busyText: String) { channel.announce(busyText: busyText) }
}
