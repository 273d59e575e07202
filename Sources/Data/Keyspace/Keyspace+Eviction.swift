// Evicts keys when memory is short.
//
// A cursor (`EvictionPosition`) cycles through all buckets. Each eviction samples the keys in the next few buckets, and
// evicts the best of all recent candidates. Buckets are in the order of hashes, which is as good as random. A cycle
// examines each key about once, and one access to a bucket gives several keys. This costs less than drawing random
// keys, and finds better candidates.

internal import ApusProtocol

/// The rule that decides which keys are evicted first.
public struct EvictionPolicy: Equatable, Sendable {
    public enum Order: Sendable {
        /// The keys that were not accessed, or not changed, for the longest time.
        case idleTime
        /// The keys that are used least.
        case frequency
        /// The keys that expire first.
        case timeToLive
        case random
    }

    public let order: Order
    /// Whether only keys with an expiry may be evicted.
    public let isVolatileOnly: Bool
    /// The approximate number of keys that are examined for each eviction.
    public let sampleCount: Int
    fileprivate var sparesTiered = false
    /// If set, the keys of all other databases stay.
    fileprivate var database: Int?

    fileprivate func spares(_ entry: Entry) -> Bool { sparesTiered && entry.cold?.holder.isOnDisk == true }

    public init(order: Order, isVolatileOnly: Bool, sampleCount: Int) {
        (self.order, self.isVolatileOnly, self.sampleCount) = (order, isVolatileOnly, sampleCount)
    }
}

/// The position at which eviction continues: a bucket of a slot's table.
struct EvictionPosition {
    var database = 0
    var slot = 0
    var bucket = 0
}

/// The progress of eviction, which lasts from one evicted key to the next.
struct EvictionSearch {
    fileprivate var position = EvictionPosition()
    fileprivate var pool = EvictionPool()
    /// The slot of the key that was evicted last.
    fileprivate var lastSlot: Int?
}

extension Keyspace {
    /// Evicts the sampled key that ranks first by `evictionPolicy`. `lazyFreeing` decides how its value is freed.
    ///
    /// - Parameter sparesTiered: whether keys stay whose values are on the disk, because they free little memory.
    /// - Returns: whether a key was evicted.
    public func evict(sparesTiered: Bool = false) -> Bool {
        guard var policy = evictionPolicy else { return false }
        policy.sparesTiered = sparesTiered
        return evict(by: policy)
    }

    /// Takes one step that frees memory of a database: like `evict`, but only among its keys.
    ///
    /// If the last eviction has left its table resizing, the step continues that instead. The old buckets of a large
    /// table can exceed a limit alone, and all keys would be evicted for them.
    ///
    /// - Returns: whether there was a step to take.
    public func reclaim(from database: Int) -> Bool {
        if let slot = searchesInDatabases[database]?.lastSlot, self[database].keyCount > 0,
            self[database][slot].isResizing
        {
            charge(database)
            self[database][slot].moveBuckets(entries: 16, in: environment)
            return true
        }
        guard var policy = evictionPolicy, self[database].keyCount > 0 else { return false }
        policy.database = database
        let own = searchesInDatabases.removeValue(forKey: database) ?? EvictionSearch()
        let common = exchange(&evictionSearch, with: own)
        defer { searchesInDatabases[database] = exchange(&evictionSearch, with: common) }
        return evict(by: policy)
    }

    private func evict(by policy: EvictionPolicy) -> Bool {
        while hasCandidates(policy) {
            sampleKeys(policy)
            guard !evictionSearch.pool.isEmpty else { return false }  // No key may be evicted now (`isEligible`).
            while let candidate = evictionSearch.pool.popBest() {
                guard !protectedDatabases.contains(candidate.database), let place = place(of: candidate),
                    isEligible(place.entry, policy),
                    policy.order == .random || priority(of: place.entry, policy) >= candidate.priority
                else { continue }  // The candidate was removed, changed or used since it was sampled.
                evict(at: place, slot: candidate.slot, in: candidate.database)
                evictionSearch.lastSlot = candidate.slot
                return true
            }
        }
        return false
    }

