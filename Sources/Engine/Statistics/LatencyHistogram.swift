// The durations of a command's calls, in steps that are fine enough for percentiles.

/// Counts durations in steps. There are 16 steps between a power of two and the next one, so a step is at most 6.25 %
/// wide. Durations below 16 ticks count as 16.
///
/// Thread: its owner's; others get a `distribution`. Unit: ticks of the processor's counter.
@safe
public final class LatencyHistogram {
    private static let stepsPerOctave = 16
    /// The number of steps. They cover every 64-bit number of ticks.
    private static let stepCount = (64 - 4) * stepsPerOctave
    private let counts: UnsafeMutablePointer<UInt64>
    /// The duration of a call when calls were last recorded together and none of them was delayed.
    private var usualTicks: UInt64 = 0
    /// About five microseconds with a counter of 3 GHz. A quick call usually takes much less.
    private static let heldUpTicks: UInt64 = 16_384

    public init() {
        unsafe counts = .allocate(capacity: Self.stepCount)
        unsafe counts.initialize(repeating: 0, count: Self.stepCount)
    }

    deinit { unsafe counts.deallocate() }

    @inline(__always)
    public func record(_ ticks: UInt64) {
        let index = Self.index(of: ticks)
        unsafe counts[index] &+= 1
    }

    /// Records `count` > 0 calls that took `ticks` together. Each counts with the average duration. But if the average
    /// is long, probably one call was delayed, so all other calls count with their usual duration.
    public func record(_ ticks: UInt64, of count: Int) {
        let share = ticks / UInt64(count)
        guard share >= Self.heldUpTicks else {
            usualTicks = share
            unsafe counts[Self.index(of: share)] &+= UInt64(count)
            return
        }
        // The usual duration is less than the average, so the difference is positive.
        unsafe counts[Self.index(of: usualTicks)] &+= UInt64(count - 1)
        record(ticks - usualTicks * UInt64(count - 1))
    }

    /// The durations until now.
    public var distribution: LatencyDistribution {
        var steps: [LatencyDistribution.Step] = []
        for first in stride(from: 0, to: Self.stepCount, by: Self.stepsPerOctave) {
            // Most octaves are empty.
            let octave = unsafe UnsafeRawPointer(counts + first).loadUnaligned(as: SIMD16<UInt64>.self)
            guard octave.wrappedSum() != 0 else { continue }
            if steps.isEmpty { steps.reserveCapacity(2 * Self.stepsPerOctave) }
            for index in first..<first + Self.stepsPerOctave where unsafe counts[index] != 0 {
                unsafe steps.append(.init(upperBound: Self.upperBound(index), count: counts[index]))
            }
        }
        return LatencyDistribution(ascending: steps)
    }

    @inline(__always)
    private static func index(of ticks: UInt64) -> Int {
        let value = max(16, ticks)
        let octave = 63 &- value.leadingZeroBitCount
        let step = Int(truncatingIfNeeded: value >> UInt64(truncatingIfNeeded: octave &- 4)) & 15
        return (octave &- 4) &* stepsPerOctave &+ step
    }

    /// The upper end of a step, in ticks.
    private static func upperBound(_ index: Int) -> Double {
        let (octave, step) = (index / stepsPerOctave, index % stepsPerOctave)
        return Double(UInt64(1) << octave) * Double(16 + step + 1)
    }
}
