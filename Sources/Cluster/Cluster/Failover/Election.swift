// The election of a replica whose primary is dead: when it asks for votes, and which nodes have voted for it.

/// One election, from when it is scheduled until it is won or given up.
struct Election: Sendable {
    enum Step: Equatable {
        case wait
        case requestVotes
        /// A majority has voted for this node in this epoch.
        case win(epoch: UInt64)
    }

    /// When the vote request is or was due. The value is kept after a failed attempt, because the retry delay is
    /// measured from this time.
    private(set) var due: Instant?
    private(set) var rank = ElectionRank()
    /// Whether voters are asked to vote even if they do not know that the primary is dead.
    private(set) var isForced = false
    /// The epoch in which votes were asked for, nil before that.
    private(set) var epoch: UInt64?
    private(set) var requestedAt: Instant?
    /// The nodes that have voted for this one.
    private(set) var voters: [NodeID] = []
    /// The terms of the request, and the primary's claim at that time. Nil for a request by the rules of Redis.
    private(set) var basis: (terms: ElectionTerms, claim: SlotClaim)?
    /// Whether a majority has voted, and the nodes of the shard were asked for their positions again.
    var hasMajority = false
    /// The last logged reason why this node does not ask for votes.
    var obstacle: Obstacle?

    /// No election.
    init() {}

    init(due: Instant, rank: ElectionRank, isForced: Bool) {
        (self.due, self.rank, self.isForced) = (due, rank, isForced)
    }

    /// Whether the next election may be scheduled: there was none yet, or it has failed long enough ago.
    func isOver(at now: Instant, _ configuration: ClusterConfiguration) -> Bool {
        due.map { now - $0 > configuration.electionRetryTime } ?? true
    }

    /// Applies a new rank, and shifts `due` accordingly. Must be called only before votes are requested.
    mutating func adjust(to rank: ElectionRank, at now: Instant, _ configuration: ClusterConfiguration) {
        guard let due, rank != self.rank else { return }
        let shifted = due + (rank.delay(configuration) - self.rank.delay(configuration))
        // Shards that take turns stay a step apart. Otherwise many would become due together, and split the votes.
        self.due = max(shifted, min(due, now + configuration.electionStep * rank.amongShards))
        self.rank = rank
    }

    /// The next action of the candidate.
    func nextStep(quorum: Int, at now: Instant, _ configuration: ClusterConfiguration) -> Step {
        guard let due, now >= due, now - due <= configuration.electionTimeout else { return .wait }
        guard let epoch else { return .requestVotes }
        return voters.count >= quorum ? .win(epoch: epoch) : .wait
    }

    mutating func noteRequest(in epoch: UInt64, at now: Instant) { (self.epoch, requestedAt) = (epoch, now) }

    mutating func noteTerms(_ terms: ElectionTerms, replacing claim: SlotClaim) { basis = (terms, claim) }

    /// Counts a vote for this node.
    ///
    /// - Parameter epoch: the voter's current epoch. A vote for an earlier election does not count.
    /// - Returns: whether the vote is new and counts.
    mutating func addVote(of voter: NodeID, in epoch: UInt64) -> Bool {
        guard let own = self.epoch, epoch >= own, !voters.contains(voter) else { return false }
        voters.append(voter)
        return true
    }
}

extension Election {
    /// The reason why a replica does not replace its dead primary.
    enum Obstacle: Sendable {
        case noFailover, noData, staleData, missingChanges, cannotSave

        /// Nil if the settings and the age of the data allow an election. The caller checks for `missingChanges`.
        ///
        /// - Parameter upToDateAt: when the data here was last equal to that of the primary. Nil: there is no data.
        init?(dataOf upToDateAt: Instant?, at now: Instant, _ configuration: ClusterConfiguration) {
            guard !configuration.hasNoFailover else {
                self = .noFailover
                return
            }
            // A node without the primary's data must not replace it automatically.
            guard let upToDateAt else {
                self = .noData
                return
            }
            guard configuration.replicaValidityFactor > 0 else { return nil }
            // The primary was silent for a node timeout before it was declared dead. That time does not count.
            let silence = now - upToDateAt
            let age = silence > configuration.nodeTimeout ? silence - configuration.nodeTimeout : silence
            let limit =
                configuration.replicaPingPeriod + configuration.nodeTimeout * configuration.replicaValidityFactor
            guard age > limit else { return nil }
            self = .staleData
        }

        var text: String {
            switch self {
            case .noFailover: "The primary is dead. This node does not replace it (cluster-replica-no-failover)"
            case .noData:
                "The primary is dead. This node does not replace it, because it has no complete copy of the data. "
                    + "Start the primary again with its files. If they are lost, CLUSTER FAILOVER FORCE on this node "
                    + "lets the shard go on without them, and `apus cluster recover` restores them"
            case .staleData:
                "The primary is dead. This node does not replace it, because its copy of the data is too old "
                    + "(cluster-replica-validity-factor). CLUSTER FAILOVER FORCE on this node accepts that copy"
            case .cannotSave:
                "The primary has failed. This node does not replace it, because it cannot save nodes.conf. If no other "
                    + "replica does, only this one has the last changes: repair its disk, and do not restart it"
            case .missingChanges:
                "The primary has failed. This node does not replace it yet, because other replicas may have changes that "
                    + "clients know of (replica-write-quorum). If they are gone for good, run `apus cluster recover`, or "
                    + "send CLUSTER FAILOVER FORCE to the replica with the most data"
            }
        }
    }
}

extension ClusterConfiguration {
    /// How long a candidate waits for votes.
    var electionTimeout: Duration { max(nodeTimeout * 2, .seconds(2)) }
    /// How long after `due` the next election may be scheduled.
    var electionRetryTime: Duration { electionTimeout * 2 }
    /// The unit of the delays before an election, as in Valkey 9.1: a thirtieth of the node timeout, 1 to 500 ms.
    ///
    /// One step should be long enough for FAIL to reach the voters, and for one candidate to win before the next one
    /// asks.
    var electionStep: Duration { min(max(nodeTimeout / 30, .milliseconds(1)), .milliseconds(500)) }
}
