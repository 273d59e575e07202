// The inputs and outputs of `ArchiveState`.

package import ApusArchive
internal import ApusCluster
package import ApusConfiguration

/// One reading of a node's clocks, in milliseconds. No rule uses the wall clock.
package struct ArchiveInstant: Sendable {
    package let steady: Int64
    package let logical: Int64

    package init(steady: Int64, logical: Int64) { (self.steady, self.logical) = (steady, logical) }
}

package struct LogPosition: Sendable {
    package let timeline: TimelineID
    package let offset: Int64
    package let time: Int64

    package init(timeline: TimelineID, offset: Int64, time: Int64) {
        (self.timeline, self.offset, self.time) = (timeline, offset, time)
    }
}

/// The names under which a node uses an archive.
package struct WriterName: Equatable, Sendable {
    /// The id of the cluster, or a random name that replicas inherit.
    package let owner: String
    /// Nil outside a cluster.
    package let node: String?

    package init(owner: String, node: String?) { (self.owner, self.node) = (owner, node) }
}

/// The facts of a node that the rules depend on.
package struct NodeFacts: Sendable {
    /// The last ones with a URL.
    package var settings = ArchiveSettings()
    package var isEnabled = false
    package var isClustered = false
    package var isReplica = false
    /// Nil while the node does not know to which cluster it belongs.
    package var writer: WriterName?
    package var claim = Claim()
    /// Why the cluster cannot have an archive.
    package var obstacle: String?
    /// The timeline to which the end of its log belongs.
    package var timeline: TimelineID?
    /// Set if the node writes that timeline itself.
    package var origin: TimelineOrigin?
    /// A timeline of which the primary of this node, or its former primary, has uploaded a part.
    package var uploadedPredecessor: TimelineID?
    /// By how many milliseconds the logical clock of a replica outside a cluster is ahead of its primary's.
    package var clockLead: Int64 = 0
    /// Why the spool drops the log; nil while it keeps it.
    package var loss: String?
    /// Whether an operator has created the file `adopt`.
    package var hasConsent = false

    package init() {}

    var hasShard: Bool { isEnabled && !isReplica && !claim.isEmpty }
    /// The *keeper* audits the archive, prunes it, and renews the objects that belong to no timeline.
    var isKeeper: Bool { hasShard && claim.owned.contains(0) }
}

package enum ArchiveEvent: Sendable {
    /// The facts are at least as new as the objects.
    case tick(NodeFacts, spooled: [ObjectName])
    /// The node serves as a primary, and its log ends here.
    case logged(LogPosition)
    case baseWritten(LogPosition, byteCount: Int)
    /// A base cannot be written, or the spool cannot be opened; nil when that is over.
    case diskFailed(String?)
    case finished(StoreJob.Lane, StoreJob.Outcome)
    case statisticsReset
}

package enum ArchiveEffect: Sendable {
    /// The job's lane is free. The lane must answer with `finished`.
    case run(StoreJob)
    /// The answer to `logged`. The effect is repeated until a base is written.
    case takeBase
    /// The next tick must have all log so far.
    case seal
    /// The next mark must begin a timeline without ancestors.
    case restartTimeline
    /// The logical clock must pass this time.
    case advanceClock(beyond: Int64)
    /// Replicas need not keep this part of the log.
    case noteArchived(TimelineID, upTo: Int64)
    case notice(String)
    case warning(String)
}
