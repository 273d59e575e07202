// Shows where the keys of a database are, and whether they can be evicted.

internal import ApusCluster
internal import ApusProtocol

package struct DatabaseStatus: Sendable, Encodable {
    package let number: Int
    package let keys: Int
    /// Nil if the database is spread over all shards.
    package let slot: Int?
    /// The address of the primary that owns `slot`.
    package let shard: String?
    /// Whether all primaries, or all nodes of its one shard, have it in `noeviction-databases`.
    package let isProtected: Bool

    /// Returns database 0, and those that have keys or are on one shard.
    static func all(in survey: Survey) -> [DatabaseStatus] {
        let (owners, placement) = (survey.owners, survey.placement)
        let counts = owners.reduce(into: [0: 0]) { $0.merge($1.info.keyCounts, uniquingKeysWith: +) }
        return Set(counts.keys).union(placement.databases.numbers).sorted().map { number in
            let slot = placement.slot(ofDatabase: number)
            let owner = slot.flatMap { slot in owners.first { $0.line.slots.contains(slot) } }
            let holders = (owner.map { [$0] + survey.replicas(of: $0.id) } ?? owners).filter(\.isUp)
            return DatabaseStatus(
                number: number,
                keys: counts[number] ?? 0,
                slot: slot,
                shard: owner?.address.description,
                isProtected: !holders.isEmpty
                    && holders.allSatisfy { $0.protects(number) }
            )
        }
    }
}

extension Survey {
    /// Redis, Valkey and Apus 1.2 report none, and spread all databases.
    var placement: Placement {
        (owners + nodes).first(where: \.isUp).map { Placement($0.databases(in: "cluster_single_shard_databases").mask) }
            ?? .spread
    }
}

extension Survey.Node {
    func protects(_ database: Int) -> Bool { databases(in: "cluster_noeviction_databases").contains(database) }

    fileprivate func databases(in field: String) -> DatabaseRanges {
        DatabaseRanges(parsing: Array(clusterInfo[field].utf8)) ?? DatabaseRanges()
    }
}
