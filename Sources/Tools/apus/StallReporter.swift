// Writes the stack trace of a worker that is stuck for longer than `watchdog-period`.

internal import ApusConfiguration
internal import ApusServer
internal import ApusSystem
internal import CApusProcess
internal import Glibc
internal import Synchronization

/// Thread: any. The checks run on the thread `watchdog`, which exists only while there is a period.
final class StallReporter: Sendable {
    private struct State {
        var periodMilliseconds: Int64 = 0
        var isRunning = false
        var workers: [(thread: pthread_t, pulse: Pulse)] = []
    }

    private let state = Mutex(State())

    /// Watches the calling thread, which must never end.
    func watchThisThread(_ pulse: Pulse) {
        apus_add_signal_stack()
        state.withLock { $0.workers.append((pthread_self(), pulse)) }
    }

    func adopt(_ configuration: Configuration, _ lifecycle: Lifecycle, _ log: Log) {
        let period = configuration.watchdogMilliseconds
        state.withLock { state in
            // An idle worker sleeps for a tick, so the period is at least two ticks.
            state.periodMilliseconds = period == 0 ? 0 : Int64(max(period, 2000 / configuration.hz, 20))
            guard period > 0, !state.isRunning else { return }
            state.isRunning = lifecycle.start("watchdog") { [self] in run(log) }
        }
    }

    private func run(_ log: Log) {
        var reported: [pthread_t: Int64] = [:]
        while let state = nextCheck() {
            for (thread, pulse) in state.workers {
                let last = pulse.last
                let delay = Clock.coarseMonotonicMilliseconds() - last
                guard last != 0, delay > state.periodMilliseconds, reported[thread] != last else { continue }
                reported[thread] = last
                log.warning("--- WATCHDOG TIMER EXPIRED --- A worker has not responded for \(delay) ms.")
                pthread_kill(thread, SIGALRM)
                break  // The next worker follows after the pause, so that the traces do not mix.
            }
            usleep(UInt32(min(state.periodMilliseconds / 2, 100)) * 1000)
        }
    }

    /// Returns nil if the thread must end.
    private func nextCheck() -> State? {
        state.withLock { state in
            state.isRunning = state.periodMilliseconds > 0
            return state.isRunning ? state : nil
        }
    }
}
