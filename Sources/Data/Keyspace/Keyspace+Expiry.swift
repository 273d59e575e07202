// Sets the expiry of keys, and removes expired keys on access and in the background.

internal import ApusProtocol

/// How a lookup treats an expired key.
public enum LazyExpiry: Sendable {
    /// The key is removed. This is the usual mode of a primary.
    case remove
    /// Readers do not see the key, but it stays. This is for replicas, pauses and import mode. A lookup for writing
    /// still removes the key.
    case hide
    /// The key is treated like any other, for example while a log is loaded, and in commands from the primary.
    case ignore
}

/// How a write treats the expiry of a key or of a hash field.
public enum ExpiryRule: Sendable {
    case discard
    case keep
    /// Sets the expiry to this time, in Unix milliseconds.
    case at(Int64)
}

extension Keyspace {
    /// Runs `body` with another `lazyExpiry`.
    package func withLazyExpiry<Result, Failure>(_ mode: LazyExpiry, _ body: () throws(Failure) -> Result)
        throws(Failure) -> Result
    {
        let former = exchange(&lazyExpiry, with: mode)
        defer { lazyExpiry = former }
        return try body()
    }

    /// Like `contains`, but never removes an expired key.
    package func hasLivingEntry(_ key: Key, in database: Int) -> Bool {
        withLazyExpiry(lazyExpiry == .remove ? .hide : lazyExpiry) { contains(key, in: database) }
    }

    /// Treats the expired key at `place` as `lazyExpiry` requires.
    ///
    /// - Returns: whether the key counts as existing.
    @inline(never)
    func keepsExpired(at place: Table.EntryPosition, _ key: Key, in database: Int, writing: Bool) -> Bool {
        switch lazyExpiry {
        case .ignore: return true
        case _ where outlivesExpiry(place.entry, in: DatabaseMask(database)): return true
        case .hide where !writing: return false
        case .remove, .hide:
            expire(at: place, slot: key.slot, in: database, shrinking: true)
            return false
        }
    }

    /// Removes the entry at `place`, which has expired.
    func expire(at place: Table.EntryPosition, slot: Int, in database: Int, shrinking: Bool) {
        report(.expired, of: place.entry, slot: slot, in: database)
        if pinnedKeys != nil {
            recentExpiries.add(environment.hasher.hash(of: place.entry.key), expiry: place.entry.expiryTime)
        }
        // A running snapshot can omit the key, because the key will still be expired when the snapshot is loaded.
        if snapshotWalk != nil { skipInSnapshot(key(place.entry.key), in: database) }
        let entry = takeOut(place, slot: slot, in: database, shrinking: shrinking)
        free(entry, lazily: lazyFreeing.contains(.expiry))
        expiredCount += 1
    }

    /// Sets the expiry of `key`, in Unix milliseconds. The key expires when `now` is later than `expiry`. Nil removes
    /// the expiry.
    ///
    /// - Returns: whether the key exists.
    @discardableResult
    public func setExpiry(_ expiry: Int64?, of key: Key, in database: Int) -> Bool {
        guard let place = findKey(key, in: database, writing: true) else { return false }
        let entry = place.entry
        if let expiry, entry.hasExpiry {
            entry.expiryTime = expiry
        } else if (expiry != nil) != entry.hasExpiry {
            rewrite(place, expiry: expiry, under: key, in: database)
        }
        return true
    }

    /// Moves the entry at `place` to a new allocation, with or without an expiry field.
    private func rewrite(_ place: Table.EntryPosition, expiry: Int64?, under key: Key, in database: Int) {
        let previous = place.entry
        let entry = Entry.make(previous.key, expiry: expiry, payload: previous.payload, memory: memory)
        entry.evictionBits = previous.evictionBits
        let hadExpiry = previous.hasExpiry
        previous.freeEntryOnly(to: memory)
        replace(at: place, with: entry, hadExpiry: hadExpiry, slot: key.slot, in: database)
    }
}

// MARK: - Active expiry

/// Counts of entries with an expiry that were examined.
struct ExpiryTally {
    /// The number of examined entries. Each has an expiry.
    private(set) var examined = 0
    /// The number of examined entries that had expired and were removed.
    private(set) var expired = 0
    /// The sum of the TTLs of the examined entries that had not expired, in milliseconds.
    private var timeToLive: Int64 = 0

    mutating func note(timeToLive: Int64) {
        examined += 1
        // Keys may have an expiry in the far future, so the sum may overflow. It then stays at the maximum.
        let (sum, isTooLarge) = self.timeToLive.addingReportingOverflow(max(0, timeToLive))
        self.timeToLive = isTooLarge ? .max : sum
    }

    mutating func noteExpired() {
        examined += 1
        expired += 1
    }

    mutating func add(_ other: ExpiryTally) {
        examined += other.examined
        expired += other.expired
        let (sum, isTooLarge) = timeToLive.addingReportingOverflow(other.timeToLive)
        timeToLive = isTooLarge ? .max : sum
    }

