// The time of a worker's present turn. Commands use this copy, because reading the system's clocks is slow.

internal import ApusCommands
internal import ApusKeyspace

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

extension Executor {
    /// The time for durations and deadlines, in steady milliseconds.
    public var now: Int64 { clock.now }
    var unixNow: Int64 { clock.unixNow }

    /// Adopts a reading of both clocks, in milliseconds. Called in each turn of the worker.
    public func setTime(steady: Int64, unix: Int64) { clock.set(steady: steady, unix: unix) }

    /// Reads the clock again, for the executor and for the locked partitions.
    func refreshTime() {
        setTime(steady: max(now, host.steadyMilliseconds), unix: host.unixMicroseconds / 1000)
        call.now = unixNow
        for keyspace in call.hold.all { keyspace.advance(to: unixNow) }
    }

    /// Converts a time that a command has computed from `Call.now`, so that a jump of the clock does not move it.
    public func steadyTime(ofUnix time: Int64) -> Int64 { clock.steadyTime(ofUnix: time) }
}
