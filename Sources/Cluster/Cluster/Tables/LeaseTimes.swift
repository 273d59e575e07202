// The times on which leases between this node and another one rest. PONGs, queries and votes all change them.

struct LeaseTimes: Sendable {
    /// When this node sent the last message that the node has answered. `Lease` is computed from these times.
    var contactedAt: Instant?
    /// When this node last gave the node a contact or a vote, on which its lease may rest.
    var backedAt: Instant?
    /// The node timeout that the node has named last.
    var named: Duration?
    /// The timeout of this node that the node has confirmed last, and when the first such PING was sent.
    var confirmed: (timeout: Duration, since: Instant)?
    /// Since when the node has refused contacts to this node because of a rival.
    var knowsRivalSince: Instant?
}
