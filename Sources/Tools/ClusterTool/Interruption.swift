// Lets the tool say in which state it leaves the cluster when a signal ends it.

internal import ApusAdmin
internal import ApusSystem
internal import Glibc

extension Terminal {
    /// Takes SIGINT and SIGTERM on a thread of their own. Call this before other threads start.
    func explainInterruptions() {
        var signals = sigset_t()
        unsafe sigemptyset(&signals)
        for number in [SIGINT, SIGTERM] { unsafe sigaddset(&signals, number) }
        unsafe pthread_sigmask(SIG_BLOCK, &signals, nil)
        let body: @Sendable () -> Void = { [self, signals] in
            var (signals, number) = (signals, Int32(0))
            unsafe sigwait(&signals, &number)
            if case .awaitingEnd = aftermath {
                requestEnd()
                unsafe sigwait(&signals, &number)
            }
            switch aftermath ?? .unfinished("No key is lost. Run the same command again to go on.") {
            case .awaitingEnd(let text), .unfinished(let text): show(failure: "Interrupted. \(text)")
            }
            // The parent must see that the signal has ended the process.
            signal(number, SIG_DFL)
            unsafe pthread_sigmask(SIG_UNBLOCK, &signals, nil)
            raise(number)
        }
        if Thread.start("signals", body, last: {}) == nil { unsafe pthread_sigmask(SIG_UNBLOCK, &signals, nil) }
    }
}
