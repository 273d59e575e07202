// Remembers the replication role that `ClusterState` last reported to the server, and how current this node's data is.

/// The primary that a replica copies.
public struct ReplicationSource: Equatable, Sendable {
    public let id: NodeID
    public let ip: String
    public let port: UInt16
    public let tlsPort: UInt16
}

/// The state of replication, as far as the cluster logic needs it.
struct Replication: Sendable {
    enum Role: Equatable, Sendable {
        case primary
        /// Nil: the id or the address of the primary is unknown.
        case replica(of: ReplicationSource?)
    }

    /// The role that was last reported to the server in a `ClusterEffect`, or the role at the start.
    private(set) var role: Role
    /// When the data here was last equal to that of the primary. Nil on a primary, and on a replica without the data of
    /// its shard.
    var upToDateAt: Instant? { didSet { if upToDateAt != nil { hasForeignOffset = false } } }
    /// Whether the offset may belong to another history than that of the present primary. Set only with a write quorum.
    var hasForeignOffset = false

    init(role: Role) { self.role = role }

    /// Changes the role.
    ///
    /// - Returns: whether the role has changed and must be reported to the server.
    mutating func change(to new: Role) -> Bool {
        // While the address of the primary is unknown, replication continues as before.
        guard new != role, new != .replica(of: nil) else { return false }
        role = new
        if new == .primary { upToDateAt = nil }
        return true
    }
}
