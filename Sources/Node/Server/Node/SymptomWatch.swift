// Looks for large keys and for clients that do not read.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusStorage

/// Scans the partitions of one worker, a few keys at each tick. Commands pay nothing for it.
struct LargeKeySearch {
    private static let keysPerTick = 500
    private static let greatestCount = 16
    private static let pauseMilliseconds: Int64 = 2000

    /// The largest comes first.
    private(set) var keys: [LargeKey] = []
    /// The partitions that this pass has yet to scan. The cursor is in the last of them.
    private var partitions: [Int] = []
    private var (database, cursor) = (0, UInt64(0))
    private var nextPass = Int64.min

    /// - Parameter limit: the bytes from which a key is large.
    mutating func step(in own: [Int], limit: Int, on executor: Executor) {
        if partitions.isEmpty, executor.now >= nextPass {
            (partitions, nextPass) = (own, executor.now + Self.pauseMilliseconds)
        }
        var hasScanned = false
        while !hasScanned, let partition = partitions.last {
            let isFree = executor.tryWithPartitions(.only(partition)) {
                hasScanned = scan(executor.call.keyspace(ofSlot: partition), limit: limit)
            }
            guard isFree else { return }
        }
    }

    /// Drops the keys that have shrunk or are gone. A pass over many keys would take minutes to notice that.
    mutating func measureAgain(limit: Int, on executor: Executor) {
        let all = executor.core.partitions
        for known in keys {
            known.name.withBytes { name in
                let key = all.key(name, in: known.database)
                _ = executor.tryWithPartitions(.only(all.partition(ofSlot: key.slot))) {
                    let keyspace = executor.call.keyspace(ofSlot: key.slot)
                    let entry = keyspace.withLazyExpiry(.hide) { keyspace.lookUpKey(key, in: known.database) }
                    guard entry?.isLent != true else { return }
                    keys.removeAll { $0.name == known.name && $0.database == known.database }
                    if let entry { note(entry, in: known.database, keyspace, limit: limit) }
                }
            }
        }
    }

    /// Returns false if the partition has no further database that can hold a large key.
    private mutating func scan(_ keyspace: Keyspace, limit: Int) -> Bool {
        let candidates = keyspace.usedDatabases.filter { $0 >= database && keyspace.usedBytes(in: $0) >= limit }
        guard let next = candidates.min() else {
            partitions.removeLast()
            (database, cursor) = (0, 0)
            return false
        }
        let start = next == database ? cursor : 0
        let end = keyspace.withLazyExpiry(.hide) {
            keyspace.scan(in: next, from: start, count: Self.keysPerTick) {
                if !$0.isLent { note($0, in: next, keyspace, limit: limit) }
            }
        }
        (database, cursor) = (end == 0 ? next + 1 : next, end)
        return true
    }

    private mutating func note(_ entry: Entry, in database: Int, _ keyspace: Keyspace, limit: Int) {
        let byteCount = keyspace.memoryUsage(of: entry)
        guard byteCount >= limit, entry.key.count <= 1 << 16 else { return }
        let key = LargeKey(
            name: entry.key.array,
            database: database,
            typeName: "\(entry.typeName)",
            byteCount: byteCount
        )
        let others = keys.filter { $0.name != key.name || $0.database != database }
        keys = Array((others + [key]).sorted { $0.byteCount > $1.byteCount }.prefix(Self.greatestCount))
    }
}

/// Notices clients whose output is large, and does not shrink. Times are steady milliseconds.
struct SlowReaderWatch {
    private static let leastByteCount = 1 << 20
    private static let patienceMilliseconds: Int64 = 5000
    private static let memoryMilliseconds: Int64 = 60_000

    /// By the id of a client: since when its output has not shrunk, and its last size.
    private var backlogs: [Int64: (start: Int64, byteCount: Int)] = [:]
    private var lastClosing: Int64?

    mutating func noteClosing(at now: Int64) { lastClosing = now }

    /// Returns whether there is a slow reader now, or one was closed a moment ago.
    mutating func look(at clients: [Client], now: Int64) -> Bool {
        let behind = clients.filter {
            $0.pendingByteCount >= Self.leastByteCount && !$0.isReplica && !$0.isRemote && !$0.isOutputHeld
        }
        let former = exchange(&backlogs, with: [:])
        for client in behind {
            let start = former[client.id].flatMap { $0.byteCount <= client.pendingByteCount ? $0.start : nil }
            backlogs[client.id] = (start ?? now, client.pendingByteCount)
        }
        return backlogs.values.contains { now - $0.start >= Self.patienceMilliseconds }
            || lastClosing.map { now - $0 < Self.memoryMilliseconds } == true
    }
}

extension Worker {
    /// Called at each tick.
    func watchSymptoms(isNewSecond: Bool) {
        let limit = configuration.largeKeyByteCount
        // A replica has the keys of its primary, which reports them.
        if limit == 0 || core.conditions.current.isReplica || node.storage.isLoading {
            housekeeping.largeKeys = LargeKeySearch()
        } else {
            var search = housekeeping.largeKeys  // The executor may call the worker meanwhile.
            search.step(in: housekeeping.partitions, limit: limit, on: executor)
            if isNewSecond { search.measureAgain(limit: limit, on: executor) }
            housekeeping.largeKeys = search
        }
        guard isNewSecond else { return }
        requests.tick(at: executor.now)
        let (clients, now) = (census.clientsWithBuffers, executor.now)
        var symptoms = Symptoms(slowParts: requests.slowness.causes(at: now), largeKeys: housekeeping.largeKeys.keys)
        symptoms.hasSlowReader = housekeeping.slowReaders.look(at: clients, now: now)
        node.symptoms.publish(symptoms, of: index)
    }
}
