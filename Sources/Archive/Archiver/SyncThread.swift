// The thread that waits for the syncs of the spool, so that other threads can stop waiting for them.

internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Thread: any.
final class SyncThread: Sendable {
    /// A round that takes longer is overdue.
    static let patienceMilliseconds: Int64 = 2000

    private struct State {
        var isStarted = false
        var (requestCount, answeredCount) = (0, 0)
        /// When the present round began; nil between the rounds.
        var busySince: Int64?
    }

    private let state = Mutex(State())
    private let alarm = Alarm()

    /// Returns false if the system refuses the thread.
    ///
    /// - Parameter round: is told whether `request` was called since the last round began.
    func start(_ lifecycle: Lifecycle, _ round: @escaping @Sendable (_ isRequested: Bool) -> Void) -> Bool {
        let isStarted = lifecycle.start("archive-sync", interrupt: alarm.ring) { [self] in
            while !lifecycle.hasEnded {
                let (count, isRequested) = state.withLock { state in
                    state.busySince = Clock.steadyMilliseconds()
                    return (state.requestCount, state.requestCount > state.answeredCount)
                }
                round(isRequested)
                state.withLock { ($0.answeredCount, $0.busySince) = (count, nil) }
                alarm.wait(milliseconds: 1000)
            }
        }
        state.withLock { $0.isStarted = isStarted }
        return isStarted
    }

    var isStarted: Bool { state.withLock { $0.isStarted } }

    var isOverdue: Bool {
        state.withLock { $0.busySince }.map { Clock.steadyMilliseconds() - $0 > Self.patienceMilliseconds } ?? false
    }

    func wake() { alarm.ring() }

    /// Waits for a round that begins after this call. Returns false if `givesUp` ends the wait; the round still runs.
    func request(givesUp: () -> Bool) -> Bool {
        let number = state.withLock { state in
            state.requestCount += 1
            return state.requestCount
        }
        alarm.ring()
        while state.withLock({ $0.answeredCount < number }) {
            if givesUp() { return false }
            usleep(1000)
        }
        return true
    }
}
