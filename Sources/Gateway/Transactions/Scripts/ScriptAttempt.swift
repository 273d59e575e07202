// One attempt of a script across shards, from its first lock to its commit. It runs on a fiber.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusScripting

/// Thread: the worker's.
final class ScriptAttempt: Attempt {
    /// A script that has so many waits, or so much work, on the shard of its keys runs much faster on that shard.
    private static let stayingWaitCount = 16
    private static let stayingMicroseconds: Int64 = 5000

    /// Whether an earlier attempt has met a full shard.
    let isOutOfMemory: Bool
    let fullDatabases: [DatabaseLimit]
    private let state: ScriptState
    private let task: ScriptTask
    private let channel: StepChannel
    private let dispatcher: CallDispatcher
    private let batcher: CallBatcher
    /// The node of all declared keys; nil if they have several.
    private let declaredNode: NodeID?
    private let output = ReplyBuffer(capacity: 256)
    /// The reply of each command so far; nil for one that runs after the commit.
    private var replies: [[UInt8]?] = []
    private var commit: TwoPhaseCommit<ScriptProposal>?
    /// Whether it has worked long on `declaredNode` before it needed another node, if it did at all.
    private var hasStayedLong = false
    private var usesClock = false
    private var hasEmptiedIndexes = false
    /// Why the running script was ended.
    private var failure: AttemptFailure?
    /// Set by the fiber at its end.
    private var result: Result<TransactionOutcome, AttemptFailure>?

    init(_ state: ScriptState, _ policy: RetryPolicy, _ transport: any TransactionTransport) throws(AttemptFailure) {
        let context = state.context
        guard let fiber = context.scripts.takeFiber() else {
            throw .unavailable(reason: "the system refuses the memory for its script")
        }
        self.state = state
        task = ScriptTask(fiber, state, policy, transport)
        isOutOfMemory = policy.hints.isOutOfMemory
        fullDatabases = policy.hints.fullDatabases
        state.plan.adopt(policy.hints, transport.topology.placement, patienceMilliseconds: context.patienceMilliseconds)
        channel = StepChannel(context.nextID(), transport, task, time: state.shard.unixMicroseconds)
        dispatcher = CallDispatcher(
            channel,
            state.plan,
            databaseCount: state.request.databaseCount,
            copyByteLimit: context.copyByteLimit
        )
        batcher = CallBatcher(dispatcher, awaiting: policy.hints.awaitedCalls)
        let (topology, slots) = (transport.topology, state.request.declaredKeys.map(channel.slot))
        declaredNode =
            topology.areOnOneShard(slots)
            ? topology.owner(of: slots.first ?? topology.homeSlot(in: state.request.database)) : nil
        output.version = state.session.version
        fiber.prepare { [unowned self] in result = Result(catching: runOrAbort) }
    }

    var isPreparing: Bool { commit?.isPreparing ?? true }
    var isWorking: Bool { task.isWorking }
    var workMilliseconds: Int64 { task.ageMilliseconds }
    var queuedMilliseconds: Int64 { task.queuedMilliseconds }
    private var hasStayed: Bool { declaredNode.map(batcher.usesOnly) == true }

    func advance(_ output: ReplyBuffer) throws(AttemptFailure) -> TransactionOutcome? {
        guard task.resume() else { return nil }
        let outcome = try result?.get()
        if case .done = outcome { conclude(output) }
        return outcome
    }

    func cancel() { task.cancel() }

    /// Writes the replies, and lets the node learn of the scripts.
    private func conclude(_ output: ReplyBuffer) {
        let (shard, commands) = (state.shard, state.request.commands)
        let microseconds = (shard.unixMicroseconds - channel.time) / Int64(max(commands.count, 1))
        for case ((let command, let words), let reply?) in zip(commands, replies) where !command.isCondition {
            reply.withBytes(output.append)
            guard command.flags.contains(.runsScript) else { continue }
            shard.count(
                command,
                words.arguments,
                of: state.session,
                microseconds: microseconds,
                hasFailed: reply.withBytes(\.isError)
            )
            if declaredNode != nil {
                shard.noteRun(of: command, words.arguments, hasStayed: hasStayed || hasStayedLong)
            }
        }
    }

    // MARK: On the fiber

    private func runOrAbort() throws(AttemptFailure) -> TransactionOutcome {
        do { return try run() } catch {
            task.endTurn()
            var failure = error
            if case .answer(.outOfMemory, _) = error, state.needsMemory {
                failure = .final(.refused(CommandRefusal.outOfMemory.text))
            } else if case .answer(.fullDatabase(let database, let limit), _) = error, state.needsMemory {
                failure = .final(.refused(DatabaseLimit(database: database, byteCount: limit).refusal.text))
            }
            // From its start on, the commit frees the keys.
            guard commit == nil else { throw failure }
            if case .final = failure { channel.endBusyState() }
            Abort(channel.id).send(to: channel.shards.map(\.node), channel.transport)
            guard case .stalled(let milliseconds) = failure else { throw failure }
            try channel.outlastStall()
            throw .stalled(milliseconds: max(milliseconds, task.waitedMilliseconds))
        }
    }

