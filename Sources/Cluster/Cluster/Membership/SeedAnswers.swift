// Chooses the seeds that a new node joins. They may belong to different clusters, because addresses are reused.

struct SeedAnswers: Sendable {
    enum Standing: Comparable, Sendable {
        /// The seed's cluster has other members and slots.
        case inCluster
        case hasSlots
        case new
    }

    private struct Answer {
        let seed: GossipEntry
        let standing: Standing
        let rank: Int
    }

    /// How long the first answer waits for the others.
    private static let longestWait = Duration.milliseconds(500)

    private var answers: [Answer] = []
    private var firstAnswerAt: Instant?

    /// - Parameter rank: the position in `cluster-seeds`.
    mutating func add(_ seed: GossipEntry, rank: Int, _ standing: Standing, at now: Instant) {
        answers.append(Answer(seed: seed, standing: standing, rank: rank))
        firstAnswerAt = firstAnswerAt ?? now
    }

    /// Returns the first seed that has a cluster, or all if none has. Nodes with the same answers choose alike.
    ///
    /// - Parameter isComplete: whether all seeds have answered.
    mutating func takeChoice(isComplete: Bool, at now: Instant) -> [GossipEntry] {
        guard let first = firstAnswerAt, isComplete || now - first >= Self.longestWait else { return [] }
        defer { self = SeedAnswers() }
        let best = answers.min { ($0.standing, $0.rank, $0.seed.id) < ($1.standing, $1.rank, $1.seed.id) }
        guard let best, best.standing != .new else { return answers.map(\.seed) }
        return [best.seed]
    }
}
