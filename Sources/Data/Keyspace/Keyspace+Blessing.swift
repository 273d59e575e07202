// The flag with which BLESS protects a key from eviction.
//
// The flag belongs to the key, like its idle time. It stays when the value is overwritten, and ends with the key.

/// The blessed keys of a database, including hidden ones.
struct BlessedCounts: Equatable {
    var all = 0
    /// Those with an expiry.
    var volatile = 0

    mutating func add(_ change: Int, _ entry: Entry) {
        all += change
        if entry.hasExpiry { volatile += change }
        assert(volatile >= 0 && all >= volatile)
    }
}

extension Entry {
    public internal(set) var isBlessed: Bool {
        @inline(__always) get { header & Header.isBlessed != 0 }
        nonmutating set { header = newValue ? header | Header.isBlessed : header & ~Header.isBlessed }
    }
}

extension Keyspace {
    /// The search for a key to evict passes at most so many blessed keys on average.
    private static let blessedKeysPerCandidate = 4096

    public var blessedCount: Int { usedDatabases.reduce(0) { $0 + self[$1].blessed.all } }

    /// This does not count as an access, and needs no disk.
    public func isBlessed(_ key: Key, in database: Int) -> Bool {
        self[database].blessed.all > 0 && findKey(key, in: database)?.entry.isBlessed == true
    }

    /// - Returns: whether the flag has changed; nil if the key does not exist.
    @discardableResult
    public func setBlessed(_ isBlessed: Bool, _ key: Key, in database: Int) -> Bool? {
        guard let entry = findKey(key, in: database, writing: true)?.entry else { return nil }
        guard entry.isBlessed != isBlessed else { return false }
        entry.isBlessed = isBlessed
        countBlessed(isBlessed ? 1 : -1, entry, in: database)
        return true
    }

    /// Like `attach`, but a blessed key stays blessed.
    public func overwrite(_ key: Key, in database: Int, with detached: consuming DetachedEntry) {
        if isBlessed(key, in: database) { detached.bless() }
        attach(detached, as: key, in: database)
    }

    /// Whether so few keys of a database can be evicted that each search for one would stall the partition.
    func isNearlyAllBlessed(_ database: Int, isVolatileOnly: Bool) -> Bool {
        let blessed = isVolatileOnly ? self[database].blessed.volatile : self[database].blessed.all
        guard blessed > 0 else { return false }
        let visible = isVolatileOnly ? self[database].volatileCount : self[database].keyCount
        return visible + self[database].hiddenKeyCount - blessed <= blessed / Self.blessedKeysPerCandidate
    }

    @inline(never)
    func countBlessed(_ change: Int, _ entry: Entry, in database: Int) {
        self[database].blessed.add(change, entry)
        hasHadBlessedKeys = true
    }

    /// Must be called before the keys of a slot are removed together.
    func uncountBlessedKeys(ofSlot slot: Int, in database: Int) {
        guard self[database].blessed.all > 0 else { return }
        let table = self[database][slot]
        table.forEachEntry { if $0.isBlessed { countBlessed(-1, $0, in: database) } }
    }

    func checkBlessedCounts(of database: Int) {
        var counts = BlessedCounts()
        for slot in self[database].slots { self[database][slot].forEachEntry { if $0.isBlessed { counts.add(1, $0) } } }
        precondition(counts == self[database].blessed, "the number of blessed keys is wrong")
    }
}
