// The system's clocks, and the frequency of the processor's time stamp counter.

internal import ApusEngine
internal import CApusSystem
internal import Glibc

extension Ticks {
    /// The processor's counter. The first use takes two milliseconds.
    static let processor = calibrated()

    /// Measures the frequency of the processor's counter with the system's clock.
    private static func calibrated() -> Ticks {
        while true {
            let (startTime, start) = (Clock.monotonicNanoseconds(), apus_ticks())
            var now = startTime
            while now - startTime < 2_000_000 { now = Clock.monotonicNanoseconds() }
            let count = apus_ticks().since(start)
            if count > 0 {
                return Ticks(perMicrosecond: Double(count) * 1000 / Double(now - startTime)) { apus_ticks() }
            }
        }
    }
}

package enum Clock {
    static func monotonicNanoseconds() -> Int64 { read(CLOCK_MONOTONIC) }
    /// The time since the machine started. Unlike the monotonic clock, it includes the time in suspension.
    static func bootMilliseconds() -> Int64 { read(CLOCK_BOOTTIME) / 1_000_000 }
    /// The monotonic clock as of the kernel's last tick: up to a few milliseconds late, but faster to read.
    package static func coarseMonotonicMilliseconds() -> Int64 { read(CLOCK_MONOTONIC_COARSE) / 1_000_000 }
    package static func unixMilliseconds() -> Int64 { read(CLOCK_REALTIME) / 1_000_000 }
    static func unixMicroseconds() -> Int64 { read(CLOCK_REALTIME) / 1000 }

    /// The clock for all durations and deadlines. It begins with the Unix time of the start, and never jumps.
    static func steadyMicroseconds() -> Int64 { (read(CLOCK_BOOTTIME) + steadyOrigin) / 1000 }
    static func steadyMilliseconds() -> Int64 { steadyMicroseconds() / 1000 }

    /// Converts a time of the steady clock for clients and files.
    static func unixMilliseconds(ofSteady time: Int64) -> Int64 {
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
