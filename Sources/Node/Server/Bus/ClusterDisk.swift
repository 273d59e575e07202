// The thread that writes files for the cluster's thread, so that no heartbeat waits for a disk that hangs.

internal import ApusSystem
internal import Synchronization

/// Thread: the cluster's submits and waits.
final class ClusterDisk: Sendable {
    /// A job replaces a waiting one of its kind, so the queue is bounded.
    enum Job: Sendable { case save, sync, probe, sharedState, closing, contact, foldersAside }

    private struct State {
        var queue: [(job: Job, body: @Sendable () -> Void)] = []
        var running: Job?
        var hasThread = false
        var waitedMilliseconds: Int64 = 0
    }

    private let lifecycle: Lifecycle
    private let state = Mutex(State())
    private let submissions = Semaphore()
    private let completions: Poller

    init(_ lifecycle: Lifecycle) throws(StartFailure) { (self.lifecycle, completions) = (lifecycle, try .needed()) }

    /// If the system refuses the thread, the caller runs `body`.
    func submit(_ job: Job, _ body: @escaping @Sendable () -> Void) {
        guard state.withLock({ $0.hasThread }) || start() else { return lifecycle.hasEnded ? () : body() }
        state.withLock { state in
            state.queue.removeAll { $0.job == job }
            state.queue.append((job, body))
        }
        submissions.signal()
    }

    func hasFinished(_ job: Job) -> Bool {
        state.withLock { $0.running != job && !$0.queue.contains { $0.job == job } }
    }

    /// Waits for the job, but only until the oldest open call to the disk is `patience` milliseconds old. So a disk that
    /// hangs costs this time once. Nil means no limit.
    func wait(for job: Job, patience: Int64?) {
        let start = Clock.coarseMonotonicMilliseconds()
        let deadline = patience.map { start + $0 - lifecycle.diskWaits.milliseconds(for: .nodesFile) } ?? .max
        while !hasFinished(job), !lifecycle.hasEnded, case let left = deadline - Clock.coarseMonotonicMilliseconds(),
            left > 0
        {
            for index in 0..<completions.wait(milliseconds: Int32(min(left, 100))) { _ = completions.event(at: index) }
        }
        state.withLock { $0.waitedMilliseconds += Clock.coarseMonotonicMilliseconds() - start }
    }

    /// Returns the time in `wait` since the last call.
    func takeWaitedMilliseconds() -> Int64 { state.withLock { exchange(&$0.waitedMilliseconds, with: 0) } }

    private func start() -> Bool {
        let isStarted = lifecycle.start("cluster-disk", interrupt: { [submissions] in submissions.signal() }) {
            [self] in
            while !lifecycle.hasEnded { runNext() }
            state.withLock { $0.queue = [] }
        }
        state.withLock { $0.hasThread = isStarted }
        return isStarted
    }

    private func runNext() {
        submissions.wait()
        let next = state.withLock { state in
            state.running = state.queue.first?.job
            return state.queue.isEmpty ? nil : state.queue.removeFirst().body
        }
        if let next, !lifecycle.hasEnded { lifecycle.diskWaits.during(.nodesFile, next) }
        state.withLock { $0.running = nil }
        completions.wake()
    }
}
