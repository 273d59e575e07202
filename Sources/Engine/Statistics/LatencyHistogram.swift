// The durations of a command's calls, in steps that are fine enough for percentiles.

/// Counts durations in steps. There are 16 steps between a power of two and the next one, so a step is at most 6.25 %
/// wide. Durations below 16 ticks count as 16.
///
/// Thread: its owner's. Unit: ticks of the processor's counter.
@safe
public final class LatencyHistogram: @unchecked Sendable {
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

    /// The sum of all `histograms`; nil if there is none.
    public convenience init?(sumOf histograms: [LatencyHistogram?]) {
        let known = histograms.compactMap { $0 }
        guard !known.isEmpty else { return nil }
        self.init()
        known.forEach { add($0) }
    }

    deinit { unsafe counts.deallocate() }

    /// The number of recorded durations.
    public var total: UInt64 { (0..<Self.stepCount).reduce(0) { unsafe $0 &+ counts[$1] } }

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

    /// A copy for another thread.
    public var copy: LatencyHistogram {
        let copy = LatencyHistogram()
        unsafe copy.counts.update(from: counts, count: Self.stepCount)
        return copy
    }

    public func add(_ other: LatencyHistogram) {
        for index in 0..<Self.stepCount { unsafe counts[index] &+= other.counts[index] }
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

    /// The duration in ticks that `percent` of all calls did not exceed.
    ///
    /// - Parameter total: `total`, if the caller has it.
    public func percentile(_ percent: Double, total: UInt64? = nil) -> Double {
        let total = total ?? self.total
        guard total > 0 else { return 0 }
        let wanted = max(1, UInt64((Double(total) * percent / 100).rounded(.up)))
        var seen: UInt64 = 0
        for index in 0..<Self.stepCount {
            unsafe seen &+= counts[index]
            if seen >= wanted { return Self.upperBound(index) }
        }
        return 0
    }

    /// The result of `count(upTo:)` for each of the ascending `bounds`, in one pass.
    public func cumulativeCounts(upTo bounds: [Double]) -> [UInt64] {
        var (index, seen) = (0, UInt64(0))
        return bounds.map { bound in
            while index < Self.stepCount, Self.upperBound(index) <= bound {
                unsafe seen &+= counts[index]
                index += 1
            }
            return seen
        }
    }

    /// The number of calls in the steps that end at or below `ticks`.
    public func count(upTo ticks: Double) -> UInt64 {
        var seen: UInt64 = 0
        for index in 0..<Self.stepCount where Self.upperBound(index) <= ticks {
            unsafe seen &+= counts[index]
        }
        return seen
    }
}
