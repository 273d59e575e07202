// The settings of CLUSTER MIGRATION. All but `logLength` apply only if the other node runs Redis.

public struct MigrationTaskSettings: Equatable, Sendable {
    /// The number of finished tasks that CLUSTER MIGRATION STATUS shows.
    public var logLength = 32
    /// The source pauses writes when the target lacks at most so many bytes of changes.
    public var pauseByteCount = 1 << 20
    /// The longest pause of the source.
    public var pauseMilliseconds = 10_000
    /// The time that the target has for the changes after the snapshot.
    public var catchUpMilliseconds = 60_000
    /// Whether a node of Redis may read slots without a password, if it knows a secret that a member has announced.
    public var trustsInternalSecret = false
}
