// The frequency of the processor's time stamp counter.

internal import ApusEngine
internal import ApusSystem
internal import CApusSystem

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
