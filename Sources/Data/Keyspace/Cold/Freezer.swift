// Chooses the values of a partition that become cold: hot ones are packed, and under pressure they go on to the disk.
//
// A cursor cycles through the keys in the order of a snapshot's walk. So the values that one round writes to the disk
// are read in that order later.

internal import ApusProtocol

/// Thread: the one that has locked the partition. The caller must not hold an `Entry` across a call.
public final class Freezer {
    public enum Progress {
        case working
        /// The store must finish its work first.
        case waiting
        /// Hardly any value is left that could become colder.
        case exhausted
    }

    public typealias Position = (database: Int, slot: Int, cursor: UInt64)

    @safe private unowned(unsafe) let keyspace: Keyspace
    private var position: Position = (0, 0, 0)
    /// When the last search for idle values has ended, in Unix milliseconds; 0 during one.
    private var roundEnd: Int64 = 0
    private var hasSampled = false
    /// The mean coldness of recent candidates, in 256ths. Under pressure, the colder ones are taken.
    private var meanColdness = 0
    /// The keys that were examined in vain. Saved bytes pay it off, so the search costs in proportion to its gain.
    private var debt = 0
    /// Above this debt, a value is taken however often it is used.
    private var desperateDebt = 0
    private var lastUsedBytes = 0
    /// A search while the disk is full says nothing about one while it has room, so each has its own debt.
    private var otherDebt = 0
    private var hasRoomOnDisk = false
    /// Those of `freezeSoon`.
    private var waitingKeys: [StoredKey] = []

    static let leastValueBytes = 64
    /// A value that a write has made hot must be idle for so many times as long as others.
    private static let rewritePatience = 16
    /// The most memory that a value on the disk needs, with its share of its segment.
    static let bytesOnceOnDisk = 40

    init(_ keyspace: Keyspace) { self.keyspace = keyspace }

    private var keyCount: Int {
        (0..<2 * keyspace.databaseCount).reduce(0) { $0 + keyspace[$1].keyCount + keyspace[$1].hiddenKeyCount }
    }

    // MARK: Searching

    /// Packs the idle values of the next bucket. Returns whether more can be done at once.
    public func packIdleValues(after seconds: Int, into store: any ColdStore) -> Bool {
        // A round takes about 50 ns for a key, so the last term keeps it below a hundredth of the time.
        guard roundEnd == 0 || abs(keyspace.now - roundEnd) >= max(500, seconds * 250, keyCount / 200) else {
            return false
        }
        roundEnd = 0
        let step = advance { place in
            guard idleSeconds(place.entry) / patience(place.entry) >= seconds, isCandidate(place.entry) else {
                return true
            }
            return if case .wait = pack(at: place, store) { false } else { true }
        }
        if step == .endOfRound, !exchange(&hasSampled, with: false) { roundEnd = keyspace.now }
        return step == .moved
    }

    /// Packs the values of the next bucket of a database, idle or not, unless a write has made them hot again.
    ///
    /// - Returns: `exhausted` at the end of the database.
    public func packValues(at own: inout Position, into store: any ColdStore) -> Progress {
        let (database, common) = (own.database, exchange(&position, with: own))
        defer { position = common }
        let step = advance { place in
            guard position.database == database, patience(place.entry) == 1, isCandidate(place.entry) else {
                return true
            }
            return if case .wait = pack(at: place, store) { false } else { true }
        }
        guard step != .endOfRound, position.database == database else { return .exhausted }
        own = position
        return step == .moved ? .working : .waiting
    }

    /// Makes the less used values of the next buckets colder.
    public func relieve(into store: any ColdStore) -> Progress {
        if keyspace.hasGarbage, keyspace.collectGarbage(budget: 200) { return .working }
        if exchange(&hasRoomOnDisk, with: store.hasRoomOnDisk) != hasRoomOnDisk { swap(&debt, &otherDebt) }
        waitingKeys = []
        // New data may be candidates.
        debt = max(0, debt - max(0, keyspace.usedBytes - lastUsedBytes) / 8)
        defer { lastUsedBytes = keyspace.usedBytes }
        desperateDebt = keyCount
        let (usedBytes, greatestDebt) = (keyspace.usedBytes, 3 * desperateDebt + 1)
        for _ in 0..<8 {
            let formerDebt = debt
            guard advance({ relieve(at: $0, store) }) != .stopped else {
                debt = formerDebt
                return .waiting
            }
        }
        debt += 1
        let savedBytes = usedBytes - keyspace.usedBytes
        debt = max(0, min(debt, greatestDebt) - max(0, savedBytes))
        return debt < greatestDebt ? .working : .exhausted
    }

    /// Lets the next pressure begin with a full search.
    public func pressureDidEnd() { (debt, otherDebt) = (0, 0) }

    /// Makes a value as cold as possible, whatever its use and size. For tests.
    public func freeze(_ key: Key, in database: Int, into store: any ColdStore) {
        if !keyspace.hasUndoLog, let place = keyspace.storedPlace(of: key, in: database) {
            _ = freeze(at: place, store)
        }
    }

    /// Notes a value that was cold until a running script has changed it.
    func freezeSoon(_ key: StoredKey) { waitingKeys.append(key) }

