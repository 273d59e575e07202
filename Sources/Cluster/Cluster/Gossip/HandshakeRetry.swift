// Decides when to repeat a MEET. A handshake has two halves, and the half of the other node may have failed.

/// Exists from the end of this node's half until the other node shows that it knows this one. A node that forgets this
/// one later must not get another MEET.
struct HandshakeRetry: Sendable {
    /// The number of handshake timeouts after which a MEET is too old to be repeated.
    static let longestWait = 10

    private let start: Instant
    /// When the last MEET was sent, or the last link from the other node was closed.
    private var waitsSince: Instant

    init(at now: Instant) { (start, waitsSince) = (now, now) }

    mutating func waitAgain(from now: Instant) { waitsSince = now }

    /// Call this only while the other node has no link to this one.
    func isDue(after timeout: Duration, at now: Instant) -> Bool { now - waitsSince > timeout }

    func hasExpired(after timeout: Duration, at now: Instant) -> Bool { now - start > timeout * Self.longestWait }
}

/// The reason for a handshake, and how far it is.
struct Handshake: Equatable, Sendable {
    enum Purpose: Equatable, Sendable {
        /// CLUSTER MEET.
        case meeting(isForced: Bool)
        /// Asks which node has the address of the seed with this position in `cluster-seeds`.
        case seedProbe(rank: Int)
        /// Asks whether a member has moved to this address. Any other node there is ignored.
        case locating
        /// Joins the cluster of a seed that has answered.
        case joining(NodeID)
        /// Connects back to a node that has sent a MEET.
        case answering(NodeID)
    }

    let purpose: Purpose
    /// Whether this node first asks who has the address, with a PING that tells nothing about this node.
    var isProbing = false
    /// When the packet was sent whose answer is awaited.
    var askedAt: Instant?

    /// The node that must answer; nil if any may.
    var expectedNode: NodeID? {
        switch purpose {
        case .joining(let id), .answering(let id): id
        case .meeting, .seedProbe, .locating: nil
        }
    }
}
