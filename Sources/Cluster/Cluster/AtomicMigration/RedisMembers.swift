// What a node must know about the members that run Redis 8, to move slots to them and from them.

/// The password with which nodes of Redis 8 log in to each other. Each node announces one in its heartbeats, and adopts
/// the least that it hears. Apus announces none, because Valkey reads the same extension as an address.
public struct InternalSecret: Equatable, Sendable {
    /// The name of the user in AUTH. No ACL user has it, because it contains a space.
    public static let userName = "internal connection"
    private static let byteCount = 40

    public let bytes: [UInt8]

    /// Nil if `bytes` has the wrong length.
    public init?(_ bytes: [UInt8]) {
        guard bytes.count == Self.byteCount else { return nil }
        self.bytes = bytes
    }

    /// Takes the same time wherever the first difference is.
    public static func == (left: InternalSecret, right: InternalSecret) -> Bool {
        zip(left.bytes, right.bytes).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
    }
}

public struct RedisMembers: Sendable {
    /// The secrets that the members have announced last.
    public private(set) var secrets: [InternalSecret] = []
    /// Whether a replica of this node needs each `MigrationNotice`, and no other replica would refuse it.
    public private(set) var wantNotices = false

    public init() {}

    init(_ core: ClusterCore) {
        secrets = core.nodes.indices.compactMap { core.nodes[$0].reported.internalSecret }
        guard !secrets.isEmpty else { return }
        let others = core.nodes.replicas(of: .myself).filter { !core.nodes[$0].hasIdentity }
        wantNotices = !others.isEmpty && others.allSatisfy { core.nodes[$0].reported.internalSecret != nil }
    }
}
