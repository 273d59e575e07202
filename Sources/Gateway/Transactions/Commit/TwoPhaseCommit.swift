// Takes one attempt from its votes to its end, for every kind of transaction (docs/internals/transactions.md).
//
// No other code of an entry node sends the steps vote, decide, commit and abort. `EarlyCommits` may take over `forget`.

internal import ApusCluster

/// The part of an attempt that depends on its kind: which nodes are asked, and with which steps.
protocol Proposal {
    var id: TransactionID { get }
    var roles: CommitRoles { get }

    /// - Parameter voter: an index of `CommitRoles.voters`.
    func voteRequest(for voter: Int, in term: HomeTerm?) -> Step
    /// Throws unless the answer is a vote for the attempt.
    mutating func count(_ answer: StepAnswer, of voter: Int) throws(AttemptFailure)
    /// Called when all who were asked have voted. Returns the voters that must be asked once more.
    mutating func nextVoters() -> [Int]
    /// Called once, after the last vote.
    mutating func decisionRequest(in term: HomeTerm?, _ transport: any TransactionTransport) throws(AttemptFailure)
        -> Step
}

extension Proposal {
    func nextVoters() -> [Int] { [] }
}

struct CommitRoles {
    /// Nil if the votes only confirm reads, so that there is nothing to decide.
    var home: NodeID?
    /// In the order in which they are asked.
    var voters: [NodeID]
    /// The nodes that get `commit`, in the order of the decision's write sets. They count after the last vote.
    var participants: [NodeID]
    /// The nodes that have locks before they are asked.
    var holders: [NodeID] = []
    /// Whether the participants log intents, so that the home must keep its decision.
    var logsIntents: Bool
    /// Whether the attempt changes nothing, so that it can be given up at any step.
    var isRepeatable = false
    /// Whether each voter is asked only after the previous voter has voted.
    var asksInTurn = false
}

/// The end of an attempt that is decided.
struct Commitment {
    var homeReplies: [UInt8] = []
    /// The replies of each participant; nil if they are lost.
    var participantReplies: [[UInt8]?] = []
    /// The home, and the nodes that have got or will get `commit`.
    var nodes: [NodeID] = []
    /// Why a participant has not confirmed at once.
    var problem: String?
    /// The participants that are left to `Recovery`, or that no longer know how their commit has ended.
    var unconfirmed: [NodeID] = []
}

/// Has no I/O and no clock of its own.
struct TwoPhaseCommit<Subject: Proposal> {
    private enum Phase {
        case starting
        case greeting(NodeID)
        case voting
        case deciding(NodeID)
        case committing(CommitPhase, homeReplies: [UInt8])
        case ended
    }

    private(set) var proposal: Subject
    private let context: CoordinatorContext
    private let transport: any TransactionTransport
    private var deadline: Int64
    private var phase = Phase.starting
    private var term: HomeTerm?
    private var unaskedVoters: ArraySlice<Int>
    private var awaitedVoters: [Int] = []
    /// The nodes that may have locks, and have not been told to free them.
    private var holders: [NodeID]
    private var failure: AttemptFailure?

    /// - Parameter deadline: when to give up, unless a home has been asked to decide a change.
    init(
        _ proposal: Subject,
        _ context: CoordinatorContext,
        _ transport: any TransactionTransport,
        until deadline: Int64
    ) {
        self.proposal = proposal
        self.context = context
        self.transport = transport
        self.deadline = deadline
        holders = proposal.roles.holders
        unaskedVoters = Array(proposal.roles.voters.indices)[...]
        assert(roles.home != nil || roles.participants.isEmpty, "only a home can commit a participant")
        assert(Set(roles.voters).count == roles.voters.count, "a second prepare could run a part twice")
    }

    private var roles: CommitRoles { proposal.roles }

    /// Whether no home has been asked to decide.
    var isPreparing: Bool {
        switch phase {
        case .starting, .greeting, .voting: true
        case .deciding, .committing, .ended: false
        }
    }

    /// Goes on as far as possible. Returns nil if it must be called again, after an answer or at the transport's time.
    mutating func advance() throws(AttemptFailure) -> Commitment? {
        do {
            if case .starting = phase { try start() }
            if case .greeting(let home) = phase { try collectTerm(of: home) }
            if case .voting = phase, try collectVotes() {
                guard let home = roles.home else { return end(with: Commitment()) }
                try askForDecision(of: home)
            }
            if case .deciding(let home) = phase { try collectDecision(of: home) }
            if let commitment = continueCommit() { return commitment }
            return try giveUpIfOverdue()
        } catch {
            sendAborts()
            phase = .ended
            throw error
        }
    }

    /// Ends the attempt, because its client has left. `Recovery` completes one that is decided.
    mutating func cancel() {
        switch exchange(&phase, with: .ended) {
        case .starting, .greeting, .voting: sendAborts()
        case .deciding: disconnect()
        case .committing(let committing, _): committing.disconnect(transport)
        case .ended: break
        }
    }

    // MARK: Before the decision

    private mutating func start() throws(AttemptFailure) {
        if let home = roles.home { try transport.requireLink(to: home) }
        for voter in roles.voters { try transport.requireLink(to: voter) }
        phase = .voting
        guard roles.logsIntents, let home = roles.home else { return }
        term = context.terms[home]
        guard term == nil else { return }
        transport.send(.greet, to: home)
        phase = .greeting(home)
    }

