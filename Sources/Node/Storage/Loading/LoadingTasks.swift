// A bounded queue of tasks from the thread that reads a file to the workers that store its data.

internal import ApusEngine
internal import ApusSystem
internal import Synchronization

/// Tasks of one loading. The reading thread waits if the workers fall behind.
///
/// Thread: `run` and `finish` belong to the thread that reads the file, which must not be a worker.
final class LoadingTasks<Failure: Error>: Sendable {
    private let core: Core
    private let limit: Int
    /// The number of tasks that may still be passed to the workers.
    private let room: Semaphore
    private let failure = Mutex<Failure?>(nil)

    /// - Parameter limit: the maximum number of tasks that wait or run.
    init(_ core: Core, limit: Int) {
        (self.core, self.limit) = (core, limit)
        room = Semaphore(limit)
    }

    /// Lets a worker run `task`. After an error, no further task starts.
    func run(on worker: Int, _ task: @escaping @Sendable (Executor) throws(Failure) -> Void) throws(Failure) {
        try throwFailure()
        room.wait()
        core.post(
            .perform { [self] executor in
                defer { room.signal() }
                guard failure.withLock({ $0 == nil }) else { return }
                do throws(Failure) { try task(executor) } catch { failure.withLock { $0 = error } }
            },
            to: worker
        )
    }

    /// Waits until all tasks have ended, and throws the error of one that has failed.
    func finish() throws(Failure) {
        wait()
        try throwFailure()
    }

    /// Waits until all tasks have ended.
    func wait() {
        for _ in 0..<limit { room.wait() }
        for _ in 0..<limit { room.signal() }
    }

    private func throwFailure() throws(Failure) { if let failure = failure.withLock({ $0 }) { throw failure } }
}
