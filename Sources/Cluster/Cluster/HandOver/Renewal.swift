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
    private var timeoutCount = 0
    private var nextStart = Instant(milliseconds: .min)

    /// How long the first attempt waits for votes. Each timeout doubles this time.
    private static let leastPatience = Duration.milliseconds(250)

    func mayBegin(at now: Instant) -> Bool { attempt == nil && now >= nextStart }

    mutating func begin(
        _ terms: ElectionTerms,
        shownEpoch: UInt64,
        at now: Instant,
        _ configuration: ClusterConfiguration
    ) {
        let patience = min(Self.leastPatience * (1 << min(timeoutCount, 16)), configuration.electionTimeout)
        attempt = Attempt(terms: terms, shownEpoch: shownEpoch, requestedAt: now, end: now + patience)
    }

    /// Counts a vote, and returns whether it is new. A vote from an earlier epoch belongs to an earlier attempt.
    mutating func addVote(of voter: NodeID, in epoch: UInt64) -> Bool {
        guard let own = attempt, epoch >= own.terms.epoch, !own.voters.contains(voter) else { return false }
        attempt?.voters.append(voter)
        return true
    }

    mutating func noteMajority() { attempt?.hasMajority = true }

    /// Ends the attempt. The next one may begin at once.
    mutating func abandon() { attempt = nil }

    /// Ends an attempt that another election has disturbed, or that has got too few votes. The next one begins after a
    /// random delay that doubles each time, so that even many candidates soon take turns.
    mutating func fail(among voterCount: Int, at now: Instant, using random: inout SeededGenerator) {
        guard let attempt = attempt.take() else { return }
        if now > attempt.end { timeoutCount += 1 }
        failureCount += 1
        let longest = min(10 << min(failureCount, 16), 500 + 100 * voterCount)
        nextStart = now + .milliseconds(Int.random(in: 1...longest, using: &random))
    }
}
