// Hides the keys of slots that are being imported from another node of the cluster.
//
// Commands that name a hidden key find it, so the changes that the other node sends run as ordinary commands. But
// DBSIZE, SCAN, active expiry and eviction skip hidden slots. Snapshots include hidden keys.

extension Keyspace {
    /// Whether `slot` is hidden, because it is being imported.
    public func isHidden(_ slot: Int) -> Bool { self[0][slot].isHidden }

    /// The number of keys in hidden slots.
    public var hiddenCount: Int { usedDatabases.reduce(0) { $0 + self[$1].hiddenKeyCount } }

    /// Hides the present and future keys of a slot.
    public func hide(_ slot: Int) {
        guard !self[0][slot].isHidden else { return }
        for database in 0..<databaseCount where self[database].volatileCollections != nil {
            unlistVolatileCollections(ofSlot: slot, in: database)
            slotsWithUnlistedCollections.insert(slot)
        }
        setHidden(true, slot)
    }

    /// Makes the keys of a slot visible.
    ///
    /// - Complexity: linear in the number of databases. If the slot may have hashes with expiring fields, its keys are
    ///   visited, too.
    public func reveal(_ slot: Int) {
        guard self[0][slot].isHidden else { return }
        setHidden(false, slot)
        guard slotsWithUnlistedCollections.remove(slot) != nil else { return }
        for database in 0..<databaseCount {
            self[database][slot].forEachEntry { entry in
                guard entry.isHashOrSet else { return }
                listIfVolatile(
                    entry,
                    Key(bytes: entry.key, hash: environment.hasher.hash(of: entry.key), slot: slot),
                    in: database
                )
            }
        }
    }

    public func revealAll() { for slot in self[0].slots { reveal(slot) } }

    private func setHidden(_ isHidden: Bool, _ slot: Int) {
        for database in 0..<databaseCount {
            let (count, volatileCount) = (self[database][slot].count, self[database][slot].volatileCount)
            adjust(database, slot: slot, keys: -count, volatile: -volatileCount)
            self[database][slot].isHidden = isHidden
            adjust(database, slot: slot, keys: count, volatile: volatileCount)
        }
    }
}
