// The conditions under which the pending replies of a client may leave.

struct HeldReplies {
    /// The disk must have the append-only file up to this offset.
    var fileOffset: Int64
    /// Enough replicas must have the change log up to this offset.
    var logOffset: Int64
    /// When the client has waited too long for replicas, in steady milliseconds.
    let deadline: Int64
    /// Whether older replies were pending already. The client may have got a part of them, and could not understand an
    /// error that follows.
    let followsOthers: Bool
    /// Whether a reply concerns keys. Other replies, such as that of INFO, wait only for the disk, and need no lease.
    var usesKeys = false
}
