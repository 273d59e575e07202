// One attempt of a script across shards, from its first lock to its commit. It runs on a fiber.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

/// Thread: the worker's.
final class ScriptAttempt {
    /// The facts that all attempts of a request share.
    struct Setting {
        let request: TransactionRequest
        let session: Session
        let shard: ShardAccess
        let context: CoordinatorContext
        let plan = LockPlan()
        /// Whether a full server would refuse the whole request.
        let needsMemory: Bool
        /// Whether an earlier attempt has met a full shard.
        var isOutOfMemory = false
    }

    let channel: StepChannel
    /// The reply of each command so far; nil for one that runs after the commit.
    private(set) var replies: [[UInt8]?] = []
    /// The replies of commands that must not run again, by their indices.
    private(set) var lastingReplies: [Int: [UInt8]]
    /// Whether a home has been asked to decide.
    private(set) var isDeciding = false
    /// When it has got its first locks, in steady milliseconds.
    private(set) var start: Int64?
    private(set) var hasEmptiedIndexes = false
    private let setting: Setting
    private let dispatcher: CallDispatcher
    private let output = ReplyBuffer(capacity: 256)
    /// Why the running script was ended.
    private var failure: AttemptFailure?

    init(_ setting: Setting, _ channel: StepChannel, lastingReplies: [Int: [UInt8]]) {
        self.setting = setting
        self.channel = channel
        self.lastingReplies = lastingReplies
        let (databaseCount, copyByteLimit) = (setting.request.databaseCount, setting.context.copyByteLimit)
        dispatcher = CallDispatcher(channel, setting.plan, databaseCount: databaseCount, copyByteLimit: copyByteLimit)
        output.version = setting.session.version
    }

    /// The only shard that the calls have needed, or none; nil if they have needed more.
    var soleShards: [NodeID]? {
        dispatcher.hasUsedKeyspace || channel.shards.count > 1 ? nil : channel.shards.map(\.node)
    }

    func run() throws(AttemptFailure) -> TransactionOutcome {
        try setting.plan.takeLocks(for: setting.request, channel)
        channel.time = setting.shard.unixMicroseconds
        start = channel.transport.now
        var (database, deferred) = (setting.request.database, [(index: Int, call: ScriptCall)]())
        for (index, (command, words)) in setting.request.commands.enumerated() {
            let call = ScriptCall(Statement(command, words, in: database), version: output.version)
            replies.append(try reply(to: call, index: index))
            guard let reply = replies[index] else {
                deferred.append((index, call))
                continue
            }
            database = reply.withBytes(call.statement.database)
        }
        let writtenNodes: [NodeID]
        switch try commit() {
        case .success(let nodes): writtenNodes = nodes
        case .failure(let loss): return .unknown(reason: loss.reason)
        }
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
        return .done(database: database, writtenNodes: writtenNodes)
    }

    // MARK: Commands

    /// Returns nil for a command that cannot be undone, and so runs after the commit.
    private func reply(to call: ScriptCall, index: Int) throws(AttemptFailure) -> [UInt8]? {
        let command = call.statement.command
        output.clear()
        if command.flags.contains(.runsScript) {
            try runScript(call.statement)
        } else if command.traits.contains(.queriesAllShards), setting.request.commands.count == 1 {
            try dispatcher.runOutside(call, mayAskShards: true, output)
        } else if command.canBeUndone || command.needsAllShards || command.traits.contains(.queriesAllShards) {
            try perform(call, output)
        } else {
            // A later script may need the library that this command loads.
            guard command.group == .scripting else { return nil }
            if let reply = lastingReplies[index] { return reply }
            try dispatcher.runOutside(call, mayAskShards: false, output)
            lastingReplies[index] = output.unsent.array
        }
        return output.unsent.array
    }

    private func perform(_ call: ScriptCall, _ output: ReplyBuffer) throws(AttemptFailure) {
        var call = call
        call.needsMemory =
            !setting.isOutOfMemory
            && (call.needsMemory || setting.needsMemory && call.statement.command.flags.contains(.write))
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
        let interpreter = setting.context.scripts.takeInterpreter(setting.shard)
        defer { setting.context.scripts.giveBack(interpreter) }
        let hasSurvived = interpreter.run(statement, library: library, for: setting.session, through: self, to: output)
        if let failure { throw failure }
        guard !hasSurvived else { return }
        throw .final(.refused(output.unsent.isError ? output.unsent.headLine.text : ScriptInterpreter.killedText))
    }