    /// Whether the policy depends on how keys are used.
    public var evictsByUse: Bool { evictionPolicy?.order == .idleTime || evictionPolicy?.order == .frequency }

    private func hasCandidates(_ policy: EvictionPolicy) -> Bool {
        var start = 0
        while let database = firstDatabase(from: start, isVolatileOnly: policy.isVolatileOnly) {
            if self[database].keyCount > 0, !isProtected(database, policy) { return true }
            start = database + 1  // All its keys are hidden or protected.
        }
        return false
    }

    private func isProtected(_ database: Int, _ policy: EvictionPolicy) -> Bool {
        policy.database ?? database != database || protectedDatabases.contains(database)
            || isNearlyAllBlessed(database, isVolatileOnly: policy.isVolatileOnly)
    }

    private func evict(at place: Table.EntryPosition, slot: Int, in database: Int) {
        report(.evicted, of: place.entry, slot: slot, in: database)
        free(takeOut(place, slot: slot, in: database), lazily: lazyFreeing.contains(.eviction))
        evictedCount += 1
    }

    /// The maximum number of buckets that are examined for one eviction once there is a candidate.
    private static let mostBuckets = 512

    /// Examines the next buckets and offers their keys to the pool, while `shouldContinue` is true.
    private func sampleKeys(_ policy: EvictionPolicy) {
        var sampling = Sampling(keysLeft: policy.sampleCount, bucketsLeft: Keyspace.mostBuckets)
        // The current round may have begun in the middle, so one more round is needed to reach all keys.
        var roundsLeft = 2
        while roundsLeft > 0, shouldContinue(sampling) {
            if let slot = nextSlot(policy) {
                sampleKeys(slot: slot, policy, &sampling)
            } else {
                let next = firstDatabase(
                    from: evictionSearch.position.database + 1,
                    isVolatileOnly: policy.isVolatileOnly
                )
                evictionSearch.position = EvictionPosition(database: next ?? 0)
                if next == nil { roundsLeft -= 1 }
            }
        }
    }

    private struct Sampling {
        var keysLeft: Int
        var bucketsLeft: Int
    }

    private func shouldContinue(_ sampling: Sampling) -> Bool {
        sampling.keysLeft > 0 && (sampling.bucketsLeft > 0 || evictionSearch.pool.isEmpty)
    }

    /// Advances `evictionSearch.position` until its slot has keys (with an expiry, if the policy requires one), and returns
    /// the slot. Nil at the end of the database.
    private func nextSlot(_ policy: EvictionPolicy) -> Int? {
        let database = evictionSearch.position.database
        if policy.isVolatileOnly, self[database].volatileCount == 0 { return nil }
        guard !isProtected(database, policy) else { return nil }
        var start = evictionSearch.position.slot
        while let slot = self[database].slotWithKeys(from: start) {
            if !policy.isVolatileOnly || self[database][slot].volatileCount > 0, !isSpared(slot: slot) {
                if slot != evictionSearch.position.slot {
                    (evictionSearch.position.slot, evictionSearch.position.bucket) = (slot, 0)
                }
                return slot
            }
            start = slot + 1
        }
        return nil
    }

