// The durations of a command's calls, in steps that are fine enough for percentiles.

/// Counts durations in steps. There are 16 steps between a power of two and the next one, so a step is at most 6.25 %
/// wide. Durations below 16 ticks count as 16.
///
/// Each worker has one for each command, and they count towards `maxmemory`. So only the octaves between the shortest
/// and the longest call have memory.
///
/// Thread: its owner's; others get a `distribution`. Unit: ticks of the processor's counter.
@safe
public final class LatencyHistogram {
    private static let stepsPerOctave = 16
    /// The steps that have an element in `counts`. They fill whole octaves.
    private(set) var kept = 0..<0
    private var counts = UnsafeMutablePointer<UInt64>.allocate(capacity: 0)
    /// The duration of a call when calls were last recorded together and none of them was delayed.
    private var usualTicks: UInt64 = 0
    /// About five microseconds with a counter of 3 GHz. A quick call usually takes much less.
    private static let heldUpTicks: UInt64 = 16_384

    public init() {}

    deinit { unsafe counts.deallocate() }

    @inline(__always)
    public func record(_ ticks: UInt64) { add(1, taking: ticks) }

    /// Records `count` > 0 calls that took `ticks` together. Each counts with the average duration. But if the average
    /// is long, probably one call was delayed, so all other calls count with their usual duration.
    public func record(_ ticks: UInt64, of count: Int) {
        let share = ticks / UInt64(count)
        guard share >= Self.heldUpTicks else {
            usualTicks = share
            return add(count, taking: share)
        }
        // The usual duration is less than the average, so the difference is positive.
        add(count - 1, taking: usualTicks)
        record(ticks - usualTicks * UInt64(count - 1))
    }

    /// The durations until now.
    public var distribution: LatencyDistribution {
        var steps: [LatencyDistribution.Step] = []
        steps.reserveCapacity(2 * Self.stepsPerOctave)
        for (offset, index) in kept.enumerated() where unsafe counts[offset] != 0 {
            unsafe steps.append(.init(upperBound: Self.upperBound(index), count: counts[offset]))
        }
        return LatencyDistribution(ascending: steps)
    }

    @inline(__always)
    private func add(_ callCount: Int, taking ticks: UInt64) {
        let index = Self.index(of: ticks)
        if !kept.contains(index) { widen(to: index) }
        unsafe counts[index &- kept.lowerBound] &+= UInt64(callCount)
    }

    @inline(never)
    private func widen(to index: Int) {
        let first = index - index % Self.stepsPerOctave
        let former = kept.isEmpty ? first..<first : kept
        kept = min(first, former.lowerBound)..<max(first + Self.stepsPerOctave, former.upperBound)
        let wider = UnsafeMutablePointer<UInt64>.allocate(capacity: kept.count)
        unsafe wider.initialize(repeating: 0, count: kept.count)
        unsafe (wider + (former.lowerBound - kept.lowerBound)).update(from: counts, count: former.count)
        unsafe counts.deallocate()
        unsafe counts = wider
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
