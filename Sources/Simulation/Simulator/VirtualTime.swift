// The time inside the simulation: one true time, and the clocks of the nodes, which can be wrong.

import ApusCluster

/// The true time since the start of the simulation, in microseconds because a packet may take less than a millisecond.
public struct Moment: Comparable, Hashable, Sendable {
    public var microseconds: Int64

    public static let start = Moment(microseconds: 0)

    public static func < (left: Moment, right: Moment) -> Bool { left.microseconds < right.microseconds }

    public static func + (moment: Moment, duration: Duration) -> Moment {
        let (seconds, attoseconds) = duration.components
        return Moment(microseconds: moment.microseconds + seconds * 1_000_000 + attoseconds / 1_000_000_000_000)
    }

    public static func - (left: Moment, right: Moment) -> Duration {
        .microseconds(left.microseconds - right.microseconds)
    }
}

extension Moment: CustomStringConvertible {
    /// Seconds: `12.345678`.
    public var description: String {
        let fraction = String(microseconds % 1_000_000)
        return "\(microseconds / 1_000_000)." + String(repeating: "0", count: 6 - fraction.count) + fraction
    }
}

/// A clock that can run too fast or too slow, and jump. It calculates with integers, so that a run can be repeated
/// exactly.
struct NodeClock {
    /// The time that the clock showed when it was last set.
    private var reading = Instant(milliseconds: 1_800_000_000_000)
    private var setAt = Moment.start
    /// The number of microseconds that the clock gains in a true second.
    private(set) var driftPerMillion: Int64 = 0

    func time(at now: Moment) -> Instant {
        let elapsed = now.microseconds - setAt.microseconds
        return Instant(milliseconds: reading.milliseconds + (elapsed + elapsed / 1000 * driftPerMillion / 1000) / 1000)
    }

    /// The true time that passes while this clock counts `duration`.
    func trueTime(of duration: Duration) -> Duration { duration * 1_000_000 / Int(1_000_000 + driftPerMillion) }

    mutating func jump(by duration: Duration, at now: Moment) {
        (reading, setAt) = (time(at: now) + duration, now)
    }

    mutating func drift(by perMillion: Int64, at now: Moment) {
        (reading, setAt) = (time(at: now), now)
        driftPerMillion = perMillion
    }
}