    /// Examines the next buckets of a table until `shouldContinue` is false or the table ends.
    private func sampleKeys(slot: Int, _ policy: EvictionPolicy, _ sampling: inout Sampling) {
        let database = evictionSearch.position.database
        let table = self[database][slot]
        while shouldContinue(sampling), evictionSearch.position.bucket < table.chainCount {
            let chain = table.chain(evictionSearch.position.bucket)
            if policy.isVolatileOnly, !chain.mayContainVolatile {
                skipPermanentKeys(in: table, &sampling)
                continue
            }
            evictionSearch.position.bucket += 1
            sampling.bucketsLeft -= 1
            if evictionSearch.position.bucket < table.chainCount {
                let next = table.chain(evictionSearch.position.bucket)
                if !policy.isVolatileOnly || next.mayContainVolatile { next.prefetchEntries(next.occupied) }
            }
            var hasVolatile = false
            chain.forEachPosition { place in
                if place.entry.hasExpiry { hasVolatile = true }
                guard isEligible(place.entry, policy) else { return true }
                sampling.keysLeft -= 1
                offer(place.entry, slot: slot, in: database, policy)
                return true
            }
            if policy.isVolatileOnly, !hasVolatile { chain.mayContainVolatile = false }
        }
        if evictionSearch.position.bucket >= table.chainCount {
            (evictionSearch.position.slot, evictionSearch.position.bucket) = (slot + 1, 0)
        }
    }

    /// Advances `evictionSearch.position` from a chain without volatile keys to the next one that may have some.
    private func skipPermanentKeys(in table: Table, _ sampling: inout Sampling) {
        let start = evictionSearch.position.bucket
        table.noteUnmarked(chain: start)
        evictionSearch.position.bucket = table.volatileChain(after: start)
        // A long skip reads little, but hardly any of it is in the processor's cache.
        sampling.bucketsLeft -= min(evictionSearch.position.bucket - start, Keyspace.mostBuckets / 2)
    }

    private func offer(_ entry: Entry, slot: Int, in database: Int, _ policy: EvictionPolicy) {
        let priority = priority(of: entry, policy)
        guard evictionSearch.pool.admits(priority) else { return }
        let hash = environment.hasher.hash(of: entry.key)
        evictionSearch.pool.offer(.init(entry: entry, hash: hash, database: database, slot: slot, priority: priority))
    }

    private func isEligible(_ entry: Entry, _ policy: EvictionPolicy) -> Bool {
        // The value of a lent entry is in use by a long command (`Keyspace.lend`).
        guard !policy.isVolatileOnly || entry.hasExpiry, !entry.isLent, !entry.isBlessed, !isPinned(entry) else {
            return false
        }
        // A snapshot may still need a large value. Its removal would then free no memory.
        return !policy.spares(entry) && !isLargeForSnapshot(entry)
    }

    /// The priority of `entry` for eviction. The highest is evicted first.
    private func priority(of entry: Entry, _ policy: EvictionPolicy) -> UInt64 {
        switch policy.order {
        // Ranks by the time of the last access. The sum is unsigned, because the idle time may exceed the time since
        // 1970 if the machine's clock is wrong.
        case .idleTime: return UInt64(Int64.max - now / 1000) + UInt64(idleSeconds(entry))
        case .frequency: return UInt64(255 - frequency(entry))
        case .timeToLive: return UInt64(Int64.max - max(0, entry.expiry ?? .max))
        case .random: return random.next()
        }
    }

    /// The place of the candidate's entry. Nil if the entry is no longer in its table.
    private func place(of candidate: EvictionPool.Candidate) -> Table.EntryPosition? {
        self[candidate.database][candidate.slot].place(of: candidate.entry, hash: candidate.hash)
    }
}

extension Table {
    /// The position of `entry`, whose hash was `hash`. Nil if the entry is no longer in this table. Only addresses are
    /// compared, so `entry` may already be freed.
    fileprivate func place(of entry: Entry, hash: UInt64) -> EntryPosition? {
        guard !buckets.isEmpty else { return nil }
        if let bucket = oldBucket(of: hash), let place = Table.place(of: entry, in: bucket) { return place }
        return Table.place(of: entry, in: buckets[hash])
    }

    private static func place(of entry: Entry, in chain: Bucket) -> EntryPosition? {
        var found: EntryPosition?
        chain.forEachPosition { place in
            if unsafe place.entry.base == entry.base { found = place }
            return found == nil
        }
        return found
    }
}
