// Lets a background thread offer its core to a worker between short pieces of work.
//
// A worker that has just run cannot interrupt a background thread on the same core, whatever their priorities are.

internal import Glibc

package struct Yielding {
    /// The thread keeps its core until this time, in monotonic nanoseconds.
    private var suspendedUntil: Int64 = 0

    private static let longestUsualWait: Int64 = 10_000_000

    package init() {}

    /// Lets a waiting thread run. On a core that is always busy, each offer would cost a whole time slice, and the work
    /// would hardly advance. So a long wait suspends the offers for ten times as long.
    package mutating func offerCore() {
        let start = Clock.monotonicNanoseconds()
        guard start >= suspendedUntil else { return }
        sched_yield()
        let wait = Clock.monotonicNanoseconds() - start
        if wait > Self.longestUsualWait { suspendedUntil = start + 10 * wait }
    }
}
