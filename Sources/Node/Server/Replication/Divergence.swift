// A replica that has skipped a change of its primary differs from it. It confirms nothing after that change, is not
// elected, and copies all data again. The same change may fail again, so the delay before each copy grows.

/// All times are monotonic, in milliseconds.
package struct Divergence: Sendable {
    private static let firstDelay: Int64 = 1000
    private static let longestDelay: Int64 = 300_000
    /// After this long without a failure, the next one has the first delay again.
    private static let recoveryTime: Int64 = 600_000

    /// The offset up to which all changes were applied; nil if the data equal those of the primary.
    package private(set) var intactOffset: Int64?
    private var delay: Int64 = 0
    private var resyncTime: Int64 = 0

    /// Records that a change after `offset` has failed.
    ///
    /// - Returns: the delay before the full resynchronization; nil if one is planned already.
    mutating func noteFailure(after offset: Int64, at now: Int64) -> Int64? {
        guard intactOffset == nil else { return nil }
        if now - resyncTime > Self.recoveryTime { delay = 0 }
        intactOffset = offset
        planResync(at: now)
        return delay
    }

    /// Whether to close the connection now, in order to get a snapshot.
    mutating func takeResync(at now: Int64) -> Bool {
        guard intactOffset != nil, now >= resyncTime else { return false }
        resyncTime = now + delay
        return true
    }

    mutating func noteSnapshot() { intactOffset = nil }

    private mutating func planResync(at now: Int64) {
        delay = min(max(delay * 2, Self.firstDelay), Self.longestDelay)
        resyncTime = now + delay
    }
}
