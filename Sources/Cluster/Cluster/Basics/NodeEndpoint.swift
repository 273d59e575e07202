// The address of a node for clients, as in redirections, CLUSTER SLOTS, SHARDS and NODES.

/// The properties of a client's connection that decide which address it gets.
public struct ClientView: Hashable, Sendable {
    public var usesTLS: Bool
    public var isIPv6: Bool
    /// The address to show for this node in place of its own; empty for none. See `ClusterState.view`.
    public internal(set) var localIP = ""

    public init(usesTLS: Bool = false, isIPv6: Bool = false) {
        self.usesTLS = usesTLS
        self.isIPv6 = isIPv6
    }
}

public struct NodeEndpoint: Equatable, Sendable {
    public let id: NodeID
    /// The address other nodes use.
    public let ip: String
    public let port: UInt16
    public let tlsPort: UInt16
    public let announcement: NodeAnnouncement
    var isMyself = false

    /// The address to give this client: the announced client address of the same IP version if there is one, else `ip`.
    public func ip(for client: ClientView) -> String {
        let announced = client.isIPv6 ? announcement.clientIPv6 : announcement.clientIPv4
        guard announced.isEmpty else { return announced }
        return isMyself && !client.localIP.isEmpty ? client.localIP : ip
    }

    public func port(for client: ClientView) -> UInt16 {
        let announced = client.usesTLS ? announcement.clientTLSPort : announcement.clientPort
        if announced != 0 { return announced }
        return client.usesTLS ? tlsPort : port
    }

    /// The host in replies such as MOVED and CLUSTER SHARDS: `?` if the host name is unknown, empty if the client
    /// should use the host that it is connected to.
    public func host(_ type: EndpointType, for client: ClientView) -> String {
        switch type {
        case .ip: ip(for: client)
        case .hostname: announcement.hostname.isEmpty ? "?" : announcement.hostname
        case .unknown: ""
        }
    }
}
