// Finds the hashes that have expired fields, and removes the expired fields.
//
// A member of a set is a field without a value, so all that this file says of hashes also holds for sets.
//
// A volatile hash is one that has fields with an expiry. Each database lists its volatile hashes in a table of
// elements. An element contains the key of a hash and, as its expiry, a time before which no field of the hash expires.
// So the search for expired fields reads no other keys. A large hash has a later time if it must pause between two
// searches, and so has a hash that a search found locked. The list contains keys and not addresses, because
// defragmentation and EXPIRE move entries.
//
// The list contains the visible volatile hashes of the database. Code that removes a hash from the database unlists it,
// code that inserts one lists it, and a command that may change the expiry of fields calls `noteFields`. Hashes in
// hidden slots are not listed, because their fields must not expire here. The list is no `KeyChangeObserver`: one
// volatile hash would then make every write of the partition report its change.
//
// A cold hash stays in the list. When it is due, the search fetches it and goes on with the other hashes.

internal import ApusProtocol

extension Keyspace {
    /// The part of `volatileCollectionCount` that are sets.
    public func volatileSetCount(in database: Int) -> Int { self[database].volatileSetCount }

    /// The number of visible hashes and sets in a database that have elements with an expiry.
    public func volatileCollectionCount(in database: Int) -> Int { self[database].volatileCollections?.count ?? 0 }

    /// Whether the key may be a hash with expired fields that are not removed yet.
    public func mayHideFields(of key: Key, in database: Int) -> Bool {
        guard listedCollectionCount > 0, let entry = storedEntry(of: key, in: database), entry.isHashOrSet else {
            return false
        }
        guard entry.encoding == .hashTable else { return entry.cold?.fieldExpiry ?? .max < now }
        let fields = entry.elements
        return fields.volatileCount > 0 && fields.earliestExpiry < now
    }

    /// Updates the list after fields of `hash` were changed or removed, or got another expiry. `key` is the key of the
    /// hash.
    @inline(__always)
    public func noteFields(of hash: HashValue, under key: Key, in database: Int) {
        if !hash.isSmall { noteFields(of: hash.table, under: key, in: database) }
    }

    /// The same for the members of a set.
    @inline(__always)
    public func noteMembers(of set: SetValue, under key: Key, in database: Int) {
        if case .table(let table) = set.form { noteFields(of: table, under: key, in: database) }
    }

    private func noteFields(of fields: ElementTable, under key: Key, in database: Int) {
        guard fields.volatileCount > 0 else {
            if fields.listedExpiry != nil { unlist(fields, under: key.bytes, hash: key.hash, in: database) }
            return
        }
        if self[database][key.slot].isHidden {
            slotsWithUnlistedCollections.insert(key.slot)
            return
        }
        // A listed time that is too early does no harm: the search then corrects it.
        if let listed = fields.listedExpiry, listed <= dueTime(of: fields) { return }
        list(fields, under: key, in: database, at: dueTime(of: fields))
    }

    /// The time after which a hash is searched for expired fields.
    func dueTime(of fields: ElementTable) -> Int64 {
        fields.sweepPause == 0 ? fields.earliestExpiry : max(fields.earliestExpiry, now + fields.sweepPause)
    }

    /// Lists a volatile hash, or updates its time if it is already listed.
    private func list(_ fields: ElementTable, under key: Key, in database: Int, at time: Int64) {
        list(key, fields.type, in: database, at: time)
        fields.listedExpiry = time
    }

    private func list(_ key: Key, _ type: ValueType, in database: Int, at time: Int64) {
        charge(database)
        let list = self[database].volatileCollections ?? ElementTable(holdingValues: false, memory: memory)
        self[database].volatileCollections = list
        if let place = list.find(key.bytes, hash: key.hash) {
            list.setExpiry(time, at: place, memory: memory)
        } else {
            let element = Element(field: key.bytes, value: key.bytes[0..<0], expiry: time)
            list.insert(element, hash: key.hash, in: environment)
            listedCollectionCount += 1
            if type == .set { self[database].volatileSetCount += 1 }
            if list.count == 1 { noteContent(of: database) }
        }
    }

