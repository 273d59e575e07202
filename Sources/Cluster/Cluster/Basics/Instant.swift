// The time of events. The caller passes it in, and the state machine never reads a clock.

/// Milliseconds since 1970, as in nodes.conf and on the bus.
///
/// The caller reads the wall clock once at the start and a monotonic clock from then on. Otherwise a step of the wall
/// clock could make another node look dead.
public struct Instant: Hashable, Comparable, Sendable {
    public var milliseconds: Int64

    public init(milliseconds: Int64) { self.milliseconds = milliseconds }

    public static func < (left: Instant, right: Instant) -> Bool { left.milliseconds < right.milliseconds }

    public static func + (instant: Instant, duration: Duration) -> Instant {
        Instant(milliseconds: instant.milliseconds + duration.wholeMilliseconds)
    }

    public static func - (instant: Instant, duration: Duration) -> Instant {
        Instant(milliseconds: instant.milliseconds - duration.wholeMilliseconds)
    }

    public static func - (left: Instant, right: Instant) -> Duration {
        .milliseconds(left.milliseconds - right.milliseconds)
    }

    /// Seconds since 1970, as in gossip.
    var gossipSeconds: UInt32 { UInt32(clamping: milliseconds / 1000) }

    init(gossipSeconds: UInt32) { self.init(milliseconds: Int64(gossipSeconds) * 1000) }
}

extension Duration {
    /// Rounded towards zero.
    package var wholeMilliseconds: Int64 {
        let (seconds, attoseconds) = components
        return seconds * 1000 + attoseconds / 1_000_000_000_000_000
    }
}

extension Instant? {
    package func isAfter(_ limit: Instant) -> Bool { map { $0 > limit } ?? false }
}
