// The facts about this node that one protocol decides, and that packet headers and other protocols need.

/// Only the named owner writes a fact. A protocol does so in its `publish(to:)`, after each change.
/// `ClusterState.settle` asserts that no protocol has left that out.
package struct Standing: Equatable, Sendable {
    // MARK: From `ClusterState`

    let run: RunID
    /// Whether the process has started without members or slots, or has got a new id since.
    var isNew = true
    var workersRespond = true
    /// Whether nodes.conf has the present state, and the next save can be expected to succeed.
    var canSave = true
    var fitness: Fitness = []

    // MARK: From `Resignation`

    /// Whether this primary is silent, so that a replica replaces it.
    var hasResigned = false

    // MARK: From `Lease`

    /// Nil if this node needs no lease.
    var leaseEnd: Instant?

    // MARK: From `Failover`

    var isInPlannedFailover = false
    /// The replication offset at which this primary has paused client writes; nil if they are not paused.
    var pausedOffset: UInt64?
    /// When the election was due in which this replica has asked for votes.
    var electionStart: Instant?

    // MARK: From `HandOver`

    /// Whether this primary has asked for votes, and may still win.
    var isRenewing = false
    var offersRole = false

    // MARK: From `Restart`

    /// Whether the process has started from nodes.conf.
    var hasRestarted = false
    /// Whether nothing has shown yet that the loaded data are the newest of their shard.
    var isUnproven = false
    /// Whether this primary waits to be replaced by a replica, and whether it has loaded keys.
    var isYielding = false
    var yieldsWithKeys = false
    /// Whether only a replica is sure to have the data of the shard.
    var needsReplica = false

    // MARK: From `Reentry`

    /// Whether the shared users here may be older than those of the members.
    var lacksSharedState = false

    // MARK: From `Sharing`, a `ClusterService`

    /// The digest of the shared entries; nil if there are none.
    package var sharedDigest: UInt64?

    /// Whether this node asks each member what it remembers.
    var asksMembers: Bool { hasRestarted || lacksSharedState }
}
