// The state of a node's archive, for INFO and the findings.

package struct ArchiveStatus: Sendable {
    /// The age of the newest time at which this shard can be restored; nil if there is none, or this node has no slots.
    package var ageMilliseconds: Int64?
    /// Whether the uploads have failed or lagged for longer than a few intervals.
    package var isFailing = false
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
