// Measures for how long this node has not used a TEMPORARY index.

internal import Synchronization

/// Thread: any.
final class IdleTimer: Sendable {
    private let limitMilliseconds: Int64
    /// In monotonic milliseconds.
    private let lastUse = Atomic(Budget.now)
    private let salt = UInt64.random(in: 0 ... .max)

    init(seconds: Int) { limitMilliseconds = 1000 * Int64(seconds) }

    func renew() { lastUse.store(Budget.now, ordering: .relaxed) }

    /// A number that no other idle period has, also on other nodes. Nil until the time is over.
    var idlePeriod: UInt64? {
        let start = lastUse.load(ordering: .relaxed)
        return Budget.now - start > limitMilliseconds ? salt &+ UInt64(truncatingIfNeeded: start) << 1 : nil
    }
}
