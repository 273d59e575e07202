// Fills a keyspace with the keys of a file.

extension Keyspace {
    /// Grows a database's tables towards `count` keys each (`Table.grow`). The number may come from a file that cannot
    /// be trusted. In a cluster, this does nothing, because the tables of the slots are small.
    public func expect(_ count: Int, in database: Int) {
        guard !usesHashSlots else { return }
        charge(database)
        for slot in self[database].slots {
            self[database][slot].grow(towards: count, in: environment)
            listIfResizing(slot: slot, in: database)
        }
    }

    /// Like `attach`, but without a lookup. The table must not contain `key`, not even as an expired entry.
    public func attachNew(_ detached: consuming DetachedEntry, as key: Key, in database: Int) {
        charge(database)
        let entry = detached.release(as: key, to: memory)
        if entry.isOutside { entry.payload.didMove(to: self, slot: key.slot) }
        insert(entry, key, in: database)
    }
}
