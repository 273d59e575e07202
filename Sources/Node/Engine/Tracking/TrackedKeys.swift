// The keys that clients may have cached.

internal import Synchronization

/// The clients that have read each key of one partition. Guarded by its lock.
struct TrackedKeys {
    private var clients: [HashableBytes: Set<SessionAddress>] = [:]

    var isEmpty: Bool { clients.isEmpty }

    /// Notes that a client has read a key.
    mutating func insert(_ key: HashableBytes, for client: SessionAddress, _ totals: TrackingTotals) {
        if clients[key] == nil { totals.add(keys: 1, items: 0) }
        if clients[key, default: []].insert(client).inserted { totals.add(keys: 0, items: 1) }
    }

    /// Forgets a key. Returns the clients that have read it.
    mutating func remove(_ key: HashableBytes, _ totals: TrackingTotals) -> Set<SessionAddress> {
        guard let found = clients.removeValue(forKey: key) else { return [] }
        totals.add(keys: -1, items: -found.count)
        return found
    }

    /// Forgets all keys. The clients must be told.
    mutating func removeAll(_ totals: TrackingTotals) {
        totals.add(keys: -clients.count, items: -clients.values.reduce(0) { $0 + $1.count })
        clients = [:]
    }

    /// Returns up to `count` keys other than `spared`.
    ///
    /// The search begins after `spared`, which is a random place. Always removing the first key would crowd the others
    /// at the end of the hash table.
    func keysToForget(count: Int, sparing spared: HashableBytes?) -> [HashableBytes] {
        guard let spared, var index = clients.index(forKey: spared) else { return Array(clients.keys.prefix(count)) }
        var found: [HashableBytes] = []
        while found.count < min(count, clients.count - 1) {
            index = clients.index(after: index)
            if index == clients.endIndex { index = clients.startIndex }
            found.append(clients[index].key)
        }
        return found
    }

    func keys(where isWanted: (HashableBytes) -> Bool) -> [HashableBytes] { clients.keys.filter(isWanted) }
}

/// The sums over all partitions, for INFO and for `tracking-table-max-keys`.
public final class TrackingTotals: Sendable {
    private let keys = Atomic<Int>(0)
    private let items = Atomic<Int>(0)
    private let clients = Atomic<Int>(0)

    /// Whether any client has switched tracking on.
    var hasClients: Bool { clients.load(ordering: .relaxed) > 0 }
    func add(clients count: Int) { clients.add(count, ordering: .relaxed) }

    public var keyCount: Int { keys.load(ordering: .relaxed) }
    /// The number of pairs of a key and a client that has read it.
    public var itemCount: Int { items.load(ordering: .relaxed) }

    fileprivate func add(keys keyCount: Int, items itemCount: Int) {
        keys.add(keyCount, ordering: .relaxed)
        items.add(itemCount, ordering: .relaxed)
    }
}
