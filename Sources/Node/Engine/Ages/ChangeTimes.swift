// When the keys of one partition have last changed.
//
// Keys share the places of a table, and its times wrap around after 71 minutes. Both can only make a key look younger.

internal import ApusCluster
internal import ApusKeyspace

/// Guarded by the partition's lock.
final class ChangeTimes {
    private static let placesPerNode = 1 << 16

    /// `Conditions.agePeriod` when the table was made. Changes outside of it may be missing.
    let period: Int
    /// A change reads it anew, because the time of the worker's turn may be earlier than the arrival of its command.
    @safe private unowned(unsafe) let clock: any ExecutorHost
    private var microseconds: [UInt32]
    /// The slot map under which the node has had these keys since `start`; nil if any key may just have changed.
    private var map: SlotMap?
    private var start: Int64 = 0

    init(period: Int, partitionCount: Int, clock: any ExecutorHost) {
        self.period = period
        self.clock = clock
        let now = Self.wrapped(clock.monotonicNanoseconds)
        microseconds = Array(repeating: now, count: max(1, Self.placesPerNode / partitionCount))
    }

    @inline(never)
    func noteChange(of key: Key) { microseconds[place(of: key)] = Self.wrapped(clock.monotonicNanoseconds) }

    func noteChangeOfAll() { map = nil }

    /// Returns a lower bound of the microseconds since the key was written, removed or gained.
    ///
    /// - Parameter now: in monotonic nanoseconds, read under the lock.
    @inline(__always)
    func age(of key: Key, under map: SlotMap, at now: Int64) -> UInt32 {
        if self.map !== map { (self.map, start) = (map, now) }
        return min(UInt32(clamping: (now - start) / 1000), Self.wrapped(now) &- microseconds[place(of: key)])
    }

    private func place(of key: Key) -> Int { Int(key.hash.multipliedFullWidth(by: UInt64(microseconds.count)).high) }

    private static func wrapped(_ nanoseconds: Int64) -> UInt32 { UInt32(truncatingIfNeeded: nanoseconds / 1000) }
}