    /// Makes these values as cold as possible, and waits for the disk. A script would outrun it otherwise.
    func freezeWaitingKeys(into store: any ColdStore) {
        while let key = waitingKeys.last {
            if let place = key.withKey({ keyspace.storedPlace(of: $0, in: key.database) }),
                keyspace.journal(of: place.entry) == nil,
                case .wait = freeze(at: place, store)
            {
                if store.waitForWrites() { continue } else { return }
            }
            waitingKeys.removeLast()
        }
    }

    private func freeze(at place: Table.EntryPosition, _ store: any ColdStore) -> Freezing {
        guard !keyspace.isPinned(place.entry) else { return .refused }
        let result = place.entry.hasPlainForm ? pack(at: place, store) : .refused
        return store.hasTier && (place.entry.hasPlainForm || place.entry.isPacked)
            ? moveToDisk(at: place, store) : result
    }

    private enum Step { case moved, stopped, endOfRound }

    /// Visits the next bucket. It comes again if `visit` returns false.
    private func advance(_ visit: (Table.EntryPosition) -> Bool) -> Step {
        guard !keyspace.hasUndoLog else { return .stopped }
        // The staged databases follow the ordinary ones.
        while position.database < 2 * keyspace.databaseCount {
            guard let slot = keyspace[position.database].slotWithKeys(from: position.slot, includingHidden: true) else {
                position = (position.database + 1, 0, 0)
                continue
            }
            if slot != position.slot { (position.slot, position.cursor) = (slot, 0) }
            keyspace.charge(position.database)
            var goesOn = true
            let table = keyspace[position.database][slot]
            table.prefetch(after: position.cursor)
            let next = table.scan(from: position.cursor) { chain in
                chain.prefetchEntries(chain.occupied)
                chain.forEachPosition { place in
                    goesOn = goesOn && visit(place)
                    return goesOn
                }
            }
            guard goesOn else { return .stopped }
            (position.slot, position.cursor) = (next == 0 ? slot + 1 : slot, next)
            return .moved
        }
        position = (0, 0, 0)
        return .endOfRound
    }

    // MARK: Choosing

    private func isCandidate(_ entry: Entry) -> Bool {
        entry.canBecomeCold && !keyspace.isPinned(entry)
    }

    private func patience(_ entry: Entry) -> Int { entry.header & Header.wasRewritten == 0 ? 1 : Self.rewritePatience }

    private func idleSeconds(_ entry: Entry) -> Int {
        keyspace.recordsFrequency ? max(0, keyspace.idleMinutes(entry) - 1) * 60 : keyspace.idleSeconds(entry)
    }

    /// Returns false if the store is busy.
    private func relieve(at place: Table.EntryPosition, _ store: any ColdStore) -> Bool {
        let entry = place.entry
        debt += 1
        guard entry.isCold ? entry.isPacked && hasRoomOnDisk && !keyspace.isPinned(entry) : isCandidate(entry) else {
            return true
        }
        let mayLeave = hasRoomOnDisk && entry.valueBytes > Self.bytesOnceOnDisk
        guard mayLeave || mayPack(entry, store) else { return true }
        // A frequency counts the writes, too.
        let coldness =
            keyspace.recordsFrequency
            ? 256 * (255 - keyspace.frequency(entry)) : 256 * (keyspace.idleSeconds(entry) + 1) / patience(entry)
        meanColdness += (coldness - meanColdness) >> 4
        // After a long search in vain, any value is better than an eviction.
        guard coldness >= meanColdness || debt > desperateDebt else { return true }
        var result = pack(at: place, store)
        if case .refused = result, mayLeave { result = moveToDisk(at: place, store) }
        if case .sampled = result { debt = 0 }
        return if case .wait = result { false } else { true }
    }

    // MARK: Freezing

    /// A value that has resisted gets another chance now and then, because there may be a better dictionary.
    private func mayPack(_ entry: Entry, _ store: any ColdStore) -> Bool {
        !entry.isCold && store.packs && (entry.header & Header.resistsPacking == 0 || keyspace.random.next() % 32 == 0)
    }

    private func pack(at place: Table.EntryPosition, _ store: any ColdStore) -> Freezing {
        let entry = place.entry
        keyspace.prepareToFreeze(entry)
        guard mayPack(entry, store) else { return .refused }
        let result = entry.withPlainForm { $0.count <= Entry.greatestColdBytes ? store.pack($0) : .refused }
        if case .refused = result { entry.header |= Header.resistsPacking }
        if case .sampled = result { hasSampled = true }
        return adopt(result, at: place)
    }

    private func moveToDisk(at place: Table.EntryPosition, _ store: any ColdStore) -> Freezing {
        adopt(place.entry.cold.map(store.moveToDisk) ?? place.entry.withPlainForm(store.moveToDisk), at: place)
    }

    private func adopt(_ result: Freezing, at place: Table.EntryPosition) -> Freezing {
        guard case .done(let holder, let body) = result else { return result }
        if let box = place.entry.box { keyspace.census.noteColdValue(of: box.type) }
        ColdValue.make(for: place.entry, size: keyspace.size(of: place.entry) ?? 0, holder, body: body) {
            keyspace.replaceValue(at: place, with: $0)
        }
        return result
    }
}

extension Entry {
    fileprivate var isPacked: Bool { cold?.holder.isOnDisk == false }
}
