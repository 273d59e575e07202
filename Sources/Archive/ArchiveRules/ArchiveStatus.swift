// The state of a node's archive, for INFO and the findings.

package struct ArchiveStatus: Sendable {
    package enum Health: Sendable {
        /// An audit has found that a recent time of all slots can be restored, with the data of this node's shard.
        case ok
        /// The node waits for the first such audit.
        case starting
        case failing
    }

    /// The beginning of the `failure` of a node that is not the owner of its archive.
    package static let foreignOwner = "The archive belongs to another server or cluster."

    package var health = Health.starting
    /// Whether the node may upload.
    package var isAdmitted = false
    /// The age of the newest time at which this shard can be restored, or all shards if others hold it back.
    /// Nil if there is none, or this node has no slots.
    package var ageMilliseconds: Int64?
    /// The store has a base of this node's timeline, and its log before this logical time.
    package var restorableTime: Int64?
    /// Whether the node has slots, or has not uploaded the whole log of its former slots.
    package var isPending = false
    package var failure: String?
    /// Whether a gap has appeared in the last day, and since CONFIG RESETSTAT.
    package var hasNewGap = false
    package var gapCount = 0
    package var lastGap: String?
    package var spoolByteCount = 0
    package var uploadedByteCount = 0
    package var failedUploadCount = 0
    package var baseCount = 0
}
