// WATCH: keys whose change makes the next EXEC fail.

internal import ApusKeyspace
internal import ApusProtocol
internal import Synchronization

/// The keys of one WATCH command.
///
/// Thread: any. Each partition lists the watches of its keys, and a change marks them as broken. A watch that has ended
/// may stay listed for a while.
public final class Watch: Sendable {

    struct Item: Sendable {
        let key: KeyName
        let partition: Int
        /// Whether the key existed when WATCH ran. If such a key has expired at EXEC, this counts as a change.
        let wasThere: Bool
    }

    private let broken: Atomic<Bool>
    let items: [Item]
    let partitions: PartitionSet

    init(items: [Item]) {
        self.items = items
        var partitions = PartitionSet.none
        for item in items { partitions.insert(item.partition) }
        self.partitions = partitions
        broken = Atomic(false)
    }

    public var keyCount: Int { items.count }
    /// An estimate of the memory that the watch uses, in bytes. It includes the entries in the partitions' lists and
    /// in `Session.watchedKeys`. The measured overhead is 190 to 270 bytes per key.
    public var byteCount: Int { items.reduce(0) { $0 + $1.key.bytes.count + 230 } }

    /// Whether a watched key was changed. EXEC checks separately for keys that have expired.
    public var isBroken: Bool { broken.load(ordering: .acquiring) }
    func markBroken() { broken.store(true, ordering: .releasing) }
}

/// The watches of one partition's keys. Guarded by its lock.
struct WatchRegistry {
    private var watches: [KeyName: [Watch]] = [:]

    var isEmpty: Bool { watches.isEmpty }
    var keyCount: Int { watches.count }

    mutating func add(_ watch: Watch, partition: Int) {
        for item in watch.items where item.partition == partition { watches[item.key, default: []].append(watch) }
    }

    mutating func remove(_ watch: Watch, partition: Int) {
        for item in watch.items where item.partition == partition {
            watches[item.key]?.removeAll { $0 === watch }
            if watches[item.key]?.isEmpty == true { watches[item.key] = nil }
        }
    }

    func keyDidChange(_ key: Bytes, database: Int) {
        guard !isEmpty else { return }
        watches[KeyName(key.array, in: database)]?.forEach { $0.markBroken() }
    }

    /// Breaks all watches in some databases.
    func breakWatches(in databases: DatabaseMask) {
        for (watched, list) in watches where databases.contains(DatabaseMask(watched.database)) {
            for watch in list { watch.markBroken() }
        }
    }

    /// Breaks the watches of the affected keys that exist in a database, or in any database if `database` is nil.
    func breakWatches(of database: Int?, in keyspace: Keyspace, where isAffected: (Key) -> Bool) {
        for (watched, list) in watches where database == nil || watched.database == database {
            // After a change of the placement, the key of a broken watch may belong to another partition.
            guard !list.allSatisfy(\.isBroken) else { continue }
            watched.bytes.withBytes { bytes in
                let key = keyspace.key(bytes, in: watched.database)
                if isAffected(key), keyspace.contains(key, in: watched.database) { list.forEach { $0.markBroken() } }
            }
        }
    }
}
