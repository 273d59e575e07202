// Drives a request whose keys are known only while it runs: makes attempts until one commits (docs/internals/scripts.md).

internal import ApusCluster
internal import ApusCommands
package import ApusEngine
package import ApusProtocol
internal import ApusScripting

/// `cancel` must be called before it is released. Thread: the worker's.
package final class ScriptCoordinator {
    private var setting: ScriptAttempt.Setting
    private var running: (attempt: ScriptAttempt, fiber: Fiber)?
    /// Set by the fiber at its end.
    private var result: Result<TransactionOutcome, AttemptFailure>?
    private var lastingReplies: [Int: [UInt8]] = [:]
    private var backoff: Backoff
    private var nextTime = Int64.min
    private var lastRunMilliseconds: Int64 = 0
    /// Whether a script has emptied database 0, which on one server also removes the indexes.
    package private(set) var hasEmptiedIndexes = false

    package init(
        _ request: TransactionRequest,
        for session: Session,
        _ shard: ShardAccess,
        _ context: CoordinatorContext
    ) {
        let needsMemory = request.commands.contains {
            shard.flags(of: $0.command, $0.words.arguments).contains(.denyoom)
        }
        setting = ScriptAttempt.Setting(
            request: request,
            session: session,
            shard: shard,
            context: context,
            needsMemory: needsMemory
        )
        backoff = Backoff(context, at: shard.now)
    }

    package var isBetweenAttempts: Bool { running == nil }
    /// Whether no home has been asked to decide the present attempt.
    package var isPreparing: Bool { running?.attempt.isDeciding != true }

    /// Goes on as far as possible. Returns nil if it must be called again, after an answer or at the transport's time.
    package func advance(_ transport: any TransactionTransport, _ output: ReplyBuffer) -> TransactionOutcome? {
        while true {
            guard running != nil || transport.now >= nextTime else {
                transport.wake(at: nextTime)
                return nil
            }
            guard let (attempt, fiber) = running ?? begin(transport) else {
                if let outcome = pause(.timeout(reason: "too many scripts wait for other shards"), transport) {
                    return outcome
                }
                continue
            }
            guard fiber.resume(), let result = end() else { return nil }
            switch result {
            case .success(let outcome):
                if case .done = outcome { conclude(attempt, output) }
                return outcome
            case .failure(let failure):
                if let outcome = retry(after: failure, transport) { return outcome }
            }
        }
    }

    /// Ends the attempt, because the client has left. `Recovery` completes one that is decided.
    package func cancel() {
        guard let (attempt, fiber) = running else { return }
        attempt.channel.isCancelled = true
        let hasEnded = fiber.resume()
        assert(hasEnded, "a cancelled attempt does not wait")
        _ = end()
    }

    private func begin(_ transport: any TransactionTransport) -> (attempt: ScriptAttempt, fiber: Fiber)? {
        guard let fiber = setting.context.scripts.takeFiber() else { return nil }
        let channel = StepChannel(
            setting.context.nextID(),
            transport,
            on: fiber,
            time: setting.shard.unixMicroseconds,
            deadline: backoff.deadline,
            timeoutMilliseconds: backoff.stepTimeoutMilliseconds
        )
        let attempt = ScriptAttempt(setting, channel, lastingReplies: lastingReplies)
        fiber.prepare { [unowned self] in
            result = Result(catching: attempt.run)
            if case .failure(.final) = result { channel.endBusyState() }
        }
        running = (attempt, fiber)
        return running
    }

    private func end() -> Result<TransactionOutcome, AttemptFailure>? {
        guard let (attempt, fiber) = running.take() else { return nil }
        setting.context.scripts.giveBack(fiber)
        lastingReplies = attempt.lastingReplies
        lastRunMilliseconds = attempt.start.map { attempt.channel.transport.now - $0 } ?? 0
        hasEmptiedIndexes = attempt.hasEmptiedIndexes
        if case .failure = result { attempt.channel.abort() }
        return result.take()
    }

    /// Writes the replies, and lets the node learn of the scripts.
    private func conclude(_ attempt: ScriptAttempt, _ output: ReplyBuffer) {
        let (shard, topology, commands) = (setting.shard, attempt.channel.topology, setting.request.commands)
        let microseconds = (shard.unixMicroseconds - attempt.channel.time) / Int64(max(commands.count, 1))
        let slots = setting.request.declaredKeys.map(\.slot)
        let (couldStay, first) = (topology.areOnOneShard(slots), topology.owner(of: slots.first ?? topology.homeSlot))
        let hasStayed = attempt.soleShards?.allSatisfy { $0 == first } == true
        for case ((let command, let words), let reply?) in zip(commands, attempt.replies) {
            reply.withBytes(output.append)
            guard command.flags.contains(.runsScript) else { continue }
            shard.count(
                command,
                words.arguments,
                of: setting.session,
                microseconds: microseconds,
                hasFailed: reply.withBytes(\.isError)
            )
            if couldStay { shard.noteRun(of: command, words.arguments, hasStayed: hasStayed) }
        }
    }

    /// Returns nil if another attempt follows.
    private func retry(after failure: AttemptFailure, _ transport: any TransactionTransport) -> TransactionOutcome? {
        switch failure {
        case .final(let outcome): return if case .timeout = outcome { backoff.lastFailure ?? outcome } else { outcome }
        case .unavailable(let reason): return pause(.timeout(reason: reason), transport)
        case .answer(let answer, let node):
            setting.context.retryCount += 1
            if let outcome = learn(from: answer, of: node, transport) { return outcome }
            return transport.now < backoff.deadline
                ? nil : backoff.lastFailure ?? .timeout(reason: "its keys are in use or moving")
        }
    }

    private func learn(from answer: StepAnswer, of node: NodeID, _ transport: any TransactionTransport)
        -> TransactionOutcome?
    {
        let (plan, context) = (setting.plan, setting.context)
        switch answer {
        case .conflict: plan.noteConflict(afterMilliseconds: lastRunMilliseconds, of: context.patienceMilliseconds)
        case .term(let term): context.terms[node] = term
        case .unknown: backoff.extendStepTimeout()
        case .departed(let keys, let target): for key in keys { plan.hints.departures[key] = target }
        case .outOfMemory where setting.needsMemory: return .refused(CommandRefusal.outOfMemory.text)
        case .outOfMemory: setting.isOutOfMemory = true
        case .tooLarge: return context.copyLimitOutcome
        case .brokenWatch: return .brokenWatch
        case .refused(let error): return .refused(error)
        case .later(let reason, let isError):
            plan.hints.departures = [:]
            context.terms[node] = nil
            return pause(isError ? .refused(reason) : .timeout(reason: reason), transport)
        case .vote, .decided, .done, .ran: return retry(after: .unexpectedAnswer, transport)
        }
        return nil
    }

    /// Returns `failure` if the client has waited long enough.
    private func pause(_ failure: TransactionOutcome, _ transport: any TransactionTransport) -> TransactionOutcome? {
        guard let time = backoff.pause(after: failure, at: transport.now) else { return failure }
        nextTime = time
        return nil
    }
}

extension TransactionRequest {
    /// Whether a command finds its keys while it runs, or depends on what other shards answer.
    package var needsScriptCoordinator: Bool {
        // DBSIZE and KEYS must not see the copies of another command.
        let listsKeys = commands.contains { $0.command.needsAllShards && $0.command.flags.contains(.readonly) }
        if listsKeys, commands.contains(where: { $0.command.allKeyPositions(in: $0.words.arguments).count > 1 }) {
            return true
        }
        return commands.contains { command, words in
            command.flags.contains(.runsScript) || command.traits.contains(.queriesAllShards)
                || command.routing == .cursor || command.reachesOtherSlots(words.arguments)
                || command.reachesBeyondKeys(words.arguments) || command.groupProbe(for: words.arguments) != nil
        }
    }
}
