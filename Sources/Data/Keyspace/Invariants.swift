// Checks the invariants of a keyspace, its tables and its values, for tests and fuzzers.

internal import ApusProtocol

extension Keyspace {
    /// Stops the process if an invariant is violated.
    ///
    /// - Complexity: O(*n*) in keys and buckets.
    public func checkInvariants() {
        var listed = 0
        for index in 0..<totalDatabaseCount {
            var (keys, volatile, hidden) = (0, 0, 0)
            for slot in self[index].slots {
                let table = self[index][slot]
                table.checkInvariants(in: environment)
                precondition(!table.isResizing || table.isListedForResize, "a table is being resized but is not listed")
                precondition(
                    table.count > 0 || table.buckets.isEmpty || table.isListedForResize,
                    "an empty table has allocated buckets"
                )
                if table.isListedForResize { listed += 1 }
                if table.isHidden {
                    hidden += table.count
                } else {
                    keys += table.count
                    volatile += table.volatileCount
                }
            }
            precondition(keys == self[index].keyCount, "the number of keys of a database is wrong")
            precondition(volatile == self[index].volatileCount, "the number of keys with expiry of a database is wrong")
            precondition(hidden == self[index].hiddenKeyCount, "the number of hidden keys of a database is wrong")
            self[index].checkGroups()
            checkVolatileCollections(of: index)
            checkAccount(of: index)
            if hasHadBlessedKeys { checkBlessedCounts(of: index) }
        }
        let volatileCounts = (0..<totalDatabaseCount).map(volatileCollectionCount)
        precondition(volatileCounts.reduce(0, +) == listedCollectionCount, "the number of volatile hashes is wrong")
        precondition(listed == resizing.count, "a table is listed twice, or is not listed")
        for (database, slot) in resizing {
            precondition(self[database][slot].isListedForResize, "a listed table is not marked as listed")
        }
    }
}

extension Keyspace {
    /// Stops the process if a value violates the invariants of its type.
    ///
    /// - Complexity: O(*n*) in elements.
    public func checkValues() {
        for database in 0..<totalDatabaseCount {
            forEachValue(in: database, includingHidden: true) { entry in
                switch entry.type {
                case .string: break
                case .list: ListValue(entry: entry, keyspace: self).checkInvariants()
                case .set: SetValue(entry: entry, keyspace: self).checkInvariants()
                case .sortedSet: SortedSetValue(entry: entry, keyspace: self).checkInvariants()
                case .hash: HashValue(entry: entry, keyspace: self).checkInvariants()
                case .stream: StreamValue(entry: entry, keyspace: self).checkInvariants()
                case .boxed: entry.box?.anyValue?.checkInvariants()
                }
            }
        }
    }
}

extension Keyspace {
    /// Checks that `volatileCollections` contains exactly the visible hashes that have fields with an expiry, each with the
    /// time in its `listedExpiry`.
    private func checkVolatileCollections(of database: Int) {
        var (volatile, sets) = (0, 0)
        let list = self[database].volatileCollections
        for slot in self[database].slots {
            self[database][slot].forEachEntry { entry in
                if entry.cold?.fieldExpiry != nil, !self[database][slot].isHidden {
                    precondition(listedTime(of: entry.key, in: database) != nil, "a cold hash is not listed")
                    volatile += 1
                    if entry.type == .set { sets += 1 }
                }
                guard entry.isHashOrSet, entry.encoding == .hashTable else { return }
                let fields = entry.elements
                let isListed = fields.listedExpiry != nil
                let mustBeListed = fields.volatileCount > 0 && !self[database][slot].isHidden
                precondition(mustBeListed == isListed, "a hash is wrongly marked as listed or not listed")
                guard let listed = fields.listedExpiry else { return }
                let place = list?.find(entry.key, hash: environment.hasher.hash(of: entry.key))
                precondition(place.flatMap { list?[$0].expiry } == listed, "a hash is listed with the wrong time")
                precondition(listed <= max(dueTime(of: fields), now), "a hash is listed too late")
                volatile += 1
                if entry.type == .set { sets += 1 }
            }
        }
        precondition(volatile == list?.count ?? 0, "a listed hash has no fields with expiry")
        precondition(sets == self[database].volatileSetCount, "the number of volatile sets is wrong")
        list?.checkInvariants(in: environment)
    }
}

extension Keyspace {
    private func checkAccount(of database: Int) {
        let list = self[database].volatileCollections?.usedBytes ?? 0
        let counted = self[database].slots.reduce(list) { $0 + accountedBytes(of: self[database][$1]) }
        let account = usedBytes(in: database)
        precondition(counted == account, "database \(database) uses \(counted) bytes, but its account has \(account)")
    }
}

extension Database {
    fileprivate func checkGroups() {
        var rank = 0
        for slot in slots where self[slot].count > 0 && !self[slot].isHidden {
            precondition(self.slot(ofKey: rank) == slot, "the rank of a slot's first key is wrong")
            rank += self[slot].count
            precondition(self.slot(ofKey: rank - 1) == slot, "the rank of a slot's last key is wrong")
        }
    }
}

extension Table {
    func checkInvariants(in environment: TableEnvironment) {
        var tally = Tally()
        precondition(old.isEmpty || !buckets.isEmpty, "a resize has no new buckets")
        precondition(old.isEmpty ? movedCount == 0 : movedCount < old.count, "a resize has passed its last bucket")
        var nextVolatile = 0
        for index in 0..<buckets.count {
            check(buckets[index], at: index, mask: buckets.mask, in: environment, &tally)
            precondition(index == nextVolatile || !buckets[index].mayContainVolatile, "a marked chain is not indexed")
            if index == nextVolatile { nextVolatile = volatileChain(after: index) }
        }
        for index in movedCount..<old.count { check(old[index], at: index, mask: old.mask, in: environment, &tally) }
        precondition(tally.entries == count, "the number of entries of a table is wrong")
        precondition(tally.volatile == volatileCount, "the number of entries with expiry of a table is wrong")
        precondition(tally.chained == Int(chainedCount), "the number of chained buckets of a table is wrong")
    }

    private struct Tally { var (entries, volatile, chained) = (0, 0, 0) }

    private func check(
        _ head: Bucket,
        at index: Int,
        mask: Int,
        in environment: TableEnvironment,
        _ tally: inout Tally
    ) {
        var bucket = head
        while true {
            let occupied = bucket.occupied
            precondition(!bucket.isChained || occupied.count == Bucket.width - 1, "a bucket in a chain is not full")
            var positions = occupied
            while let position = positions.next() {
                let entry = bucket[position]
                let hash = environment.hasher.hash(of: entry.key)
                precondition(Int(truncatingIfNeeded: hash) & mask == index, "an entry is in the wrong bucket")
                precondition(bucket.tag(at: position) == Bucket.tag(of: hash), "an entry has the wrong tag")
                precondition(
                    !entry.hasExpiry || head.mayContainVolatile,
                    "a bucket with a volatile entry is not marked"
                )
                tally.entries += 1
                if entry.hasExpiry { tally.volatile += 1 }
            }
            guard let child = bucket.child else { return }
            precondition(child.occupied.count >= 2, "a chained bucket has fewer than two entries")
            tally.chained += 1
            bucket = child
        }
    }
}
