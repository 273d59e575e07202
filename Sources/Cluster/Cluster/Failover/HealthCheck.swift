// Decides whether this node may serve clients: the cluster state that CLUSTER INFO shows.

public enum ClusterHealth: Sendable {
    case ok, fail
}

/// The cluster state, and the times that it depends on.
struct HealthCheck: Sendable {
    /// The view that this node has of the cluster.
    struct Findings {
        let isPrimary: Bool
        /// Whether all slots are served, or `cluster-require-full-coverage` is off.
        let isCovered: Bool
        /// Whether this node has been in touch with a majority since the last check.
        let reachesMajority: Bool
        /// Whether this node holds a `Lease`, or needs none.
        let holdsLease: Bool
    }

    /// How long a node waits after its start before it votes, or serves clients as a primary. Meanwhile, the other
    /// nodes tell it what has changed.
    private static let startDelay = Duration.seconds(2)

    private(set) var health: ClusterHealth
    private var hasBeenOK: Bool
    private var firstCheck: Instant?
    /// When this node last could not reach a majority.
    private var lastMinority: Instant?

    init(health: ClusterHealth = .fail) { (self.health, hasBeenOK) = (health, health == .ok) }

    /// Whether the delay after the start is over.
    func hasListenedSinceStart(at now: Instant) -> Bool {
        firstCheck.map { now - $0 >= HealthCheck.startDelay } ?? false
    }

    /// Records the time of the first check. Must be called before `update`.
    ///
    /// - Returns: false if `update` must be skipped, because this node is a primary that is still within `startDelay`.
    ///   A replica that is promoted in that time does not wait, even if it lacks its lease for a moment.
    mutating func begin(isPrimary: Bool, at now: Instant) -> Bool {
        if firstCheck == nil { firstCheck = now }
        return !isPrimary || hasBeenOK || hasListenedSinceStart(at: now)
    }

    /// Computes the cluster state.
    ///
    /// - Returns: whether the state has changed.
    mutating func update(_ findings: Findings, nodeTimeout: Duration, at now: Instant) -> Bool {
        if !findings.reachesMajority { lastMinority = now }
        // A missing lease does not set `lastMinority`: a new primary may have no lease yet, although it was never cut
        // off.
        let isOK = findings.isCovered && findings.reachesMajority && findings.holdsLease
        guard isOK != (health == .ok) else { return false }
        if isOK, findings.isPrimary, let lastMinority {
            // While this node was cut off, another node may have taken over its slots. The delay leaves time to learn
            // that.
            let rejoinDelay = min(max(nodeTimeout, .milliseconds(500)), .seconds(5))
            guard now - lastMinority >= rejoinDelay else { return false }
        }
        (health, hasBeenOK) = (isOK ? .ok : .fail, hasBeenOK || isOK)
        return true
    }
}
