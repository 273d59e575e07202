// The election in which a primary asks for a new epoch. Clients may wait for it, so it is repeated quickly.

struct Renewal: Sendable {
    struct Attempt: Sendable {
        let terms: ElectionTerms
        /// The config epoch that the request has shown to the voters.
        let shownEpoch: UInt64
        let requestedAt: Instant
        let end: Instant
        var voters: [NodeID] = []
        /// Whether a majority has voted, and the nodes of the shard were asked about a rival.
        var hasMajority = false
    }

    private(set) var attempt: Attempt?
    private var failureCount = 0
    private var nextStart = Instant(milliseconds: .min)

    /// How long the first attempt waits for votes. Each failure doubles this time.
    private static let leastPatience = Duration.milliseconds(250)

    func mayBegin(at now: Instant) -> Bool { attempt == nil && now >= nextStart }

    mutating func begin(
        _ terms: ElectionTerms,
        shownEpoch: UInt64,
        at now: Instant,
        _ configuration: ClusterConfiguration
    ) {
        let patience = min(Self.leastPatience * (1 << min(failureCount, 16)), configuration.electionTimeout)
        attempt = Attempt(terms: terms, shownEpoch: shownEpoch, requestedAt: now, end: now + patience)
    }

    /// Counts a vote, and returns whether it is new. A vote from an earlier epoch belongs to an earlier attempt.
    mutating func addVote(of voter: NodeID, in epoch: UInt64) -> Bool {
        guard let own = attempt, epoch >= own.terms.epoch, !own.voters.contains(voter) else { return false }
        attempt?.voters.append(voter)
        return true
    }

    mutating func noteMajority() { attempt?.hasMajority = true }

    /// Gives the attempt up. The next one may begin at once.
    mutating func abandon() { attempt = nil }

    /// Gives the attempt up for lack of votes. A random delay keeps two candidates from splitting the votes again.
    mutating func fail(at now: Instant, using random: inout SeededGenerator) {
        attempt = nil
        failureCount += 1
        nextStart = now + .milliseconds(Int64.random(in: 0...(100 * Int64(min(failureCount, 5))), using: &random))
    }
}
