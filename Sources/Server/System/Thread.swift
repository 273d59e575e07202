// Starts threads of the operating system.

internal import CSystem
internal import Glibc

enum Thread {
    private final class Start {
        let name: String
        let body: () -> Void

        init(_ name: String, _ body: @escaping () -> Void) {
            self.name = String(name.utf8.prefix(15)) ?? "apus"
            self.body = body
        }
    }

    /// The reason for messages when a thread cannot start.
    static let refusalReason = "the system allows no further thread (see ulimit -u, TasksMax and pids.max)"

    /// Runs `body` on a new thread. Only the first 15 bytes of `name` are kept. The thread inherits the caller's signal
    /// mask. Ends the process if the system cannot start the thread, so it is only for the start of the server.
    static func start(_ name: String, stackByteCount: Int = 8 << 20, _ body: @escaping @Sendable () -> Void) {
        if !tryStart(name, stackByteCount: stackByteCount, body) { endProcess(lacking: name) }
    }

    /// Ends the process, because a thread that it needs cannot start.
    static func endProcess(lacking name: String) -> Never {
        Server.endProcess(saying: "Cannot start the thread '\(name)': \(refusalReason).")
    }

    /// Like `start`, but returns false if the system cannot start another thread.
    static func tryStart(
        _ name: String,
        stackByteCount: Int = 8 << 20,
        _ body: @escaping @Sendable () -> Void
    ) -> Bool {
        var attributes = pthread_attr_t()
        unsafe pthread_attr_init(&attributes)
        unsafe pthread_attr_setstacksize(&attributes, stackByteCount)
        unsafe pthread_attr_setdetachstate(&attributes, Int32(PTHREAD_CREATE_DETACHED))
        var thread = pthread_t()
        let start = unsafe Unmanaged.passRetained(Start(name, body))
        let status = unsafe pthread_create(
            &thread,
            &attributes,
            { argument in
                let start = unsafe Unmanaged<Start>.fromOpaque(argument!).takeRetainedValue()
                unsafe apus_name_thread(start.name)
                start.body()
                return nil
            },
            start.toOpaque()
        )
        if status != 0 { unsafe start.release() }
        return status == 0
    }

    /// Lowers the priority of the calling thread to nice 10, so that the scheduler prefers the workers.
    ///
    /// The thread also gets a longer time slice than the default. Since Linux 6.12, a worker that wakes up can then
    /// interrupt it at once.
    static func yieldToWorkers() {
        if CallFilter.allowsScheduling, !apus_schedule_as_batch(10, 4_000_000) {
            setpriority(__priority_which_t(PRIO_PROCESS.rawValue), 0, 10)
        }
        sched_yield()  // A new thread may have interrupted the worker that has started it.
    }
}

/// Ends the process at once, because the host refuses something that it needs.
func endProcess(saying reason: String) -> Never {
    unsafe write(STDERR_FILENO, reason + "\n", reason.utf8.count + 1)
    _exit(1)
}
