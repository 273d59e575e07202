// The abilities that a node announces in each header. Other members rely on one only after that.

/// The bits share a byte with `MembershipMark.Status`.
public struct Capabilities: OptionSet, Sendable {
    public let rawValue: UInt8

    public init(rawValue: UInt8) { self.rawValue = rawValue }

    /// The node can hold the 16 databases that a gateway has by default.
    public static let gatewayDatabases = Capabilities(rawValue: 0x10)
    /// The node accepts gateway links whose bytes are signed with `cluster-secret`.
    public static let signedLinks = Capabilities(rawValue: 0x20)
    /// The node runs the calls of scripts across shards, and knows their records.
    public static let tentativeCalls = Capabilities(rawValue: 0x40)
    /// The node accepts the third version of gateway links, on which a gateway shows and controls the whole cluster.
    public static let clusterView = Capabilities(rawValue: 0x80)
}

extension MembershipMark {
    var capabilities: Capabilities { Capabilities(rawValue: status.rawValue & 0xF0) }
}

extension SlotMap.Member {
    /// False also for a member that has announced nothing yet.
    public func lacks(_ capability: Capabilities) -> Bool { capabilities?.contains(capability) == false }
}
