// Takes a run of a pipeline through two-phase commit (docs/internals/pipelines.md).
//
// A run is never tried again. Its commands that have not run are still in the client's input, and go the usual way.

package import ApusCluster
package import ApusCommands
package import ApusEngine
package import ApusProtocol

/// `cancel` must be called before it is released. Thread: the worker's.
package struct RunAttempt {
    package struct Outcome {
        /// The first commands, whose replies were written.
        package var commandCount = 0
        /// Set if a shard has not taken the next command.
        package var cut: RunCut?
        package var writtenNodes: [NodeID] = []
        /// The nodes that have refused the run, or have not answered in time.
        package var failedNodes: [NodeID] = []
    }

    /// The locks on the other shards are given up if a vote takes longer.
    private static let voteMilliseconds: Int64 = 400

    private let context: CoordinatorContext
    private var commit: TwoPhaseCommit<RunProposal>

    package init(_ layout: RunLayout, _ context: CoordinatorContext, _ transport: any TransactionTransport) {
        self.context = context
        commit = TwoPhaseCommit(
            RunProposal(context.nextID(), layout),
            context,
            transport,
            until: transport.now + Self.voteMilliseconds
        )
    }

    package var isPreparing: Bool { commit.isPreparing }

    /// Returns nil if it must be called again, after an answer or at the transport's time.
    ///
    /// - Parameter writeLoss: writes the error for a command that has run, or may have, but whose reply is lost.
    package mutating func advance(
        _ output: ReplyBuffer,
        _ shard: ShardAccess,
        writeLoss: (Command, _ reason: String) -> Void
    ) -> Outcome? {
        let commitment: Commitment
        do {
            guard let result = try commit.advance() else { return nil }
            commitment = result
        } catch {
            guard case .final(.unknown(let reason)) = error else { return outcome(after: error) }
            commitment = Commitment(nodes: commit.proposal.layout.parts.map(\.node), problem: reason)
        }
        let proposal = commit.proposal
        let count = proposal.layout.writeReplies(
            proposal.replies(in: commitment),
            before: proposal.end,
            to: output,
            shard
        ) {
            writeLoss($0, commitment.problem ?? "a shard has not kept its replies")
        }
        return Outcome(
            commandCount: count,
            cut: count == proposal.end ? proposal.cut : nil,
            writtenNodes: commitment.nodes
        )
    }

    package mutating func cancel() { commit.cancel() }

    /// Returns the outcome of a run that was aborted, and so has changed no key.
    private func outcome(after failure: AttemptFailure) -> Outcome {
        switch failure {
        case .answer(.conflict, _), .answer(.unknown, _):
            return Outcome(cut: commit.proposal.cut.flatMap { $0.end == 0 ? $0 : nil })
        case .answer(.term(let term), let home):
            context.terms[home] = term
            return Outcome()
        case .answer(_, let node), .tooLarge(let node): return Outcome(failedNodes: [node])
        case .unavailable, .connecting, .final, .failedCalls, .stalled, .lostTurn:
            return Outcome(failedNodes: commit.proposal.silentNodes)
        }
    }
}

private struct RunProposal: Proposal {
    private static let stepTimeoutMilliseconds = 1000

    let id: TransactionID
    let layout: RunLayout
    /// Each part is a voter, with the same index.
    private(set) var roles: CommitRoles
    /// The earliest one of all shards.
    private(set) var cut: RunCut?
    private let home: Int
    /// The end of the commands that each part has prepared; nil while it owes an answer.
    private var preparedEnds: [Int?]
    /// The parts that get `shorten`; nil during the first votes.
    private var shortened: [Int]?

    init(_ id: TransactionID, _ layout: RunLayout) {
        self.id = id
        self.layout = layout
        let parts = layout.parts
        // The home logs its commands only once.
        home = parts.indices.max { parts[$0].byteCount < parts[$1].byteCount } ?? 0
        preparedEnds = parts.map { _ in nil }
        roles = CommitRoles(home: parts[home].node, voters: parts.map(\.node), participants: [], logsIntents: true)
    }

    var end: Int { cut?.end ?? layout.commandCount }
    var silentNodes: [NodeID] { zip(layout.parts, preparedEnds).filter { $0.1 == nil }.map(\.0.node) }

    /// The parts besides the home that have a command before the end.
    private var participants: [Int] {
        layout.parts.indices.filter { $0 != home && layout.parts[$0].commands[0].index < end }
    }

    func voteRequest(for voter: Int, in term: HomeTerm?) -> Step {
        guard shortened == nil else { return .run(.shorten(id, end: end, as: name(of: voter))) }
        let request = Step.Prepare(
            id: id,
            mode: voter == home ? .volatile : .durable,
            participant: name(of: voter),
            homeSlot: term?.homeSlot ?? 0,
            isHome: voter == home,
            waits: false,
            timeoutMilliseconds: Self.stepTimeoutMilliseconds,
            copyByteLimit: 0,
            subtransaction: Subtransaction(commands: layout.parts[voter].commands)
        )
        return .run(.prepare(request))
    }

    mutating func count(_ answer: StepAnswer, of voter: Int) throws(AttemptFailure) {
        switch (answer, shortened != nil) {
        case (.done, true): preparedEnds[voter] = end
        case (.prepared(let own), false):
            preparedEnds[voter] = own?.end ?? layout.commandCount
            if let own, own.end < end { cut = own }
            guard end > 0 else { throw .answer(.conflict, from: roles.voters[voter]) }
        default: throw .answer(answer, from: roles.voters[voter])
        }
    }

    /// An intent must not have a command beyond the end when the home decides, because `commit` runs all of them.
    mutating func nextVoters() -> [Int] {
        roles.participants = participants.map { layout.parts[$0].node }
        guard cut != nil else { return [] }
        let voters = layout.parts.indices.filter { part in
            part != home
                && layout.parts[part].commands.contains { (end..<max(end, preparedEnds[part] ?? 0)).contains($0.index) }
        }
        for voter in voters { preparedEnds[voter] = nil }
        shortened = (shortened ?? []) + voters
        return voters
    }

    func decisionRequest(in term: HomeTerm?, _ transport: any TransactionTransport) -> Step {
        guard let term else { preconditionFailure("a run logs intents, and so has a term") }
        assert(preparedEnds.allSatisfy { $0 ?? -1 >= end }, "each shard has prepared all its commands before the end")
        return .run(.decide(id, term, participants: participants.map(name), end: end))
    }

    /// Returns the replies of each part. They are empty if they are lost, or if the part has run nothing.
    func replies(in commitment: Commitment) -> [[UInt8]] {
        var replies = layout.parts.map { _ in [UInt8]() }
        replies[home] = commitment.homeReplies
        for (part, own) in zip(participants, commitment.participantReplies) { replies[part] = own ?? [] }
        return replies
    }

    private func name(of part: Int) -> ParticipantID {
        ParticipantID(
            part: shortened?.contains(part) == true ? layout.parts.count + part : part,
            slot: layout.parts[part].slot
        )
    }
}
