// The news that a worker has not told other threads yet. It tells them when it unlocks its partitions or ends a run,
// so that many commands share one wakeup.

/// Thread: the worker's.
struct PendingNotices {
    /// The workers that have new messages. A worker can occur several times.
    private var receivers: [Int] = []
    /// Whether changes were recorded since the workers of replicas were woken.
    private(set) var mustWakeReaders = false
    /// The part of `Call.changeCount` that was already added to the node's count.
    private var publishedChangeCount = 0

    var hasReceivers: Bool { !receivers.isEmpty }

    mutating func noteMessage(to worker: Int) { receivers.append(worker) }

    /// Returns the workers that must be woken for their messages, and forgets them.
    mutating func takeReceivers() -> Set<Int> { Set(exchange(&receivers, with: [])) }

    mutating func noteRecording() { mustWakeReaders = true }
    mutating func didWakeReaders() { mustWakeReaders = false }

    /// - Parameter total: the number of all changes of this worker.
    func hasChanges(total: Int) -> Bool { total != publishedChangeCount }

    /// Returns the number of changes since the last call.
    mutating func takeChanges(total: Int) -> Int { total - exchange(&publishedChangeCount, with: total) }
}
