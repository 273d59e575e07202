// Checks that the workers respond: a node with a stuck worker must not send heartbeats.

internal import ApusConfiguration
internal import Synchronization

/// When a worker last passed through its event loop, in monotonic milliseconds. Thread: any.
package final class Pulse: Sendable {
    private let beat = Atomic<Int64>(0)

    func mark(_ milliseconds: Int64) { beat.store(milliseconds, ordering: .relaxed) }
    package var last: Int64 { beat.load(ordering: .relaxed) }
}

/// Compares the workers' pulses with a limit. Times are monotonic milliseconds.
struct Watchdog {
    struct Change {
        let isAlive: Bool
        let stuckWorkers: [Int]
    }

    private let pulses: [Pulse]
    private var isAlive = true
    /// When this check ran last. A long gap means that the whole process was stopped, so no worker counts as stuck.
    private var lastCheck: Int64?

    init(workers: [Pulse]) { pulses = workers }

    /// - Returns: a change since the last check, if there is one.
    mutating func check(at now: Int64, limit: Int64) -> Change? {
        defer { lastCheck = now }
        if let lastCheck, now - lastCheck > limit / 2 {
            pulses.forEach { $0.mark(now) }
        }
        let stuck = pulses.indices.filter { pulses[$0].last != 0 && now - pulses[$0].last > limit }
        guard stuck.isEmpty != isAlive else { return nil }
        isAlive = stuck.isEmpty
        return Change(isAlive: isAlive, stuckWorkers: stuck)
    }
}

extension Configuration {
    /// The time that a worker may be busy with one task before this node stops sending heartbeats. It is at least five
    /// seconds: a short node timeout is meant for dead nodes, not for long commands.
    var watchdogMilliseconds: Int64 { max(Int64(clusterNodeTimeoutMilliseconds), 5000) }
}