    /// Halves large counts, so that older results count less.
    mutating func halve() {
        guard examined > 1024 else { return }
        (examined, expired, timeToLive) = (examined / 2, expired / 2, timeToLive / 2)
    }

    func exceeds(percent: Int) -> Bool { expired * 100 > examined * percent }

    /// The average remaining lifetime of the entries that had not expired, in milliseconds.
    var averageTimeToLive: Int64? { examined > expired ? timeToLive / Int64(examined - expired) : nil }
}

extension Keyspace {
    /// The costs of the steps of active expiry. A slice spends most of its time reading entries. Passing one
    /// bucket costs 1.
    private enum Cost {
        static let longSkip = 8
        static let table = 8
        static let examinedBucket = 64
    }

    /// Removes expired keys for one slice of work. Continues where the last slice stopped, examines about `budget`
    /// buckets, and visits no database twice.
    ///
    /// Buckets record whether they may contain an entry with an expiry, and tables and databases count these entries.
    /// So most parts without such entries are skipped.
    ///
    /// - Parameter percent: the tolerated percentage of expired keys among all keys with an expiry.
    /// - Returns: whether another slice should follow at once, because the budget is spent and more than `percent` of
    ///   the recently examined keys of the database had expired. Otherwise, the next slice goes to the next database.
    public func expireSlice(budget: Int, tolerating percent: Int = 10) -> Bool {
        guard isActiveExpiryEnabled, lazyExpiry == .remove else { return false }
        var left = min(budget, .max / Cost.examinedBucket) * Cost.examinedBucket
        for _ in databasesWithExpiries.members.indices {
            let next = databasesWithExpiries.next(from: expiryDatabase) { self[$0].volatileCount > 0 }
            guard let database = next else { break }
            expiryDatabase = database
            expire(in: database, budget: &left)
            if left <= 0, self[database].recentExpiries.exceeds(percent: percent) { return true }
            expiryDatabase = database + 1
            guard left > 0 else { break }
        }
        if databasesWithExpiries.members.isEmpty { expiredShare = 0 }
        return false
    }

    /// The estimated average remaining lifetime of a database's keys with an expiry, in milliseconds. 0 if there are
    /// none.
    ///
    /// - Returns: at most 2⁵³, so that the estimates of many keyspaces can be added up.
    public func averageTTL(in database: Int) -> Int64 {
        self[database].volatileCount == 0 ? 0 : min(self[database].averageTTL, 1 << 53)
    }

    /// Removes expired keys of a database from the saved position on, until the database ends or the budget is spent.
    /// Updates the estimate of the average TTL.
    private func expire(in database: Int, budget: inout Int) {
        var tally = ExpiryTally()
        while budget > 0 {
            guard let slot = self[database].slotWithKeys(from: self[database].expirySlot) else {
                self[database].expirySlot = 0
                self[database].expiryBucket = 0
                break
            }
            if slot != self[database].expirySlot { self[database].expiryBucket = 0 }
            self[database].expirySlot = slot
            budget -= Cost.table
            if isSpared(slot: slot) {
                (self[database].expirySlot, self[database].expiryBucket) = (slot + 1, 0)
            } else {
                tally.add(expire(inSlot: slot, of: database, budget: &budget))
            }
        }
        if tally.examined > 0 { expiredShare += (Double(tally.expired) / Double(tally.examined) - expiredShare) / 20 }
        self[database].recentExpiries.add(tally)
        self[database].recentExpiries.halve()
        // Each pass begins with new counts. Otherwise, old counts would keep a database with few expiries busy.
        if budget > 0 { self[database].recentExpiries = ExpiryTally() }
        if let sample = tally.averageTimeToLive {
            let previous = self[database].averageTTL
            // A slice samples only a part of the database, so its sample has a weight of 1/50, as in Redis.
            self[database].averageTTL = previous == 0 ? sample : previous / 50 * 49 + sample / 50
        }
    }

    /// Removes expired keys of a slot until the budget is spent. Advances `expirySlot` at the end of the slot's table.
    private func expire(inSlot slot: Int, of database: Int, budget: inout Int) -> ExpiryTally {
        var tally = ExpiryTally()
        let table = self[database][slot]  // This copy stays valid: the arrays do not change before `finishPass`.
        var index = self[database].expiryBucket
        while budget > 0, index < table.chainCount, self[database][slot].volatileCount > 0 {
            let (chain, next) = (table.chain(index), table.volatileChain(after: index))
            if next < table.chainCount { table.chain(next).prefetch() }
            if chain.mayContainVolatile {
                budget -= Cost.examinedBucket
                chain.prefetchEntries(chain.occupied)
                tally.add(removeExpired(in: chain, slot: slot, of: database))
            } else {
                budget -= min(next - index, Cost.longSkip)
            }
            if !chain.mayContainVolatile { table.noteUnmarked(chain: index) }
            index = next
        }
        let isDone = index >= table.chainCount || self[database][slot].volatileCount == 0
        self[database].expiryBucket = isDone ? 0 : index
        self[database].expirySlot = isDone ? slot + 1 : slot
        finishPass(slot: slot, in: database)
        return tally
    }
}
