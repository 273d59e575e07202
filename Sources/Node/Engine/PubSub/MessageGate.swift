// Shares the node's `MessageQueue` among the workers. While it is empty, a message passes without a lock.

internal import Synchronization

/// It lies within `Core`, so that a worker reads it in each turn without reference counting.
///
/// Thread: any. Its lock is taken after those of partitions, and before those of channels and mailboxes.
package struct MessageGate: ~Copyable, Sendable {
    private let queue = Mutex(MessageQueue())
    /// These two repeat facts of `queue`, and change only while it is locked.
    private let queuedBytes = Atomic<Int>(0)
    private let crowded = Atomic<Bool>(false)
    private let isDropping = Atomic<Bool>(false)

    /// An estimate of the memory of the waiting messages.
    package var byteCount: Int { @inline(__always) get { queuedBytes.load(ordering: .acquiring) } }
    /// Whether messages wait.
    package var isClosed: Bool { @inline(__always) get { byteCount > 0 } }
    var isCrowded: Bool { crowded.load(ordering: .relaxed) }
    var firstPoint: CommitPoint? { queue.withLock { $0.firstPoint } }

    func append(_ commit: CommittedMessages) {
        assert(!commit.messages.isEmpty)
        change { $0.append(commit) }
    }

    /// Returns false if the caller must publish the message at once.
    ///
    /// - Parameter warn: called for the first message that is dropped since the queue was empty.
    func takes(_ message: HeldMessage, warn: () -> Void) -> Bool {
        let admission = change { $0.admit(message) }
        if admission == .dropped, !isDropping.exchange(true, ordering: .relaxed) { warn() }
        return admission != .passes
    }

    /// Calls `publish` for each message that need not wait any more. The lock is held meanwhile, so that no other worker
    /// can overtake these messages.
    func release(at now: Int64, safety: (CommitPoint) -> CommitSafety, publish: (HeldMessage) -> Void) {
        change { queue in
            queue.takeReleased(at: now, safety: safety).forEach(publish)
            if queue.isEmpty { isDropping.store(false, ordering: .relaxed) }
        }
    }

    private func change<Result: Sendable>(_ body: (inout MessageQueue) -> Result) -> Result {
        queue.withLock { queue in
            let result = body(&queue)
            crowded.store(queue.isCrowded, ordering: .relaxed)
            queuedBytes.store(queue.byteCount, ordering: .releasing)
            return result
        }
    }
}
