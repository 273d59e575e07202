// The contents of CLUSTER SLOTS, SHARDS and LINKS. The commands write them as RESP.

/// Adjacent slots with one owner, and the nodes that serve them.
public struct SlotRangeView: Equatable, Sendable {
    public let slots: Range<Int>
    /// The primary, then its replicas that are not dead and have data.
    public let nodes: [NodeEndpoint]
}

public struct ShardView: Equatable, Sendable {
    public let id: ShardID
    public let slots: [Range<Int>]
    public let nodes: [NodeView]
}

/// One node of CLUSTER SHARDS.
public struct NodeView: Equatable, Sendable {
    public enum Health: String, Sendable { case online, fail, loading }

    public let endpoint: NodeEndpoint
    public let isPrimary: Bool
    public let replicationOffset: UInt64
    public let health: Health
}

/// One link of CLUSTER LINKS. The size of the send buffer is missing, because only the owner of the socket knows it.
public struct LinkView: Equatable, Sendable {
    public let id: LinkID
    public let direction: ClusterLink.Direction
    public let node: NodeID
    public let createdAt: Instant
    public let isConnected: Bool
}
