// Lets periodic work and statistics skip the databases that do not concern them. A server may have thousands.

/// Numbers of databases in ascending order.
///
/// A database is added when it gains what the list is about. It is removed only when a search finds that it has lost
/// it, so commands that remove keys need not know the list.
struct DatabaseList {
    private(set) var members: [Int] = []

    mutating func insert(_ database: Int) {
        let index = index(from: database)
        if index == members.count || members[index] != database { members.insert(database, at: index) }
    }

    /// Returns the first member from `start` on that `belongs` accepts, and removes those that it refuses.
    mutating func first(from start: Int, where belongs: (Int) -> Bool) -> Int? {
        let first = index(from: start)
        let end = members[first...].firstIndex(where: belongs) ?? members.count
        if first < end { members.removeSubrange(first..<end) }
        return first < members.count ? members[first] : nil
    }

    /// Like `first`, but continues with the lowest numbers after the highest.
    mutating func next(from start: Int, where belongs: (Int) -> Bool) -> Int? {
        first(from: start, where: belongs) ?? first(from: 0, where: belongs)
    }

    private func index(from database: Int) -> Int {
        var (low, high) = (0, members.count)
        while low < high {
            let middle = (low + high) / 2
            if members[middle] < database { low = middle + 1 } else { high = middle }
        }
        return low
    }
}

extension Keyspace {
    /// The databases that may have keys, including hidden keys, in ascending order. All others are empty.
    public var usedDatabases: [Int] { databasesWithKeys.members }

    /// The memory that each partition needs for an empty database, in bytes.
    public static var emptyDatabaseByteCount: Int { 3 * (MemoryLayout<Database>.stride + 8) }

    /// Adds to the numbers of keys and of keys with an expiry (`Database.adjust`), and lists the database if necessary.
    @inline(__always)
    func adjust(_ database: Int, slot: Int, keys: Int, volatile: Int) {
        let isFirst = keys > 0 && self[database].keyCount == 0 || volatile > 0 && self[database].volatileCount == 0
        self[database].adjust(slot: slot, keys: keys, volatile: volatile)
        if isFirst { noteContent(of: database) }
    }

    /// Adds a database to the lists in which it belongs. Staged and retired databases belong in none.
    @inline(never)
    func noteContent(of database: Int) {
        guard database < databaseCount else { return }
        if hasKeys(database) { databasesWithKeys.insert(database) }
        if self[database].volatileCount > 0 { databasesWithExpiries.insert(database) }
        if self[database].volatileCollections != nil { databasesWithVolatileCollections.insert(database) }
    }

    /// Returns the first database from `start` on that may have keys to evict, or to expire if `isVolatileOnly`.
    func firstDatabase(from start: Int, isVolatileOnly: Bool) -> Int? {
        isVolatileOnly
            ? databasesWithExpiries.first(from: start) { self[$0].volatileCount > 0 }
            : databasesWithKeys.first(from: start, where: hasKeys)
    }

    private func hasKeys(_ database: Int) -> Bool { self[database].keyCount + self[database].hiddenKeyCount > 0 }
}
