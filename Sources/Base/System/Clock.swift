// The system's clocks.

internal import CApusSystem
internal import Glibc

package enum Clock {
    package static func monotonicNanoseconds() -> Int64 { read(CLOCK_MONOTONIC) }
    /// The time since the machine started. Unlike the monotonic clock, it includes the time in suspension.
    package static func bootMilliseconds() -> Int64 { read(CLOCK_BOOTTIME) / 1_000_000 }
    /// The monotonic clock as of the kernel's last tick: up to a few milliseconds late, but faster to read.
    package static func coarseMonotonicMilliseconds() -> Int64 { read(CLOCK_MONOTONIC_COARSE) / 1_000_000 }
    package static func unixMilliseconds() -> Int64 { read(CLOCK_REALTIME) / 1_000_000 }
    package static func unixMicroseconds() -> Int64 { read(CLOCK_REALTIME) / 1000 }

    /// The clock for all durations and deadlines. It begins with the Unix time of the start, and never jumps.
    package static func steadyMicroseconds() -> Int64 { (read(CLOCK_BOOTTIME) + steadyOrigin) / 1000 }
    package static func steadyMilliseconds() -> Int64 { steadyMicroseconds() / 1000 }

    /// Converts a time of the steady clock for clients and files.
    package static func unixMilliseconds(ofSteady time: Int64) -> Int64 {
        let skew = unixMilliseconds() - steadyMilliseconds()
        // The clocks are read one after the other. That must not change the result from call to call.
        return abs(skew) < 100 ? time : time + skew
    }

    private static let steadyOrigin = read(CLOCK_REALTIME) - read(CLOCK_BOOTTIME)

    private static func read(_ clock: clockid_t) -> Int64 {
        var now = timespec()
        unsafe clock_gettime(clock, &now)
        return Int64(now.tv_sec) * 1_000_000_000 + Int64(now.tv_nsec)
    }
}
