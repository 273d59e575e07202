// The threads of a node, and the moment at which the node ends.
//
// Any thread may call `end`. From then on, nothing may reach the disk, a replica or the cluster, as if the process had
// exited, and no thread starts. `join` then interrupts the threads and waits for them. Some threads wait for answers of
// the workers or of the cluster's thread, so these `linger` until all others have ended.

internal import Glibc
internal import Synchronization

/// Thread: any.
package final class Lifecycle: Sendable {
    private struct State {
        /// The function that interrupts each thread.
        var threads: [pthread_t: @Sendable () -> Void] = [:]
        /// The threads that have not ended, and do not linger.
        var busy: Set<pthread_t> = []
    }

    /// The waits of the threads for disks.
    package let diskWaits = DiskWaits()
    private let state = Mutex(State())
    private let isOver = Atomic<Bool>(false)
    private let onEnd: @Sendable (_ failure: String?) -> Void

    /// Each thread stores its lifecycle under this key.
    private static let key: pthread_key_t = {
        var key = pthread_key_t()
        unsafe pthread_key_create(&key, nil)
        return key
    }()

    /// - Parameter onEnd: a function that the first call of `end` calls.
    package init(onEnd: @escaping @Sendable (_ failure: String?) -> Void) { self.onEnd = onEnd }

    package var hasEnded: Bool { isOver.load(ordering: .acquiring) }

    /// Whether the calling thread belongs to a node that has ended. Long waits must check this.
    package static var hasEndedForThisThread: Bool {
        guard let lifecycle = unsafe pthread_getspecific(key) else { return false }
        return unsafe Unmanaged<Lifecycle>.fromOpaque(lifecycle).takeUnretainedValue().hasEnded
    }

    /// Ends the node. The caller may hold locks. In the executable, the first call exits.
    ///
    /// - Parameter failure: why the node cannot go on; nil after a shutdown.
    package func end(failure: String? = nil) {
        if !isOver.exchange(true, ordering: .sequentiallyConsistent) { onEnd(failure) }
    }

    /// Runs `body` on a new thread.
    ///
    /// - Parameter interrupt: a function that makes `body` return soon. `join` calls it.
    /// - Returns: false if the system cannot start another thread, or the node has ended.
    package func start(
        _ name: String,
        interrupt: @escaping @Sendable () -> Void = {},
        _ body: @escaping @Sendable () -> Void
    ) -> Bool {
        state.withLock { state in
            guard !hasEnded else { return false }
            let first: @Sendable () -> Void = { [self] in
                unsafe pthread_setspecific(Self.key, Unmanaged.passUnretained(self).toOpaque())
                body()
            }
            guard let thread = Thread.start(name, first, last: { [self] in leave() }) else { return false }
            state.threads[thread] = interrupt
            state.busy.insert(thread)
            return true
        }
    }

    /// Calls `serve` each millisecond, until all threads have ended or linger.
    package func linger(_ serve: () -> Void) {
        state.withLock { _ = $0.busy.remove(pthread_self()) }
        repeat {
            serve()
            usleep(1000)
        } while !state.withLock({ $0.busy.isEmpty })
    }

    /// Interrupts all threads, and waits for their end. The node must have ended. Thread: none of the node's.
    package func join() {
        assert(hasEnded)
        let threads = state.withLock { exchange(&$0.threads, with: [:]) }
        for interrupt in threads.values { interrupt() }
        for thread in threads.keys { pthread_join(thread, nil) }
    }

    /// Forgets the calling thread, unless `join` needs it.
    private func leave() {
        // The function may hold the last reference to an object, so it is released outside the lock.
        _ = state.withLock { state -> (@Sendable () -> Void)? in
            state.busy.remove(pthread_self())
            guard !hasEnded else { return nil }
            pthread_detach(pthread_self())
            return state.threads.removeValue(forKey: pthread_self())
        }
    }
}
