// Compares the data of a backup or a source with the `database-maxmemory` of the cluster.

internal import ApusCluster
internal import ApusProtocol

extension CopyTarget {
    var hasDatabaseLimit: Bool { survey.owners.contains { $0.info.databaseMemory.values.contains { $0.limit != nil } } }

    /// Throws if a database has no room for its keys, and cannot evict any. A recovery ignores these limits.
    ///
    /// - Returns: the databases that will evict keys.
    func requireRoomInDatabases(for inventory: SourceInventory) throws -> Set<Int> {
        guard hasDatabaseLimit, !cluster.access.entersRecovery else { return [] }
        let replacedShare = flushes ? 0 : try presentShare(of: inventory.samples.values)
        var overflowing: Set<Int> = []
        for owner in survey.owners {
            for (number, database) in owner.info.databaseMemory.sorted(by: { $0.key < $1.key }) {
                guard let limit = database.limit, let slots = inventory.databaseBytes[number] else { continue }
                let keyBytes = slots.reduce(0) { owner.line.slots.contains($1.key) ? $0 + $1.value : $0 }
                let kept = flushes ? 0 : max(0, database.usedBytes - Int(Double(keyBytes) * replacedShare))
                // Tables grow in steps.
                let (needed, room) = (keyBytes + keyBytes / 20, max(0, limit - kept))
                guard needed > room else { continue }
                guard owner.evicts(in: number, mayBePermanent: inventory.hasPermanentKey) else {
                    throw AdminError(
                        "The keys of database \(number) for \(owner.address) need about \(byteText(needed)), and it has "
                            + "room for \(byteText(room)) below its database-maxmemory of \(byteText(limit)). "
                            + "Raise that limit. Nothing was changed."
                    )
                }
                overflowing.insert(number)
            }
        }
        return overflowing
    }
}
