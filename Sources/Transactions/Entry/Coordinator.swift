// Drives a transaction on its entry node: makes attempts until one is decided, and finishes that one.

internal import ApusCluster
internal import ApusCommands
public import ApusProtocol

/// Has no I/O and no clock of its own. Thread: one at a time.
public final class Coordinator {
    private enum Phase {
        case pausing(until: Int64)
        case greeting(NodeID)
        case attempting
        case finishing
        case ended(TransactionOutcome)
    }

    /// A read reserves its keys after so many conflicts.
    private static let observingLimit = 2
    private static let firstPatience = 1000
    private static let longestPause: Int64 = 50
    /// Steps and conflicts may take so long, even if the timeout for a primary is shorter.
    private static let leastMilliseconds: Int64 = 1000

    private let request: TransactionRequest
    private let context: CoordinatorContext
    private let writes: Bool
    private var start: Int64
    private var phase = Phase.pausing(until: .min)
    private var attempt: Attempt?
    private var finishing: Finishing?
    private var homeReplies: [UInt8] = []
    private var findings = Findings()
    private var (conflictCount, pauseCount, patience) = (0, 0, Coordinator.firstPatience)

    public init(_ request: TransactionRequest, _ context: CoordinatorContext, at now: Int64) {
        (self.request, self.context, writes, start) = (request, context, request.writes, now)
    }

    private var deadline: Int64 { start + max(context.timeoutMilliseconds, Self.leastMilliseconds) }

    /// Goes on as far as possible. Returns nil if it must be called again, after an answer or at the courier's time.
    public func advance(_ courier: some Courier, _ output: ReplyBuffer) -> TransactionOutcome? {
        while true {
            let hasAdvanced: Bool
            switch phase {
            case .pausing(let end):
                hasAdvanced = courier.now >= end
                if hasAdvanced { begin(courier) } else { courier.wake(at: end) }
            case .greeting(let home): hasAdvanced = collectTerm(of: home, courier)
            case .attempting: hasAdvanced = continueAttempt(courier)
            case .finishing: hasAdvanced = finish(courier, output)
            case .ended(let outcome): return outcome
            }
            guard hasAdvanced else { return nil }
        }
    }

    // MARK: Attempts

    private func begin(_ courier: some Courier) {
        guard let watches = courier.watches else { return phase = .ended(.brokenWatch) }
        let layout: Layout
        do throws(LayoutError) {
            layout = try Layout(request, findings, watches: watches, courier.topology)
        } catch {
            switch error {
            case .unowned(let slot): return pause(because: "no node serves slot \(slot)", courier)
            case .refused(let text): return phase = .ended(.refused(text))
            }
        }
        if layout.parts.count > 1, let member = courier.topology.map.memberWithoutTransactions {
            let text = "ERR Keys of several shards need a newer version of Apus on all members, and \(member) lacks it"
            return phase = .ended(.unsupported(text))
        }
        if let obstacle = layout.parts.compactMap({ courier.obstacle(to: $0.node) }).first {
            return obstacle.isFinal
                ? phase = .ended(.unreachable(reason: obstacle.reason)) : pause(because: obstacle.reason, courier)
        }
        let (home, needsTerm) = (layout.parts[0].node, writes && layout.parts.count > 1)
        let term = needsTerm ? context.terms[home] : nil
        guard !needsTerm || term != nil else {
            courier.send(.greet, to: home)
            return phase = .greeting(home)
        }
        attempt = Attempt(
            context.nextID(),
            layout,
            manner(for: layout),
            term: term,
            copyByteLimit: context.copyByteLimit
        )
        phase = .attempting
    }

    private func manner(for layout: Layout) -> Attempt.Manner {
        // A watch cannot cover a whole shard.
        let observes =
            !writes && conflictCount < Self.observingLimit && layout.parts.allSatisfy { $0.share.expectedSlots == nil }
        return Attempt.Manner(
            mode: writes ? .promise : observes ? .observe : .hold,
            isOrdered: !observes && conflictCount > 0,
            patience: patience
        )
    }

    private func collectTerm(of home: NodeID, _ courier: some Courier) -> Bool {
        switch courier.receive(from: home) {
        case nil: return giveUpIfOverdue(courier) { courier.hangUp(on: home) }
        case .answer(.term(let term), _): (context.terms[home], phase) = (term, .pausing(until: .min))
        case .answer(let answer, _): retry(after: answer, of: home, isOfHome: true, courier)
        case .lost(let reason): pause(because: reason, courier)
        }
        return true
    }