    private mutating func collectTerm(of home: NodeID) throws(AttemptFailure) {
        guard let answer = try transport.receive(from: home)?.answer() else { return }
        guard case .term(let term) = answer else { throw .answer(answer, from: home) }
        context.terms[home] = term
        self.term = term
        phase = .voting
    }

    /// Returns whether all have voted. After a refusal, the keys are freed at once, but the failure waits for the open
    /// answers, so that the next attempt finds the streams free.
    private mutating func collectVotes() throws(AttemptFailure) -> Bool {
        for voter in awaitedVoters {
            guard let result = transport.receive(from: roles.voters[voter]) else { continue }
            awaitedVoters.removeAll { $0 == voter }
            do { try proposal.count(result.answer(), of: voter) } catch { failure = failure ?? error }
        }
        if failure == nil, awaitedVoters.isEmpty, unaskedVoters.isEmpty { unaskedVoters = proposal.nextVoters()[...] }
        while failure == nil, !roles.asksInTurn || awaitedVoters.isEmpty, let voter = unaskedVoters.popFirst() {
            do { try ask(voter) } catch { failure = error }
        }
        guard let failure else { return awaitedVoters.isEmpty }
        sendAborts()
        guard awaitedVoters.isEmpty else { return false }
        throw failure
    }

    private mutating func ask(_ voter: Int) throws(AttemptFailure) {
        let node = roles.voters[voter]
        try transport.requireLink(to: node)
        transport.send(proposal.voteRequest(for: voter, in: term), to: node)
        if !holders.contains(node) { holders.append(node) }
        awaitedVoters.append(voter)
    }

    private mutating func askForDecision(of home: NodeID) throws(AttemptFailure) {
        assert(unaskedVoters.isEmpty && awaitedVoters.isEmpty, "only the votes of all allow a decision")
        try transport.requireLink(to: home)
        transport.send(try proposal.decisionRequest(in: term, transport), to: home)
        phase = .deciding(home)
    }

    private mutating func collectDecision(of home: NodeID) throws(AttemptFailure) {
        switch transport.receive(from: home) {
        case nil: break
        case .answer(.decided(let decision), let replies):
            holders = []
            let committing = CommitPhase(
                decision,
                voters: roles.participants,
                takesEarlyAnswers: term != nil && context.earlyCommits.hasRoom
            )
            phase = .committing(committing, homeReplies: replies)
            if !roles.isRepeatable { deadline = transport.now + context.patienceMilliseconds }
        case .answer(let answer, _): throw .answer(answer, from: home)
        case .lost(let reason):
            disconnect()
            throw roles.isRepeatable ? .unavailable(reason: reason) : .final(.unknown(reason: reason))
        }
    }

    // MARK: After the decision

    private mutating func continueCommit() -> Commitment? {
        guard case .committing(var committing, let homeReplies) = phase, let home = roles.home else { return nil }
        phase = .ended
        let isDone = committing.advance(transport)
        guard isDone || !roles.isRepeatable && transport.now >= deadline else {
            phase = .committing(committing, homeReplies: homeReplies)
            return nil
        }
        if !isDone {
            committing.disconnect(transport)
        } else if !committing.early.isEmpty {
            context.earlyCommits.add(proposal.id, home: home, awaiting: committing.early, at: transport.now)
        } else if term != nil {
            assert(!committing.awaitsAnswer, "the home keeps its decision until all have committed")
            transport.send(.forget(proposal.id, isAnswered: false), to: home)
        }
        return Commitment(
            homeReplies: homeReplies,
            participantReplies: committing.replies,
            nodes: [home] + (isDone ? committing.nodes : roles.participants),
            problem: committing.problem ?? (isDone ? nil : "a shard is paused"),
            unconfirmed: zip(roles.participants, committing.replies).filter { $1 == nil }.map(\.0)
        )
    }

    // MARK: Ending

    private mutating func end(with commitment: Commitment) -> Commitment {
        phase = .ended
        return commitment
    }

    private mutating func giveUpIfOverdue() throws(AttemptFailure) -> Commitment? {
        // Only the transport gives up on a home that has a change in its hands.
        if case .deciding = phase, !roles.isRepeatable { return nil }
        guard transport.now >= deadline else {
            transport.wake(at: deadline)
            return nil
        }
        assert(isPreparing || roles.isRepeatable, "a timeout decides nothing")
        sendAborts()
        // The other nodes must still get the abort. Without it, they would have to ask a home that may be dead.
        if case .voting = phase {
            for voter in awaitedVoters { transport.disconnect(on: roles.voters[voter]) }
        } else {
            disconnect()
        }
        throw .final(.timeout(reason: "a shard is paused, or another transaction has reserved its keys"))
    }

    /// Frees the keys. The home has not decided a change, and never will.
    private mutating func sendAborts() { Abort(proposal.id).send(to: exchange(&holders, with: []), transport) }

    /// Leaves the open steps to `Recovery`. The home may have decided, so no abort must follow.
    private mutating func disconnect() {
        for node in holders + roles.voters { transport.disconnect(on: node) }
        roles.home.map(transport.disconnect)
        holders = []
    }
}

/// Frees the keys of an attempt that no home has decided, or ever will.
struct Abort {
    private let id: TransactionID

    init(_ id: TransactionID) { self.id = id }

    /// The same step with an answer.
    var confirmedStep: Step { .abort(id, isAnswered: true) }

    func send(to nodes: [NodeID], _ transport: any TransactionTransport) {
        for node in nodes { transport.send(.abort(id, isAnswered: false), to: node) }
    }
}
