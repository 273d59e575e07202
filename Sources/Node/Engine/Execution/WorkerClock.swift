// The time of a worker's present turn. Commands use this copy, because reading the system's clocks is slow.

/// Thread: the worker's.
struct WorkerClock {
    /// The time for durations and deadlines, in steady milliseconds.
    private(set) var now: Int64 = 0
    /// How far the system's clock is ahead of `now`, because it was set.
    private var skew: Int64 = 0

    /// The time for expiries and for dates that clients see, in Unix milliseconds.
    var unixNow: Int64 { now &+ skew }

    /// Adopts a reading of both clocks, in milliseconds.
    mutating func set(steady: Int64, unix: Int64) { (now, skew) = (steady, unix &- steady) }

    /// Returns `Int64.max` if the result is out of range.
    func steadyTime(ofUnix time: Int64) -> Int64 {
        let (result, isTooFar) = time.subtractingReportingOverflow(skew)
        return isTooFar ? .max : result
    }
}
