// A hybrid logical clock: an effect on one node never has an earlier time than its cause on another.
//
// It begins at the wall clock, and then runs with the monotonic one. A later time in a message moves it forward. So it
// never goes back, and needs no time service. docs/internals/archive.md says which messages carry it.

internal import Synchronization

/// Times are milliseconds. Thread: any.
package final class LogicalClock: Sendable {
    /// The changes of so many milliseconds share one time.
    package static let step: Int64 = 10
    /// No time is greater, so that sums cannot overflow. It lies in the year 10889.
    package static let limit: Int64 = 1 << 48

    private let offsetMicroseconds: Atomic<Int64>
    private let used = Atomic<Bool>(false)

    package init(
        unixMicroseconds: Int64 = Clock.unixMicroseconds(),
        at monotonicNanoseconds: Int64 = Clock.monotonicNanoseconds()
    ) {
        offsetMicroseconds = Atomic(unixMicroseconds - monotonicNanoseconds / 1000)
    }

    /// Whether this node or another has an archive, so that messages must carry the time.
    package var isUsed: Bool { used.load(ordering: .relaxed) }

    package func exactTime(at monotonicNanoseconds: Int64 = Clock.monotonicNanoseconds()) -> Int64 {
        (monotonicNanoseconds / 1000 + offsetMicroseconds.load(ordering: .sequentiallyConsistent)) / 1000
    }

    /// A multiple of `step`.
    package func time(at monotonicNanoseconds: Int64 = Clock.monotonicNanoseconds()) -> Int64 {
        exactTime(at: monotonicNanoseconds) / Self.step * Self.step
    }

    /// From now on, the clock is used, and shows at least `time`.
    package func observe(_ time: Int64, at monotonicNanoseconds: Int64 = Clock.monotonicNanoseconds()) {
        guard (0..<Self.limit / 2).contains(time) else { return }
        used.store(true, ordering: .relaxed)
        offsetMicroseconds.max(time * 1000 - monotonicNanoseconds / 1000, ordering: .sequentiallyConsistent)
    }
}
