// The logical clock of the cluster. The version of a primary's claim to its slots is `ClusterNode.configEpoch`.

package struct Epochs: Sendable {
    package var current: UInt64 = 0
    /// The last epoch in which this node has voted, for another node or for itself.
    var lastVote: UInt64 = 0
    /// The epoch of the last `Renewal` that this process has won.
    var lastWon: UInt64?
    /// When this node has started, has last become a primary, or has learned of other voters. It does not know the
    /// leases that were promised before.
    var votesSince: Instant
}
