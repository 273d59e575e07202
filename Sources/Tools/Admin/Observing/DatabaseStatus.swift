// Shows where the keys of a database are, how much memory they use, and whether they can be evicted.

internal import ApusCluster
internal import ApusProtocol

package struct DatabaseStatus: Sendable, Encodable {
    package let number: Int
    package let keys: Int
    /// The shards whose keys are missing in `keys`; nil if there are none.
    package let silentShards: Int?
    /// The sum over the shards; nil if a primary with its keys does not tell.
    package let bytes: Int?
    /// The least `database-maxmemory` of the shards.
    package let limit: Int?
    /// Nil if the database is spread over all shards.
    package let slot: Int?
    /// The address of the primary that owns `slot`.
    package let shard: String?
    /// Whether all primaries, or all nodes of its one shard, have it in `noeviction-databases`.
    package let isProtected: Bool
    package let isCache: Bool

    /// Returns database 0, and those that have keys or a limit, are caches, or are on one shard.
    static func all(in survey: Survey) -> [DatabaseStatus] {
        let (owners, placement) = (survey.owners, survey.placement)
        let counts = owners.reduce(into: [0: 0]) { $0.merge($1.info.keyCounts, uniquingKeysWith: +) }
        let figures = owners.map { (isUp: $0.isUp, counts: $0.info.keyCounts, memory: $0.info.databaseMemory) }
        let caches = owners.first(where: \.isUp)?.databases(in: "cluster_cache_databases").mask ?? []
        let numbers = Set(counts.keys).union(placement.databases.union(caches).numbers)
        return numbers.union(figures.flatMap(\.memory.keys)).sorted().map { number in
            let slot = placement.slot(ofDatabase: number)
            let owner = slot.flatMap { slot in owners.first { $0.line.slots.contains(slot) } }
            let holders = (owner.map { [$0] + survey.replicas(of: $0.id) } ?? owners).filter(\.isUp)
            let shares = zip(owners, figures).filter { owner == nil || $0.0.id == owner?.id }.map(\.1)
            let isKnown = shares.allSatisfy { $0.isUp && ($0.counts[number] == nil || $0.memory[number] != nil) }
            return DatabaseStatus(
                number: number,
                keys: counts[number] ?? 0,
                silentShards: shares.allSatisfy(\.isUp) ? nil : shares.count { !$0.isUp },
                bytes: isKnown ? shares.reduce(0) { $0 + ($1.memory[number]?.usedBytes ?? 0) } : nil,
                limit: shares.compactMap { $0.memory[number]?.limit }.min(),
                slot: slot,
                shard: owner?.address.description,
                isProtected: !holders.isEmpty
                    && holders.allSatisfy { $0.protects(number) },
                isCache: DatabaseRanges(caches).contains(number)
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

    /// Whether a database makes room for further keys by itself.
    ///
    /// - Parameter mayBePermanent: whether these keys may lack an expiry.
    func evicts(in database: Int, mayBePermanent: Bool) -> Bool {
        let policy = info["maxmemory_policy"]
        return !protects(database) && (policy.hasPrefix("allkeys") || policy.hasPrefix("volatile") && !mayBePermanent)
    }

    fileprivate func databases(in field: String) -> DatabaseRanges {
        DatabaseRanges(parsing: Array(clusterInfo[field].utf8)) ?? DatabaseRanges()
    }
}
