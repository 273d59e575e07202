// Iterates over keys for SCAN, KEYS, the keys of a slot, and a random key. If `lazyExpiry` is `.remove`, an iteration
// removes the expired keys that it finds.

internal import ApusProtocol

extension Keyspace {
    /// Visits the next keys of a database from `cursor` on, and returns the next cursor. A scan begins with the cursor
    /// 0, and ends when the result is 0.
    ///
    /// Every key that exists from the start of a scan to its end is visited at least once, even if tables are resized
    /// between the calls. Hidden slots are usually skipped. Any value of `cursor` is allowed, since clients send it. A wrong
    /// one can skip or repeat keys.
    ///
    /// - Parameter count: the approximate number of keys to visit. The call also ends after about ten times as many
    ///   buckets.
    /// - Parameter body: must not change the keyspace.
    public func scan(
        in database: Int,
        from cursor: UInt64,
        count: Int,
        includingHidden: Bool = false,
        _ body: (Entry) -> Void
    ) -> UInt64 {
        let slotBits = UInt64(self[database].slotMask.nonzeroBitCount)
        var slot = Int(cursor & UInt64(self[database].slotMask))
        var position = cursor >> slotBits
        var left = max(1, count)
        var bucketsLeft = left.multipliedReportingOverflow(by: 10).overflow ? Int.max : left * 10

        while let next = self[database].slotWithKeys(from: slot, includingHidden: includingHidden) {
            if next != slot { (slot, position) = (next, 0) }
            guard left > 0, bucketsLeft > 0 else { return position << slotBits | UInt64(slot) }
            let table = self[database][slot]  // This copy stays valid: the arrays do not change during the step.
            position = table.scan(from: position) { chain in
                bucketsLeft -= 1
                visit(chain, slot: slot, in: database) { entry in
                    left -= 1
                    body(entry)
                    return true
                }
            }
            if position == 0 {
                finishPass(slot: slot, in: database)
                slot += 1
            }
        }
        return 0
    }

    /// Visits the keys of a slot at one position of a scan. Returns the next position, or 0 at the end of the slot.
    public func scan(
        slot: Int,
        of database: Int,
        at position: UInt64,
        includingHidden: Bool = false,
        _ body: (Entry) -> Void
    ) -> UInt64 {
        let table = self[database][slot]
        guard table.count > 0, includingHidden || !table.isHidden else { return 0 }
        let next = table.scan(from: position) { chain in
            visit(chain, slot: slot, in: database) { entry in
                body(entry)
                return true
            }
        }
        if next == 0 { finishPass(slot: slot, in: database) }
        return next
    }

    /// Visits each unexpired key of a database once. `body` must not change the keyspace.
    public func forEachKey(in database: Int, includingHidden: Bool = false, _ body: (Entry) -> Void) {
        var start = 0
        while let slot = self[database].slotWithKeys(from: start, includingHidden: includingHidden) {
            forEachKey(inSlot: slot, of: database) { entry in
                body(entry)
                return true
            }
            start = slot + 1
        }
    }

    /// Visits the slots that have keys in a database, also hidden ones.
    public func forEachUsedSlot(in database: Int, _ body: (Int) -> Void) {
        var start = 0
        while let slot = self[database].slotWithKeys(from: start, includingHidden: true) {
            body(slot)
            start = slot + 1
        }
    }

    /// Visits each unexpired key of a slot once until `body` returns false. `body` must not change the keyspace.
    public func forEachKey(inSlot slot: Int, of database: Int, while body: (Entry) -> Bool) {
        let table = self[database][slot]
        var shouldContinue = true
        for index in 0..<table.chainCount where shouldContinue {
            if index + 2 < table.chainCount { table.chain(index + 2).prefetchWholeEntries() }
            visit(table.chain(index), slot: slot, in: database) { entry in
                shouldContinue = body(entry)
                return shouldContinue
            }
        }
        finishPass(slot: slot, in: database)
    }

    /// Returns a random number in `0 ..< bound`, for a choice between keyspaces.
    public func randomNumber(below bound: Int) -> Int { Int.random(in: 0..<bound, using: &random) }

    /// Returns a random key of a database, each with about the same probability. Nil if no visible key is left.
    public func randomKey(in database: Int) -> Entry? {
        while self[database].keyCount > 0 {
            let rank = Int.random(in: 0..<self[database].keyCount, using: &random)
            let slot = self[database].slot(ofKey: rank)
            let entry = self[database][slot].randomEntry(using: &random)
            guard isExpired(entry) else { return entry }
            // With `.hide`, expired keys stay, and all keys may be expired. So an expired one is returned.
            guard lazyExpiry == .remove, !isSpared(slot: slot) else { return entry }
            let head = self[database][slot].chainHead(of: environment.hasher.hash(of: entry.key), holding: entry)
            removeExpired(in: head, slot: slot, of: database)
            finishPass(slot: slot, in: database)
        }
        return nil
    }
}

extension Keyspace {
    /// Whether `entry` has expired, is not pinned, and expired keys are not ignored.
    func isExpired(_ entry: Entry) -> Bool {
        entry.hasExpiry && entry.expiryTime < now && lazyExpiry != .ignore && !outlivesExpiry(entry)
    }

    /// Visits the unexpired keys of a chain. First removes the expired keys if `lazyExpiry` is `.remove`.
    func visit(_ chain: Bucket, slot: Int, in database: Int, while body: (Entry) -> Bool) {
        if chain.mayContainVolatile, lazyExpiry == .remove, !isSpared(slot: slot) {
            removeExpired(in: chain, slot: slot, of: database)
        }
        chain.forEachPosition { place in isExpired(place.entry) || body(place.entry) }
    }

    /// Removes the expired entries of a chain. The table is not resized.
    ///
    /// - Returns: the number of entries with an expiry, how many of them had expired, and the remaining lifetimes of
    ///   the others.
    @discardableResult
    func removeExpired(in chain: Bucket, slot: Int, of database: Int) -> ExpiryTally {
        var tally = ExpiryTally()
        while true {
            var stale: Table.EntryPosition?
            var live = ExpiryTally()
            chain.forEachPosition { place in
                guard place.entry.hasExpiry else { return true }
                if isExpired(place.entry) {
                    stale = place
                } else {
                    live.note(timeToLive: place.entry.expiryTime &- now)
                }
                return stale == nil
            }
            guard let stale else {
                chain.mayContainVolatile = live.examined > 0
                tally.add(live)
                return tally
            }
            expire(at: stale, slot: slot, in: database, shrinking: false)
            tally.noteExpired()
        }
    }

    /// Begins to shrink the table of `slot` if it is sparse. Must not be called during an iteration over the table.
    func finishPass(slot: Int, in database: Int) {
        charge(database)
        self[database][slot].shrinkIfSparse(in: environment)
        listIfResizing(slot: slot, in: database)
    }
}

extension Table {
    /// The first bucket of the chain that holds `entry`, whose hash is `hash`.
    fileprivate func chainHead(of hash: UInt64, holding entry: Entry) -> Bucket {
        guard let bucket = oldBucket(of: hash) else { return buckets[hash] }
        var isInOld = false
        bucket.forEachPosition { place in
            isInOld = unsafe place.entry.base == entry.base
            return !isInOld
        }
        return isInOld ? bucket : buckets[hash]
    }
}