    private func continueAttempt(_ courier: some Courier) -> Bool {
        let result = attempt?.advance(courier)
        switch result {
        case nil:
            // Only the courier gives up on a home that has the decision in its hands.
            guard !writes || attempt?.isDeciding == false else { return false }
            return giveUpIfOverdue(courier) { attempt?.hangUp(courier) }
        case .decided(let decision, let replies):
            (finishing, homeReplies, phase) = (Finishing(decision, voters: attempt?.participants), replies, .finishing)
            if writes { start = courier.now }
        case .aborted(let answer, let part):
            if let node = attempt?.layout.parts[part].node {
                retry(after: answer, of: node, isOfHome: part == 0, courier)
            }
        case .unknown(let reason):
            if writes { phase = .ended(.unknown(reason: reason)) } else { pause(because: reason, courier) }
        }
        return true
    }

    private func giveUpIfOverdue(_ courier: some Courier, hangUp: () -> Void) -> Bool {
        guard courier.now >= deadline else {
            courier.wake(at: deadline)
            return false
        }
        hangUp()
        phase = .ended(.timeout(reason: "a shard is paused, or another transaction has reserved its keys"))
        return true
    }

    private func retry(after answer: Answer, of node: NodeID, isOfHome: Bool, _ courier: some Courier) {
        context.retryCount += 1
        phase =
            courier.now < deadline ? .pausing(until: .min) : .ended(.timeout(reason: "its keys are in use or moving"))
        switch answer {
        case .conflict: conflictCount += 1
        case .term(let term): context.terms[node] = term
        // A participant has lost its patience, or an observed key has changed.
        case .unknown: (patience, conflictCount) = (min(2 * patience, 1 << 20), conflictCount + 1)
        case .departed(let keys, let target):
            for key in keys { findings.departures[key] = target }
            if courier.topology.map.index(of: target) == nil { pause(because: "its slot is moving", courier) }
        case .tooLarge where !isOfHome && !findings.homes.contains(node): findings.homes.append(node)
        case .tooLarge:
            let text = """
                ERR The command needs more than \(context.copyByteLimit) bytes of values from other shards \
                (gateway-copy-limit). Give its keys the same hash tag, or raise the limit
                """
            phase = .ended(.unsupported(text))
        case .brokenWatch: phase = .ended(.brokenWatch)
        case .refused(let error): phase = .ended(.refused(error))
        case .later(let reason, let isError):
            findings.departures = [:]
            if isOfHome { context.terms[node] = nil }
            pause(because: reason, isError: isError, courier)
        case .vote, .decided, .done: pause(because: "a node has given an unexpected answer", courier)
        }
    }

    private func pause(because reason: String, isError: Bool = false, _ courier: some Courier) {
        guard courier.now - start < context.timeoutMilliseconds else {
            return phase = .ended(isError ? .refused(reason) : .timeout(reason: reason))
        }
        phase = .pausing(until: courier.now + min(Self.longestPause, 1 << min(pauseCount, 6)))
        pauseCount += 1
    }

    // MARK: After the decision

    private func finish(_ courier: some Courier, _ output: ReplyBuffer) -> Bool {
        let isDone = finishing?.advance(courier) == true
        guard let finishing, let layout = attempt?.layout else { preconditionFailure("there is no decision") }
        guard isDone else { return endIfStuck(finishing, database: layout.database, courier) }
        let home = layout.parts[0].node
        if writes, layout.parts.count > 1 { courier.send(.forget(finishing.decision.id, isAnswered: false), to: home) }
        let replies = finishing.replies.compactMap(\.self)
        if replies.count == finishing.replies.count, layout.writeReplies([homeReplies] + replies, to: output) {
            phase = .ended(.done(database: layout.database, writtenNodes: writes ? [home] + finishing.nodes : []))
        } else if writes {
            phase = .ended(
                .repliesLost(reason: finishing.problem ?? "a shard has not kept them", database: layout.database)
            )
        } else {
            retry(after: .unknown, of: home, isOfHome: true, courier)
        }
        return true
    }

    private func endIfStuck(_ finishing: Finishing, database: Int, _ courier: some Courier) -> Bool {
        guard writes else { return giveUpIfOverdue(courier) { finishing.hangUp(courier) } }
        guard giveUpIfOverdue(courier, hangUp: { finishing.hangUp(courier) }) else { return false }
        phase = .ended(.repliesLost(reason: finishing.problem ?? "a shard is paused", database: database))
        return true
    }
}
