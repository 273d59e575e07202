// One attempt of a transaction whose commands name all their keys. Each shard gets its commands with `prepare`.

internal import ApusCluster
internal import ApusCommands
internal import ApusProtocol

final class DeclaredAttempt: Attempt {
    private var commit: TwoPhaseCommit<DeclaredProposal>

    init(
        _ request: TransactionRequest,
        _ policy: RetryPolicy,
        _ context: CoordinatorContext,
        _ transport: any TransactionTransport
    ) throws(AttemptFailure) {
        guard let watches = transport.watches else { throw .final(.brokenWatch) }
        let layout: TransactionLayout
        do { layout = try TransactionLayout(request, policy.hints, watches: watches, transport.topology) } catch {
            throw AttemptFailure(error)
        }
        if layout.parts.count > 1, let member = transport.topology.map.memberWithoutTransactions {
            let text = "ERR Keys of several shards need a newer version of Apus on all members, and \(member) lacks it"
            throw .final(.unsupported(text))
        }
        let proposal = DeclaredProposal(
            context.nextID(),
            request,
            layout,
            policy.hints,
            copyByteLimit: request.isBatch ? 1 << 40 : context.copyByteLimit
        )
        commit = TwoPhaseCommit(proposal, context, transport, until: policy.deadline)
    }

    var isPreparing: Bool { commit.isPreparing }
    var workMilliseconds: Int64 { 0 }

    func advance(_ output: ReplyBuffer) throws(AttemptFailure) -> TransactionOutcome? {
        guard let commitment = try commit.advance() else { return nil }
        let (layout, writes) = (commit.proposal.layout, commit.proposal.mode == .durable)
        let replies = commitment.participantReplies.compactMap(\.self)
        if replies.count == layout.parts.count - 1, layout.writeReplies([commitment.homeReplies] + replies, to: output)
        {
            return .done(database: layout.database, writtenNodes: writes ? commitment.nodes : [])
        }
        // A key that was read has changed, or has lost its lock.
        guard writes else { throw .answer(.unknown, from: layout.parts[0].node) }
        return .repliesLost(reason: commitment.problem ?? "a shard has not kept them", database: layout.database)
    }

    func cancel() { commit.cancel() }
}

private struct DeclaredProposal: Proposal {
    /// A read locks its keys after so many conflicts.
    private static let optimisticLimit = 2

    let id: TransactionID
    let roles: CommitRoles
    let layout: TransactionLayout
    let mode: Step.Prepare.Mode
    /// The part of each voter.
    private let voterParts: [Int]
    private let options: Step.Decide.Options
    private let timeoutMilliseconds: Int
    private let copyByteLimit: Int
    private var votes: [(node: NodeID, vote: StepAnswer.Vote)] = []

    init(
        _ id: TransactionID,
        _ request: TransactionRequest,
        _ layout: TransactionLayout,
        _ hints: RetryHints,
        copyByteLimit: Int
    ) {
        self.id = id
        self.layout = layout
        self.copyByteLimit = copyByteLimit
        timeoutMilliseconds = hints.stepTimeoutMilliseconds
        let (parts, isTrial) = (layout.parts, hints.readTrial == .running)
        let failureCount = hints.conflictCount + hints.lapseCount
        // A watch cannot cover a whole shard, and a trial must not publish twice.
        let isOptimistic =
            !request.writes && failureCount < Self.optimisticLimit
            && parts.allSatisfy { $0.subtransaction.expectedSlots == nil }
        mode = request.writes && !isTrial ? .durable : isOptimistic ? .optimistic : .volatile
        var options: Step.Decide.Options = isTrial ? .forbidsWrites : []
        if request.flags.isSuperset(of: [.runsScript, .denyoom]) { options.insert(.needsMemory) }
        self.options = options
        // After a conflict, the attempt waits for the keys of each shard, in the order of the nodes.
        let isOrdered = !isOptimistic && failureCount > 0
        voterParts = parts.indices.dropFirst(isOrdered ? 0 : 1).sorted { parts[$0].node < parts[$1].node }
        roles = CommitRoles(
            home: parts[0].node,
            voters: voterParts.map { parts[$0].node },
            participants: parts.dropFirst().map(\.node),
            logsIntents: mode == .durable && parts.count > 1,
            isRepeatable: !request.writes,
            asksInTurn: isOrdered
        )
    }

    func voteRequest(for voter: Int, in term: HomeTerm?) -> Step {
        let index = voterParts[voter]
        var subtransaction = layout.parts[index].subtransaction
        if index == 0 { subtransaction.transfers = layout.parts.flatMap(\.subtransaction.transfers) }
        return .prepare(
            Step.Prepare(
                id: id,
                mode: index == 0 ? .volatile : mode,
                participant: name(ofPart: index),
                homeSlot: term?.homeSlot ?? 0,
                isHome: index == 0,
                waits: roles.asksInTurn || mode == .optimistic,
                timeoutMilliseconds: timeoutMilliseconds,
                copyByteLimit: copyByteLimit,
                subtransaction: subtransaction
            )
        )
    }

    mutating func count(_ answer: StepAnswer, of voter: Int) throws(AttemptFailure) {
        let node = roles.voters[voter]
        switch answer {
        case .vote(let vote): votes.append((node, vote))
        case .tooLarge: throw .tooLarge(node)
        default: throw .answer(answer, from: node)
        }
    }

    mutating func decisionRequest(in term: HomeTerm?, _ transport: any TransactionTransport) throws(AttemptFailure)
        -> Step
    {
        let (home, votes) = (layout.parts[0], exchange(&votes, with: []))
        let byteCount = votes.reduce(0) { $0 + $1.vote.byteCount }
        if byteCount > copyByteLimit, let largest = votes.max(by: { $0.vote.byteCount < $1.vote.byteCount }) {
            throw .tooLarge(largest.node)
        }
        let takesOptions = transport.takesOptions(home.node)
        guard takesOptions || !options.contains(.forbidsWrites) else {
            throw .answer(.refused("ERR The home cannot keep a script from writing"), from: home.node)
        }
        var subtransaction = home.subtransaction
        subtransaction.transfers = votes.flatMap(\.vote.transfers)
        return .decide(
            Step.Decide(
                id: id,
                term: term,
                participants: layout.parts.indices.dropFirst().map(name),
                waits: mode == .optimistic,
                validUntil: votes.map(\.vote.validUntil).min() ?? .max,
                isOutOfMemory: votes.contains(where: \.vote.isOutOfMemory),
                copyByteLimit: copyByteLimit - byteCount,
                subtransaction: subtransaction,
                options: takesOptions ? options : []
            )
        )
    }

    private func name(ofPart index: Int) -> ParticipantID { ParticipantID(part: index, slot: layout.parts[index].slot) }
}
