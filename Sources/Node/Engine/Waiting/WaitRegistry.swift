// The commands that wait for keys of one partition, and which of these keys are ready: they have changed or a retry
// time has come, so the commands must be retried.

internal import ApusKeyspace
internal import ApusProtocol

/// Guarded by the partition's lock.
struct WaitRegistry {
    /// The commands that wait for one key, in the order in which they came.
    private struct Queue {
        var waits: [Wait] = []
        /// The number of `waits` that also wait for the key's deletion.
        var deletionWaitCount = 0
    }

    private var queues: [AwaitedKey: Queue] = [:]
    private var ready: [Wait.Item] = []
    private var readyKeys: Set<AwaitedKey> = []
    /// Keys whose waiting commands were deferred because of keys in transit.
    private var deferred: [Wait.Item] = []
    /// The partitions that the waiting commands need. A command that changes a key here serves them at once, and
    /// therefore needs these partitions too.
    private(set) var needed = PartitionSet.none
    /// The number of waiting commands that need each partition.
    private var neededCounts = [Int](repeating: 0, count: 64)

    var isEmpty: Bool { queues.isEmpty }
    var hasReady: Bool { !ready.isEmpty }
    var keyCount: Int { queues.count }
    var deletionKeyCount: Int { queues.values.count { $0.deletionWaitCount > 0 } }

    func contains(_ key: Key, database: Int) -> Bool {
        !isEmpty && queues[AwaitedKey(database: database, hash: key.hash)] != nil
    }

    // MARK: Adding and removing

    mutating func add(_ wait: Wait, partition: Int) {
        for item in wait.items where item.partition == partition {
            // A key that is named twice is listed once.
            let place = queues[item.key]?.waits.lastIndex { !wait.isResumed || $0.start <= wait.start }
            guard place.flatMap({ queues[item.key]?.waits[$0] }) !== wait else { continue }
            queues[item.key, default: Queue()].waits.insert(wait, at: (place ?? -1) + 1)
            if wait.alsoOnDeletion { queues[item.key]?.deletionWaitCount += 1 }
        }
        needed.formUnion(wait.partitions)
        wait.partitions.forEach { neededCounts[$0] += 1 }
    }

    mutating func remove(_ wait: Wait, partition: Int) {
        for item in wait.items where item.partition == partition {
            guard let index = queues[item.key]?.waits.firstIndex(where: { $0 === wait }) else { continue }
            queues[item.key]?.waits.remove(at: index)
            if wait.alsoOnDeletion { queues[item.key]?.deletionWaitCount -= 1 }
            if queues[item.key]?.waits.isEmpty == true { queues[item.key] = nil }
        }
        wait.partitions.forEach { other in
            neededCounts[other] -= 1
            if neededCounts[other] == 0 { needed.remove(other) }
        }
    }

    // MARK: Ready keys

    /// Marks a changed key as ready. Returns false if no command waits for the key, or if it was ready already.
    mutating func note(_ key: Key, database: Int) -> Bool {
        let awaited = AwaitedKey(database: database, hash: key.hash)
        guard queues[awaited] != nil, readyKeys.insert(awaited).inserted else { return false }
        ready.append(Wait.Item(key: awaited, bytes: key.bytes.array, partition: 0))
        return true
    }

    /// Notes that all keys of `database` were changed, or those of all databases if it is nil. Returns whether any key
    /// is ready now.
    mutating func noteAll(of database: Int?) -> Bool {
        for (key, queue) in queues where database == nil || key.database == database {
            guard let item = queue.waits[0].items.first(where: { $0.key == key }) else { continue }
            makeReady(item)
        }
        return hasReady
    }

    /// Marks a key as ready if commands wait for it.
    mutating func makeReady(_ item: Wait.Item) {
        if queues[item.key] != nil, readyKeys.insert(item.key).inserted { ready.append(item) }
    }

    /// Takes the ready keys, in the order in which they became ready.
    mutating func takeReady() -> [Wait.Item] {
        defer { (ready, readyKeys) = ([], []) }
        return ready
    }

    mutating func putOff(_ item: Wait.Item) { deferred.append(item) }

    /// Marks the deferred keys as ready. Returns whether any key is ready now.
    mutating func resumeDeferred() -> Bool {
        for item in deferred { makeReady(item) }
        deferred = []
        return hasReady
    }

    /// The wait at `index` in the queue of a key.
    ///
    /// - Parameter isGone: whether the key is missing. If so, the result is nil unless some wait in the queue also ends
    ///   on deletion.
    func wait(at index: Int, for key: AwaitedKey, isGone: Bool) -> Wait? {
        guard let queue = queues[key], index < queue.waits.count, !isGone || queue.deletionWaitCount > 0 else {
            return nil
        }
        return queue.waits[index]
    }
}
