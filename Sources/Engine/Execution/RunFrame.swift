// The state of one session's run of commands. A stalled worker sets it aside as a whole while it serves other sessions.

/// Thread: the worker's.
struct RunFrame {
    /// The session whose commands are running.
    var session: Session?
    var origin = CommandOrigin.client
    /// Whether the commands of a transaction or of a script are running.
    var isInTransaction = false
    var isInScript = false
    /// The reply of the running command, if other threads write a part of it.
    var lateReply: LateReply?
    /// The offset of the running command's reply.
    var replyStart = 0
    /// The changes that were not yet sent to the tracking clients with BCAST.
    var changedKeys: [ChangedKey] = []
    /// How many bytes the keys of the locked partitions may use before memory must be reclaimed.
    var allowance = Int.max
    var hasRecorded = false
    var hasUsedData = false
}

extension Executor {
    /// The session whose commands are running.
    public var session: Session? { frame.session }
    /// Whether the commands of a transaction or of a script are running.
    public var isInTransaction: Bool { frame.isInTransaction }
    public var isInScript: Bool { frame.isInScript }
    /// Whether changes were recorded in the present run.
    public var hasRecordedInRun: Bool { frame.hasRecorded }
    /// Whether a command of the present run may have read or changed keys. Known only with `replica-write-quorum`.
    public var hasUsedData: Bool { frame.hasUsedData }

    public var origin: CommandOrigin {
        get { frame.origin }
        set {
            frame.origin = newValue
            adopted.invalidate()  // The conditions depend on it.
        }
    }
}
