// Starts threads of the operating system.

internal import CApusSystem
internal import Glibc

/// The threads of a node are started by its `Lifecycle`.
package enum Thread {
    /// A `pthread_t`. The compiler attributes that name to any C module that declares it, so it cannot be shared.
    package typealias Handle = UInt

    private final class Start {
        private let name: String
        private var body: (() -> Void)?
        private let last: () -> Void

        init(_ name: String, _ body: @escaping () -> Void, _ last: @escaping () -> Void) {
            (self.name, self.body, self.last) = (String(name.utf8.prefix(15)) ?? "apus", body, last)
        }

        func run() {
            unsafe apus_name_thread(name)
            body.take()?()
            last()
        }
    }

    /// The reason for messages when a thread cannot start.
    package static let refusalReason = "the system allows no further thread (see ulimit -u, TasksMax and pids.max)"

    /// Runs `body` on a new thread, which must be joined or detached. Only the first 15 bytes of `name` are kept. The
    /// thread inherits the caller's signal mask.
    ///
    /// - Parameter last: a function that runs on the thread when `body` and everything it has captured are released.
    /// - Returns: nil if the system cannot start another thread.
    package static func start(
        _ name: String,
        _ body: @escaping @Sendable () -> Void,
        last: @escaping @Sendable () -> Void
    ) -> Handle? {
        var attributes = pthread_attr_t()
        unsafe pthread_attr_init(&attributes)
        defer { unsafe pthread_attr_destroy(&attributes) }
        unsafe pthread_attr_setstacksize(&attributes, 8 << 20)
        var thread = pthread_t()
        let start = unsafe Unmanaged.passRetained(Start(name, body, last))
        let status = unsafe pthread_create(
            &thread,
            &attributes,
            { argument in
                unsafe Unmanaged<Start>.fromOpaque(argument!).takeRetainedValue().run()
                return nil
            },
            start.toOpaque()
        )
        if status != 0 { unsafe start.release() }
        return status == 0 ? thread : nil
    }

    /// Lowers the priority of the calling thread to nice 10, so that the scheduler prefers the workers.
    ///
    /// The thread also gets a longer time slice than the default. Since Linux 6.12, a worker that wakes up can then
    /// interrupt it at once.
    package static func yieldToWorkers() {
        if CallFilter.allowsScheduling, !apus_schedule_as_batch(10, 4_000_000) {
            setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, 10)
        }
        sched_yield()  // A new thread may have interrupted the worker that has started it.
    }
}
