// The deferred work of a worker, and the figures of its maintenance for INFO. `Maintainer` does the work.

/// Thread: the worker's.
struct Maintenance {
    typealias Work = @Sendable (Executor) -> Void

    /// Work that waits for the worker's next tick.
    private var workOfTick: [Work] = []
    private var slices = LatencyHistogram()
    /// How often active expiry has run out of time before it was done.
    private(set) var unfinishedExpiryCount = 0

    /// The times for which slices have locked a partition.
    var sliceDurations: LatencyDistribution { slices.distribution }

    mutating func deferToNextTick(_ work: @escaping Work) { workOfTick.append(work) }
    mutating func takeWorkOfTick() -> [Work] { exchange(&workOfTick, with: []) }

    mutating func noteSlice(ticks: UInt64) { slices.record(ticks) }
    mutating func noteUnfinishedExpiry() { unfinishedExpiryCount += 1 }
    mutating func resetStatistics() { (slices, unfinishedExpiryCount) = (LatencyHistogram(), 0) }
}
