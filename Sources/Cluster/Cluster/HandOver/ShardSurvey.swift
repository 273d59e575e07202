// Collects the positions of the other nodes of this shard, and decides whether this node may become or stay its
// primary.

struct ShardSurvey: Sendable {
    struct Answer: Sendable {
        let position: CopyPosition
        /// The primary of the node that has answered; nil if that is a primary.
        let primary: NodeID?
    }

    /// Questions and answers contain this number, so that an answer to an earlier survey does not count.
    private(set) var round: UInt64 = 0
    private(set) var isRunning = false
    private var answers: [NodeID: Answer] = [:]
    private var askedAt: (first: Instant, last: Instant)?

    /// Begins a new survey. Only answers to questions from now on count.
    mutating func begin() { (round, isRunning, answers, askedAt) = (round + 1, true, [:], nil) }

    mutating func end() { (isRunning, answers) = (false, [:]) }

    /// Whether to send the question now. It is repeated about ten times per second.
    mutating func takeQuestion(at now: Instant) -> Bool {
        guard askedAt.map({ now - $0.last >= .milliseconds(90) }) ?? true else { return false }
        askedAt = (askedAt?.first ?? now, now)
        return true
    }

    /// Whether the first answers may still be on their way.
    func isNew(at now: Instant) -> Bool { isRunning && askedAt.map { now - $0.first < .milliseconds(500) } ?? false }

    mutating func add(_ answer: Answer, of node: NodeID, in round: UInt64) {
        if isRunning, round == self.round { answers[node] = answer }
    }

    /// The `members` that may have confirmed a change that the node at `own` lacks.
    func doubts(among members: [NodeID], about own: CopyPosition) -> [NodeID] {
        members.filter { id in
            answers[id].map { $0.position.mayLackConfirmedChanges || $0.position.isAhead(of: own) } ?? true
        }
    }

    /// The `members` that may have more data than the node at `own`.
    func superiors(among members: [NodeID], to own: CopyPosition) -> [NodeID] {
        members.filter { id in
            answers[id].map { $0.position.standing == .loading || $0.position.isAhead(of: own) } ?? true
        }
    }

    /// The `members` that have not answered that they follow `primary`.
    func strays(among members: [NodeID], from primary: NodeID) -> [NodeID] {
        members.filter { answers[$0]?.primary != primary }
    }

    func position(of node: NodeID) -> CopyPosition? { answers[node]?.position }
}
