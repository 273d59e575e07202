// The reasons for which a node refuses all writes of clients.

public enum WriteRefusal: Equatable, Sendable {
    /// The append-only file cannot be written, for this reason.
    case failingLog(String)
    /// The last save has failed (`stop-writes-on-bgsave-error`).
    case failedSave
    /// `min-replicas-to-write` is not met.
    case tooFewReplicas

    public var isAboutDisk: Bool { self != .tooFewReplicas }

    /// The error reply.
    var text: String {
        switch self {
        case .failingLog(let reason): "MISCONF Errors writing to the AOF file: \(reason)"
        case .failedSave:
            """
            MISCONF Redis is configured to save RDB snapshots, but it's currently unable to persist to disk. Commands \
            that may modify the data set are disabled, because this instance is configured to report errors during \
            writes if RDB snapshotting fails (stop-writes-on-bgsave-error option). Please check the Redis logs for \
            details about the RDB error.
            """
        case .tooFewReplicas: "NOREPLICAS Not enough good replicas to write."
        }
    }
}
