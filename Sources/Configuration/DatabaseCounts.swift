// How many databases a node has. Without `cluster-databases`, the ordinary port of a cluster has one, as in Redis
// Cluster, and the gateway has 16, as one server.

public struct DatabaseCounts: Sendable {
    public static let ofGateway = 16

    /// The tables that exist. A gateway may be opened while the node runs.
    public let allocated: Int
    /// Those that may have keys. A node whose cluster cannot have a gateway refuses keys that no client could reach.
    public let usable: Int
    public let ordinary: Int
    /// The gateway offers them once all members can hold them.
    public let gateway: Int
}

extension Configuration {
    /// Whether only nodes with the secret or with a trusted certificate can use the bus.
    public var isBusAuthenticated: Bool { tls.encryptsCluster || !clusterSecret.isEmpty || !clusterSecretFile.isEmpty }

    public var databaseCounts: DatabaseCounts {
        if let count = isClusterEnabled ? clusterDatabases : databases {
            return DatabaseCounts(allocated: count, usable: count, ordinary: count, gateway: count)
        }
        let usable = isBusAuthenticated ? DatabaseCounts.ofGateway : 1
        return DatabaseCounts(
            allocated: DatabaseCounts.ofGateway,
            usable: usable,
            ordinary: 1,
            gateway: min(usable, databases)
        )
    }
}

extension Kind where Value == Int? {
    /// CONFIG GET shows the count of the ordinary port.
    static var databaseCount: Kind {
        let number = Kind<Int>.integer(1...1024)
        return Kind({ text throws(Refusal) in try number.read([text], 1) }, show: { number.show($0 ?? 1) }).accepting(
            number.validValues
        )
    }
}