    private func run() throws(AttemptFailure) -> TransactionOutcome {
        try state.plan.probeShards(channel)
        try task.waitForTurn()
        try state.plan.takeLocks(for: state.request, channel)
        channel.time = state.shard.unixMicroseconds
        try task.begin()
        var (database, deferred) = (state.request.database, [(index: Int, call: ScriptCall)]())
        for (index, (command, words)) in state.request.commands.enumerated() {
            let call = ScriptCall(Statement(command, words, in: database), version: output.version)
            replies.append(try reply(to: call, index: index))
            guard let reply = replies[index] else {
                deferred.append((index, call))
                continue
            }
            if command.isCondition, let outcome = Self.outcome(ofCondition: reply) {
                // Only a commit shows that the shards have answered as the owners of the keys.
                task.endTurn()
                _ = try commitEffects()
                return outcome
            }
            database = reply.withBytes(call.statement.database)
        }
        try batcher.completeCalls()
        try requireFreshTime()
        task.endTurn()
        let commitment = try commitEffects()
        task.deadline = channel.transport.now + state.context.patienceMilliseconds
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
        // A normal reply would hide that messages are lost, or let the client's next messages overtake the waiting ones.
        if channel.shards.contains(where: { $0.hasMessages && commitment.unconfirmed.contains($0.node) }) {
            return .repliesLost(reason: "its messages are late or lost", database: database)
        }
        let writtenNodes = channel.shards.contains(where: \.hasChanges) ? commitment.nodes : []
        return .done(database: database, writtenNodes: writtenNodes, hasEmptiedIndexes: hasEmptiedIndexes)
    }

    /// Returns nil if the condition holds.
    private static func outcome(ofCondition reply: [UInt8]) -> TransactionOutcome? {
        if reply.elementsEqual(":1\r\n".utf8) { return nil }
        return reply.withBytes { $0.isError ? .refused($0.headLine.text) : .brokenWatch }
    }

    /// A participant that has not confirmed keeps its keys locked until `Recovery` has committed it, so the replies are
    /// true.
    private func commitEffects() throws(AttemptFailure) -> Commitment {
        try channel.requireScriptSupport()
        let proposal = ScriptProposal(channel, publisher: dispatcher.publishingNode)
        commit = TwoPhaseCommit(proposal, state.context, channel.transport, until: task.deadline)
        try task.beginWait(.command)
        while true {
            if let commitment = try commit?.advance() { return commitment }
            do { try task.suspendWithoutLimit() } catch {
                commit?.cancel()
                throw error
            }
        }
    }

    /// A lock that a script sets after a wait must not have expired already.
    private func requireFreshTime() throws(AttemptFailure) {
        if usesClock, let milliseconds = task.longWaitMilliseconds { throw .stalled(milliseconds: milliseconds) }
    }

    /// Keeps the limits of this path from a script that needs only the shard of its keys.
    private func noteProgress() throws(AttemptFailure) {
        guard task.waitCount > Self.stayingWaitCount || task.workMicroseconds > Self.stayingMicroseconds, hasStayed
        else {
            return
        }
        hasStayedLong = true
        task.deadline = max(task.deadline, channel.transport.now + state.context.patienceMilliseconds)
        guard state.request.mayReturnToShard else { return }
        for (command, words) in state.request.commands { state.shard.forgetCrossing(of: command, words.arguments) }
        throw .final(.fitsOneShard)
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
            try batcher.completeCalls()
            try dispatcher.runOutside(call, mayAskShards: false, output)
            state.lastingReplies[index] = output.unsent.array
        }
        return output.unsent.array
    }

    private func perform(_ call: ScriptCall, _ output: ReplyBuffer) throws(AttemptFailure) {
        var call = call
        call.needsMemory =
            !isOutOfMemory && !fullDatabases.contains { $0.database == call.statement.database }
            && (call.needsMemory || state.needsMemory && call.statement.command.flags.contains(.write))
        let (mark, traits) = (output.mark, call.statement.command.traits)
        usesClock = usesClock || traits.contains(.usesClock) || call.statement.command.group == .stream
        try batcher.perform(call, output)
        try requireFreshTime()
        try noteProgress()
        if call.isInScript, traits.contains(.empties),
            traits.contains(.usesAllDatabases) || call.statement.database == 0, !output.bytes(since: mark).isError
        {
            hasEmptiedIndexes = true
        }
    }

    private func runScript(_ statement: Statement) throws(AttemptFailure) {
        let library = try fetchSourceIfMissing(for: statement)
        let interpreter = state.context.scripts.takeInterpreter(state.shard)
        task.interpreter = interpreter
        defer {
            task.interpreter = nil
            state.context.scripts.giveBack(interpreter)
        }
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
        let slot = channel.topology.placement.slots(of: command, arguments, in: statement.database).first
        let owner = try channel.owner(of: slot ?? channel.topology.homeSlot)
        let replies = try channel.ask(
            .source(ShardCommand(index: 0, database: 0, words: statement.words)),
            of: owner,
            as: .call
        )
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

    func completeCalls() -> Bool {
        do throws(AttemptFailure) { try batcher.completeCalls() } catch { failure = error }
        return failure == nil
    }

    func yieldIfDue() -> Bool {
        guard failure == nil, task.isSliceOver else { return failure == nil }
        do throws(AttemptFailure) {
            try noteProgress()
            try batcher.completeCallsIfDue()
            channel.renewLocks()
            try task.yield()
        } catch {
            failure = error
        }
        return failure == nil
    }

    func scriptDidBecomeSlow(busyText: String) { channel.announce(busyText: busyText) }
}