    /// Asks the shard of the first key for a script that this node lacks. Returns the source if it is that of a library.
    private func fetchSourceIfMissing(for statement: Statement) throws(AttemptFailure) -> [UInt8]? {
        let (command, arguments) = (statement.command, statement.words.arguments)
        guard case .script(let naming) = command.scope, naming != .source,
            setting.shard.source(for: command, arguments) == nil
        else { return nil }
        let slot = command.allKeyPositions(in: arguments).first.map { hashSlot(of: arguments[$0]) }
        let owner = try channel.owner(of: slot ?? channel.topology.homeSlot)
        let replies = try channel.ask(.source(ShardCommand(index: 0, database: 0, words: statement.words)), of: owner)
        guard !replies.isEmpty else { return nil }
        let source = replies.withBytes { $0.body.string.array }
        guard naming == .digest else { return source }
        setting.shard.remember(script: source)
        return nil
    }

    // MARK: The commit

    /// The home may or may not have decided.
    private struct LostDecision: Error { let reason: String }

    /// Returns the nodes that have changed keys.
    private func commit() throws(AttemptFailure) -> Result<[NodeID], LostDecision> {
        let shards = channel.shards.filter { $0.callCount > 0 }
        let (affected, writes) = (
            shards.filter { $0.hasChanges || $0.hasMessages }, shards.contains(where: \.hasChanges)
        )
        // The entry node's own shard saves a round trip as a participant, which gets two steps.
        let primaries = affected.filter { channel.topology.isPrimary($0.node) }
        let home = (primaries.first { $0.node != channel.topology.map.ownID } ?? primaries.first ?? affected.first)?
            .node
        let participants = affected.filter { $0.node != home }
        var term: HomeTerm?
        if let home, writes, !participants.isEmpty { term = try self.term(of: home) }
        let voters = shards.filter { $0.node != home }
        let steps = voters.map { ($0.node, channel.step(.vote(name(of: $0), homeSlot: term?.homeSlot), for: $0.node)) }
        for (voter, reply) in zip(voters, try channel.exchange(steps)) {
            guard case .done = reply.answer else { throw .answer(reply.answer, from: voter.node) }
        }
        guard let home else { return .success([]) }
        try channel.requireLink(to: home)
        // Only the transport gives up on a home that has the decision in its hands.
        (isDeciding, channel.deadline) = (true, .max)
        channel.transport.send(channel.step(.decide(term, participants: participants.map(name)), for: home), to: home)
        switch (try? channel.receive(from: home)) ?? .lost(reason: "the client has left") {
        case .answer(.decided(let decision), _):
            let nodes = complete(decision, on: participants.map(\.node), home: term == nil ? nil : home)
            return .success(writes ? [home] + nodes : [])
        case .answer(let answer, _): throw .answer(answer, from: home)
        case .lost(let reason):
            for shard in shards { channel.transport.disconnect(on: shard.node) }
            return .failure(LostDecision(reason: reason))
        }
    }

    private func name(of shard: StepChannel.Shard) -> ParticipantID {
        let topology = channel.topology
        let slot = shard.slot ?? topology.shards.first { topology.owner(of: $0.firstSlot) == shard.node }?.firstSlot
        return ParticipantID(part: channel.shards.firstIndex { $0.node == shard.node } ?? 0, slot: slot ?? 0)
    }

    private func term(of home: NodeID) throws(AttemptFailure) -> HomeTerm {
        if let term = setting.context.terms[home] { return term }
        let answer = try channel.exchange([(home, .greet)])[0].answer
        guard case .term(let term) = answer else { throw .answer(answer, from: home) }
        setting.context.terms[home] = term
        return term
    }

    /// Commits the participants, or leaves that to `Recovery`. Their keys stay locked until then, so the replies are true.
    private func complete(_ decision: CommitDecision, on participants: [NodeID], home: NodeID?) -> [NodeID] {
        let transport = channel.transport
        var phase = CommitPhase(decision, voters: participants)
        channel.deadline = transport.now + setting.context.patienceMilliseconds
        while !phase.advance(transport) {
            guard (try? channel.suspend()) != nil else {
                phase.disconnect(transport)
                return participants
            }
        }
        if let home { transport.send(.forget(decision.id, isAnswered: false), to: home) }
        return phase.nodes
    }
}

extension ScriptAttempt: ScriptCallRouter {
    var isOutOfMemory: Bool { setting.isOutOfMemory }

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