    /// Lists a hash that was inserted into the database, if it is volatile and its slot is visible.
    func listIfVolatile(_ entry: Entry, _ key: Key, in database: Int) {
        guard let cold = entry.cold else {
            if entry.encoding == .hashTable { noteFields(of: entry.elements, under: key, in: database) }
            return
        }
        guard let expiry = cold.fieldExpiry else { return }
        guard self[database][key.slot].isHidden else { return list(key, cold.type, in: database, at: expiry) }
        slotsWithUnlistedCollections.insert(key.slot)
    }

    /// Lets the new table of a hash know its time in the list.
    func didThawVolatileCollection(_ entry: Entry, _ type: ValueType, _ key: Key, in database: Int) {
        guard let time = listedTime(of: key.bytes, in: database) else { return }
        // A string stands in for a lost value.
        guard entry.type == type else { return unlist(key.bytes, type, hash: key.hash, in: database) }
        let fields = entry.elements
        list(fields, under: key, in: database, at: min(time, dueTime(of: fields)))
    }

    func listedTime(of key: Bytes, in database: Int) -> Int64? {
        guard let list = self[database].volatileCollections else { return nil }
        return list.find(key, hash: environment.hasher.hash(of: key)).flatMap { list[$0].expiry }
    }

    /// Unlists a hash that is removed from the database, if it was listed.
    func unlist(_ entry: Entry, in database: Int) {
        if entry.cold?.fieldExpiry != nil, listedTime(of: entry.key, in: database) != nil {
            unlist(entry.key, entry.type, hash: environment.hasher.hash(of: entry.key), in: database)
        }
        guard entry.encoding == .hashTable else { return }
        let fields = entry.elements
        guard fields.listedExpiry != nil else { return }
        unlist(fields, under: entry.key, hash: environment.hasher.hash(of: entry.key), in: database)
    }

    private func unlist(_ fields: ElementTable, under key: Bytes, hash: UInt64, in database: Int) {
        fields.listedExpiry = nil
        unlist(key, fields.type, hash: hash, in: database)
    }

    private func unlist(_ key: Bytes, _ type: ValueType, hash: UInt64, in database: Int) {
        guard let list = self[database].volatileCollections, let place = list.find(key, hash: hash) else {
            preconditionFailure("a listed hash is missing in the list of volatile hashes")
        }
        charge(database)
        list.remove(at: place, in: environment)
        listedCollectionCount -= 1
        if type == .set { self[database].volatileSetCount -= 1 }
        if list.count == 0 { unlistAllCollections(of: database, lazily: false) }
    }

    /// Unlists all hashes of a slot whose keys are about to be removed or hidden.
    func unlistVolatileCollections(ofSlot slot: Int, in database: Int) {
        guard self[database].volatileCollections != nil else { return }
        self[database][slot].forEachEntry { entry in
            if entry.isHashOrSet { unlist(entry, in: database) }
        }
    }

    /// Frees the list of volatile hashes. It must be empty, or all keys of the database are about to be removed.
    func unlistAllCollections(of database: Int, lazily: Bool) {
        guard let list = self[database].volatileCollections else { return }
        self[database].volatileCollections = nil
        listedCollectionCount -= list.count
        self[database].volatileSetCount = 0
        charge(database)
        if lazily {
            memory.disown(list.usedBytes)
            lazyFreeList.freeLater(unsafe Aggregate(.set, .hashTable, base: list.base))
        } else {
            list.free(to: memory)
        }
    }

    /// Frees the memory that the value has outside `entry`, which is about to get another value.
    func freeReplaced(_ entry: Entry, in database: Int) {
        if entry.isHashOrSet { unlist(entry, in: database) }
        freeValue(of: entry, lazily: lazyFreeing.contains(.replacement))
    }
}

// MARK: - Active expiry

extension Keyspace {
    /// Whether more hashes are due than can be fetched at once, so that the search should not wait for the next tick.
    public var hasBacklogOfDueHashes: Bool { dueHashBacklog.contains(now) }

