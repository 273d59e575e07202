// How many databases a node has. Without `cluster-databases`, the cluster port of a cluster has one, as in Redis
// Cluster, and the gateway has 16, as one server.

internal import ApusProtocol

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
    /// CONFIG GET shows the count of the cluster port.
    static var databaseCount: Kind {
        let number = Kind<Int>.integer(1...1024)
        return Kind({ text throws(Refusal) in try number.read([text], 1) }, show: { number.show($0 ?? 1) }).accepting(
            number.validValues
        )
    }
}

extension Kind where Value == DatabaseRanges {
    static func databases(in range: Range<Int>) -> Kind {
        Kind(
            several: { (arguments, _) throws(Refusal) in
                guard let list = DatabaseRanges(parsing: Array(arguments.joined(separator: [UInt8(ascii: " ")]))) else {
                    throw Refusal("argument must be numbers or ranges of databases, such as 1 8-15")
                }
                guard list.ranges.allSatisfy({ range.contains($0.lowerBound) && range.contains($0.upperBound) }) else {
                    throw Refusal("each database must be between \(range.lowerBound) and \(range.upperBound - 1)")
                }
                return list
            },
            show: { Array($0.description.utf8) },
            lines: { value, standard in
                let words = value.isEmpty ? [""] : value.description.split(separator: " ").map(String.init)
                return [Directive.Line(text: spelled(words), isDefault: value == standard)]
            }
        )
        .accepting("numbers and ranges")
    }
}

extension Directive {
    public static let placementName = "single-shard-databases"
}
