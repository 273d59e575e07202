// A primary that has restarted may have less data than its replicas. It serves no client and no replica until that is
// known.

struct RestartWait: Sendable {
    enum Rule: Sendable {
        /// With a write quorum: the files may lack acknowledged changes, so a replica should take over.
        case prefersReplica
        /// With a write quorum: the files should have all changes, but may be those of a backup.
        case comparesFiles
        /// Without a write quorum: a replica takes over if it has more data.
        case protectsCopies
    }

    let rule: Rule
    let start: Instant
    var hasLoadedKeys = false
    /// Whether the loading has ended without keys and without a replication ID.
    var isBlank = false
    /// Whether the members have shown that the files are an old copy. A silent replica is then awaited without a limit.
    var hasGoneBack = false

    /// Whether only a replica is sure to have the data of the shard.
    var needsReplica: Bool { rule == .prefersReplica || rule == .protectsCopies && isBlank }

    /// When silent replicas are no longer awaited. The longer time is enough to declare this node dead and replace it.
    func deadline(_ configuration: ClusterConfiguration) -> Instant {
        start + (needsReplica ? configuration.nodeTimeout * 4 + .seconds(2) : configuration.nodeTimeout)
    }
}
