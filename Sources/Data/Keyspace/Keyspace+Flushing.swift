// Exchanges and empties whole databases and slots.

internal import ApusProtocol

extension Keyspace {
    /// Exchanges the contents of two databases.
    public func swap(_ first: Int, _ second: Int) {
        guard first != second else { return }
        willSwapAccounts(first, second)
        let database = self[first]
        self[first] = self[second]
        self[second] = database
        noteContent(of: first)
        noteContent(of: second)
        snapshotWalk?.originals.swapAt(first, second)
        for index in resizing.indices {
            if resizing[index].database == first {
                resizing[index].database = second
            } else if resizing[index].database == second {
                resizing[index].database = first
            }
        }
        if !isRetired(first), !isRetired(second) { report(.swapped(first, second)) }
    }

    /// Removes all keys of a database, including hidden ones. If a snapshot still needs them, they are freed after it
    /// ends, whatever `lazily` is.
    ///
    /// - Parameter lazily: whether `collectGarbage` frees the entries later.
    /// - Returns: the number of removed keys that were visible.
    @discardableResult
    public func flush(_ database: Int, lazily: Bool) -> Int {
        if !isRetired(database) { report(.flushed(database: database)) }
        let count = self[database].keyCount
        self[database].averageTTL = 0
        if retire(database) { return count }
        unlistAllCollections(of: database, lazily: lazily)
        self[database].blessed = BlessedCounts()
        charge(database)
        memory.disown(usedBytes(in: database))
        var start = 0
        while let slot = self[database].slotWithKeys(from: start, includingHidden: true) {
            removeTable(ofSlot: slot, in: database, lazily: lazily)
            start = slot + 1
        }
        // A table without keys may still have buckets while it is being shrunk.
        for table in resizing where table.database == database {
            removeTable(ofSlot: table.slot, in: database, lazily: lazily)
        }
        return count
    }

    /// Removes all keys of all databases. Returns the number of removed keys that were visible.
    @discardableResult
    public func flushAll(lazily: Bool) -> Int {
        let databases = Set(usedDatabases + resizing.map(\.database).filter { $0 < databaseCount })
        defer { databasesWithKeys = DatabaseList() }
        return databases.sorted().reduce(0) { $0 + flush($1, lazily: lazily) }
    }

    /// Removes all keys of a slot, for example when the slot has moved to another node. Returns their number.
    /// The caller reports `slotGone`, once for all databases.
    ///
    /// - Parameter preserving: whether a running snapshot still gets the keys. If it needs them, they are freed after
    ///   it ends, whatever `lazily` is.
    @discardableResult
    public func flush(slot: Int, of database: Int, lazily: Bool, preserving: Bool = false) -> Int {
        unlistVolatileCollections(ofSlot: slot, in: database)
        uncountBlessedKeys(ofSlot: slot, in: database)
        let table = self[database][slot]
        charge(database)
        // A single-shard database has all its keys in one slot, and a walk through them would take long.
        let isWhole =
            table.count == self[database].keyCount + self[database].hiddenKeyCount
            && resizing.allSatisfy {
                $0.database != database || $0.slot == slot & self[database].slotMask
            }
        memory.disown(isWhole ? usedBytes(in: database) : accountedBytes(of: table))
        removeTable(ofSlot: slot, in: database, lazily: lazily, preserving: preserving)
        return table.count
    }

    /// The memory of the table and its entries must be loose.
    private func removeTable(ofSlot slot: Int, in database: Int, lazily: Bool, preserving: Bool = false) {
        var table = self[database][slot]
        var empty = Table()
        empty.isListedForResize = table.isListedForResize  // `resizing` keeps its record of this slot.
        empty.isHidden = table.isHidden
        self[database][slot] = empty
        adjust(database, slot: slot, keys: -table.count, volatile: -table.volatileCount)
        if preserving, snapshotWalk?.retire(table, ofSlot: slot, in: database) == true {
            hasRetiredKeys = true
        } else if lazily {
            lazyFreeList.freeLater(table)
        } else {
            var budget = Int.max
            memory.keepingLoose { _ = table.freeSlice(budget: &budget, memory: memory) { $0.free(to: memory) } }
        }
    }
}
