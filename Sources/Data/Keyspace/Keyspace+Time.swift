// Keeps the time of a partition, which several threads advance.

extension Keyspace {
    /// Threads that have just read the clock differ by at most so many milliseconds.
    private static let usualDifference: UInt64 = 2

    /// Advances `now` to a time that the calling thread has read earlier.
    ///
    /// Threads read the clock at different moments, and an expired key must not return for the slower one. So the time
    /// goes back only if the clock was set back. It is never later than the clock, or new keys would expire at once.
    @inline(__always)
    public func advance(to time: Int64) { if time != now { move(to: time) } }

    @inline(never)
    private func move(to time: Int64) {
        let latest = max(now, time)
        now = (time &- now).magnitude <= Self.usualDifference ? latest : min(latest, readClock())
    }
}