    /// Removes expired fields of hashes in slices. Continues with the hashes that are due, for about `budget` fields.
    ///
    /// - Returns: whether more expired fields may be left.
    public func expireFieldsSlice(budget: Int) -> Bool {
        guard listedCollectionCount > 0, isActiveExpiryEnabled, lazyExpiry == .remove else {
            if !dueHashes.isEmpty { dueHashes = FetchWindow() }
            return false
        }
        var left = budget
        while let (name, fetch) = dueHashes.takeEnded() {
            withExtendedLifetime(fetch) {
                name.withKey { key in
                    guard listedTime(of: key.bytes, in: name.database) != nil else { return }
                    expireFields(ofListed: key, in: name.database, after: fetch, budget: &left)
                }
            }
            guard left > 0 else { return true }
        }
        for _ in databasesWithVolatileCollections.members.indices {
            let next = databasesWithVolatileCollections.next(from: fieldExpiryDatabase) {
                self[$0].volatileCollections != nil
            }
            guard let database = next else { break }
            fieldExpiryDatabase = database
            expireFields(in: database, budget: &left)
            guard left > 0 else { return true }
            fieldExpiryDatabase = database + 1
        }
        return false
    }

    private func expireFields(in database: Int, budget: inout Int) {
        guard !self[database].fieldSweepPause.contains(now) else { return }
        charge(database)
        while let list = self[database].volatileCollections {
            guard let place = list.findExpired(before: now, budget: &budget, memory: memory) else {
                if budget > 0 { self[database].fieldSweepPause = now..<now + list.sweepPause }
                return
            }
            expireFields(ofListed: key(list[place].field, in: database), in: database, budget: &budget)
        }
    }

    /// A hash that must wait is due again in the next millisecond, and the search goes on with the other hashes.
    private func expireFields(
        ofListed key: Key,
        in database: Int,
        after fetch: (any ColdFetch)? = nil,
        budget: inout Int
    ) {
        let isSpared = isSpared(slot: key.slot)
        // If the key itself has expired, `findKey` removes and unlists it.
        let found = withLazyExpiry(isSpared ? .ignore : lazyExpiry) { findKey(key, in: database, writing: true) }
        guard let place = found else { return }
        let entry = place.entry
        let mustWait = isSpared || isPinned(entry)
        guard let cold = entry.cold else {
            guard mustWait else { return expireFields(of: entry, key, in: database, budget: &budget) }
            return list(entry.elements, under: key, in: database, at: now)
        }
        let expiry = cold.fieldExpiry ?? now
        guard expiry < now, !mustWait, fetch != nil || !dueHashes.isFull || !cold.holder.isOnDisk,
            dueHashes.canRead(cold, after: fetch, orFetchFor: StoredKey(key, in: database))
        else {
            if dueHashes.isFull {
                dueHashBacklog = now..<now + 10 + (self[database].volatileCollections?.sweepPause ?? 0)
            }
            return list(key, cold.type, in: database, at: max(now, expiry))
        }
        budget -= cold.size + cold.plainBytes / 256
        thaw(at: place, key, in: database)
        // The search must not pause, because an unchanged hash becomes cold again and forgets its position.
        var unlimited = Int.max
        if place.entry.isHashOrSet { expireFields(of: place.entry, key, in: database, budget: &unlimited) }
    }

    /// Removes expired fields of the hash in `entry`. Removes the key if no field is left.
    ///
    /// - Parameter key: its bytes are in the list, and are valid until the list changes.
    private func expireFields(of entry: Entry, _ key: Key, in database: Int, budget: inout Int) {
        let fields = entry.elements
        let removed = fields.removeExpired(before: now, budget: &budget, in: environment) { field in
            report(.key(key, database: database, .fieldExpired(field, of: fields.type)))
        }
        expiredFieldCount += removed
        if removed > 0 {
            report(.key(key, database: database, .fieldsExpired(isEmpty: fields.count == 0, of: fields.type)))
        }
        guard fields.count > 0 else {
            guard let place = find(key, in: database, writing: true) else { return }
            return free(takeOut(place, slot: key.slot, in: database), lazily: lazyFreeing.contains(.expiry))
        }
        if fields.volatileCount == 0 {
            unlist(fields, under: key.bytes, hash: key.hash, in: database)
        } else if budget > 0 || fields.sweepPause == 0 {
            // Otherwise, the hash stays due, and its search continues.
            list(fields, under: key, in: database, at: dueTime(of: fields))
        }
    }
}

extension Entry {
    /// Whether the type has elements that can expire.
    var isHashOrSet: Bool { @inline(__always) get { type == .hash || type == .set } }

    /// The table of a hash or a set with the encoding `hashTable`.
    var elements: ElementTable {
        assert(encoding == .hashTable)
        return unsafe ElementTable(base: structure)
    }
}

extension ElementTable {
    fileprivate var type: ValueType { holdsValues ? .hash : .set }
}
