// The frequency of the processor's time stamp counter.

internal import ApusEngine
internal import ApusSystem
internal import CApusSystem

extension Ticks {
    /// The processor's counter. The first use takes 0.2 milliseconds.
    static let processor = calibrated()

    /// Measures the frequency of the processor's counter with the system's clock, to about 0.05 %.
    private static func calibrated() -> Ticks {
        while true {
            let start = readBothClocks()
            var end = start
            while end.nanoseconds - start.nanoseconds < 200_000 { end = readBothClocks() }
            let count = end.ticks.since(start.ticks)
            if count > 0 {
                let perMicrosecond = Double(count) * 1000 / Double(end.nanoseconds - start.nanoseconds)
                return Ticks(perMicrosecond: perMicrosecond) { apus_ticks() }
            }
        }
    }

    /// Returns the quickest of several readings, because an interrupt can come between the clock and the counter.
    private static func readBothClocks() -> (nanoseconds: Int64, ticks: UInt64) {
        var best = (nanoseconds: Int64(0), ticks: UInt64(0), duration: Int64.max)
        for _ in 0..<8 {
            let (before, ticks, after) = (Clock.monotonicNanoseconds(), apus_ticks(), Clock.monotonicNanoseconds())
            if after - before < best.duration { best = (before, ticks, after - before) }
        }
        return (best.nanoseconds, best.ticks)
    }
}
