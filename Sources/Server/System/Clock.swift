// The system's clocks, and the frequency of the processor's time stamp counter.

internal import CSystem
internal import Engine
internal import Glibc

extension Ticks {
    /// Measures the frequency of the processor's counter with the system's clock. Takes two milliseconds.
    static func calibrated() -> Ticks {
        let (startTime, start) = (Clock.monotonicNanoseconds(), apus_ticks())
        var now = startTime
        while now - startTime < 2_000_000 { now = Clock.monotonicNanoseconds() }
        return Ticks(perMicrosecond: Double(apus_ticks() - start) * 1000 / Double(now - startTime)) { apus_ticks() }
    }
}

enum Clock {
    static func monotonicNanoseconds() -> Int64 { read(CLOCK_MONOTONIC) }
    /// The time since the machine started. Unlike the monotonic clock, it includes the time in suspension.
    static func bootMilliseconds() -> Int64 { read(CLOCK_BOOTTIME) / 1_000_000 }
    /// The monotonic clock as of the kernel's last tick: up to a few milliseconds late, but faster to read.
    static func coarseMonotonicMilliseconds() -> Int64 { read(CLOCK_MONOTONIC_COARSE) / 1_000_000 }
    static func unixMilliseconds() -> Int64 { read(CLOCK_REALTIME) / 1_000_000 }
    static func unixMicroseconds() -> Int64 { read(CLOCK_REALTIME) / 1000 }

    private static func read(_ clock: clockid_t) -> Int64 {
        var now = timespec()
        unsafe clock_gettime(clock, &now)
        return Int64(now.tv_sec) * 1_000_000_000 + Int64(now.tv_nsec)
    }
}
