// Drives a transaction on its entry node: makes attempts until one is decided, and commits that one.

internal import ApusCluster
internal import ApusCommands
public import ApusProtocol

/// Has no I/O and no clock of its own. Thread: one at a time.
public final class TransactionCoordinator {
    private enum Phase {
        case pausing(until: Int64)
        case greeting(NodeID)
        case attempting
        case committing
        case ended(TransactionOutcome)
    }

    /// Scripts that only read must run although a shard refuses writes. One attempt as a read shows whether they do.
    private enum ReadTrial { case impossible, possible, running }

    /// A read locks its keys after so many conflicts.
    private static let optimisticLimit = 2

    private let request: TransactionRequest
    private let context: CoordinatorContext
    private let flags: CommandFlags
    private var writes: Bool
    private var readTrial: ReadTrial
    private var backoff: Backoff
    private var phase = Phase.pausing(until: .min)
    private var attempt: Attempt?
    private var committing: CommitPhase?
    private var homeReplies: [UInt8] = []
    private var hints = RetryHints()
    private var conflictCount = 0

    public init(_ request: TransactionRequest, _ context: CoordinatorContext, at now: Int64) {
        self.request = request
        self.context = context
        flags = request.flags
        writes = request.writes
        readTrial = writes && flags.isDisjoint(with: [.write, .admin]) ? .possible : .impossible
        backoff = Backoff(context, at: now)
    }

    /// Whether no home has been asked to decide the present attempt.
    public var isPreparing: Bool {
        switch phase {
        case .pausing, .greeting: true
        case .attempting: attempt?.isDeciding != true
        case .committing, .ended: false
        }
    }

    private var deadline: Int64 { backoff.deadline }

    /// Goes on as far as possible. Returns nil if it must be called again, after an answer or at the transport's time.
    public func advance(_ transport: some TransactionTransport, _ output: ReplyBuffer) -> TransactionOutcome? {
        while true {
            let hasAdvanced: Bool
            switch phase {
            case .pausing(let end):
                hasAdvanced = transport.now >= end
                if hasAdvanced { begin(transport) } else { transport.wake(at: end) }
            case .greeting(let home): hasAdvanced = collectTerm(of: home, transport)
            case .attempting: hasAdvanced = continueAttempt(transport)
            case .committing: hasAdvanced = commit(transport, output)
            case .ended(let outcome): return outcome
            }
            guard hasAdvanced else { return nil }
        }
    }

    // MARK: Attempts

    private func begin(_ transport: some TransactionTransport) {
        guard let watches = transport.watches else { return phase = .ended(.brokenWatch) }
        let layout: TransactionLayout
        do throws(LayoutError) {
            layout = try TransactionLayout(request, hints, watches: watches, transport.topology)
        } catch {
            switch error {
            case .unowned(let slot): return pause(because: "no node serves slot \(slot)", transport)
            case .refused(let text): return phase = .ended(.refused(text))
            }
        }
        if layout.parts.count > 1, let member = transport.topology.map.memberWithoutTransactions {
            let text = "ERR Keys of several shards need a newer version of Apus on all members, and \(member) lacks it"
            return phase = .ended(.unsupported(text))
        }
        if let obstacle = layout.parts.compactMap({ transport.obstacle(to: $0.node) }).first {
            return obstacle.isFinal
                ? phase = .ended(.unreachable(reason: obstacle.reason)) : pause(because: obstacle.reason, transport)
        }
        let (home, needsTerm) = (layout.parts[0].node, writes && layout.parts.count > 1)
        let term = needsTerm ? context.terms[home] : nil
        guard !needsTerm || term != nil else {
            transport.send(.greet, to: home)
            return phase = .greeting(home)
        }
        attempt = Attempt(
            context.nextID(),
            layout,
            strategy(for: layout),
            term: term,
            copyByteLimit: context.copyByteLimit
        )
        phase = .attempting
    }

    private func strategy(for layout: TransactionLayout) -> Attempt.Strategy {
        // A watch cannot cover a whole shard, and a trial must not publish twice.
        let isOptimistic =
            !writes && readTrial != .running && conflictCount < Self.optimisticLimit
            && layout.parts.allSatisfy { $0.subtransaction.expectedSlots == nil }
        var options: Step.Decide.Options = readTrial == .running ? .forbidsWrites : []
        if flags.isSuperset(of: [.runsScript, .denyoom]) { options.insert(.needsMemory) }
        return Attempt.Strategy(
            mode: writes ? .durable : isOptimistic ? .optimistic : .volatile,
            isOrdered: !isOptimistic && conflictCount > 0,
            timeoutMilliseconds: backoff.stepTimeoutMilliseconds,
            options: options
        )
    }

    private func collectTerm(of home: NodeID, _ transport: some TransactionTransport) -> Bool {
        switch transport.receive(from: home) {
        case nil: return giveUpIfOverdue(transport) { transport.disconnect(on: home) }
        case .answer(.term(let term), _):
            context.terms[home] = term
            phase = .pausing(until: .min)
        case .answer(let answer, _): retry(after: answer, of: home, isOfHome: true, transport)
        case .lost(let reason): pause(because: reason, transport)
        }
        return true
    }

    private func continueAttempt(_ transport: some TransactionTransport) -> Bool {
        let result = attempt?.advance(transport)
        switch result {
        case nil:
            // Only the transport gives up on a home that has the decision in its hands.
            guard !writes || attempt?.isDeciding == false else { return false }
            return giveUpIfOverdue(transport) { attempt?.disconnect(transport) }
        case .decided(let decision, let replies):
            committing = CommitPhase(decision, voters: attempt?.participants)
            homeReplies = replies
            phase = .committing
            if writes { backoff.start = transport.now }
        case .aborted(let answer, let part):
            if let node = attempt?.layout.parts[part].node {
                retry(after: answer, of: node, isOfHome: part == 0, transport)
            }
        case .unknown(let reason):
            if request.writes { phase = .ended(.unknown(reason: reason)) } else { pause(because: reason, transport) }
        }
        return true
    }

    private func giveUpIfOverdue(_ transport: some TransactionTransport, disconnect: () -> Void) -> Bool {
        guard transport.now >= deadline else {
            transport.wake(at: deadline)
            return false
        }
        disconnect()
        phase = .ended(
            backoff.lastFailure ?? .timeout(reason: "a shard is paused, or another transaction has reserved its keys")
        )
        return true
    }

    private func retry(
        after answer: StepAnswer,
        of node: NodeID,
        isOfHome: Bool,
        _ transport: some TransactionTransport
    ) {
        context.retryCount += 1
        phase =
            transport.now < deadline
            ? .pausing(until: .min) : .ended(backoff.lastFailure ?? .timeout(reason: "its keys are in use or moving"))
        guard !changeTrial(after: answer) else { return }
        switch answer {
        case .conflict: conflictCount += 1
        case .term(let term): context.terms[node] = term
        // A participant has timed out, or an observed key has changed.
        case .unknown:
            backoff.extendStepTimeout()
            conflictCount = conflictCount + 1
        case .departed(let keys, let target):
            for key in keys { hints.departures[key] = target }
            if transport.topology.map.index(of: target) == nil { pause(because: "its slot is moving", transport) }
        case .tooLarge where !isOfHome && !hints.homes.contains(node): hints.homes.append(node)
        case .tooLarge: phase = .ended(context.copyLimitOutcome)
        case .brokenWatch: phase = .ended(.brokenWatch)
        case .refused(let error): phase = .ended(.refused(error))
        case .later(let reason, let isError):
            hints.departures = [:]
            if isOfHome { context.terms[node] = nil }
            pause(because: reason, isError: isError, transport)
        case .vote, .decided, .done, .ran, .outOfMemory:
            pause(because: "a node has given an unexpected answer", transport)
        }
    }

    /// Returns whether the answer begins or ends the attempt as a read.
    private func changeTrial(after answer: StepAnswer) -> Bool {
        switch (readTrial, answer) {
        case (.possible, .refused(let error)), (.possible, .later(let error, isError: true)):
            guard [.tooFewReplicas, .failingDisk].contains(ErrorKind(error)) else { return false }
            readTrial = .running
        case (.running, .refused), (.running, .later(_, isError: true)): readTrial = .impossible
        default: return false
        }
        writes = readTrial != .running
        return true
    }

    private func pause(because reason: String, isError: Bool = false, _ transport: some TransactionTransport) {
        let failure: TransactionOutcome = isError ? .refused(reason) : .timeout(reason: reason)
        phase = backoff.pause(after: failure, at: transport.now).map { .pausing(until: $0) } ?? .ended(failure)
    }

    // MARK: After the decision

    private func commit(_ transport: some TransactionTransport, _ output: ReplyBuffer) -> Bool {
        let isDone = committing?.advance(transport) == true
        guard let committing, let layout = attempt?.layout else { preconditionFailure("there is no decision") }
        guard isDone else { return endIfStuck(committing, database: layout.database, transport) }
        assert(!committing.awaitsAnswer, "the home keeps its decision until all have committed")
        let home = layout.parts[0].node
        if writes, layout.parts.count > 1 {
            transport.send(.forget(committing.decision.id, isAnswered: false), to: home)
        }
        let replies = committing.replies.compactMap(\.self)
        if replies.count == committing.replies.count, layout.writeReplies([homeReplies] + replies, to: output) {
            phase = .ended(.done(database: layout.database, writtenNodes: writes ? [home] + committing.nodes : []))
        } else if writes {
            phase = .ended(
                .repliesLost(reason: committing.problem ?? "a shard has not kept them", database: layout.database)
            )
        } else {
            retry(after: .unknown, of: home, isOfHome: true, transport)
        }
        return true
    }

    private func endIfStuck(_ committing: CommitPhase, database: Int, _ transport: some TransactionTransport) -> Bool {
        guard writes else { return giveUpIfOverdue(transport) { committing.disconnect(transport) } }
        guard giveUpIfOverdue(transport, disconnect: { committing.disconnect(transport) }) else { return false }
        phase = .ended(.repliesLost(reason: committing.problem ?? "a shard is paused", database: database))
        return true
    }
}
