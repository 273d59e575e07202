// With `appendfsync always`, decides how long the next sync waits for the clients that the last one has released.
//
// Clients that write again at once would otherwise form two groups, and each would wait for the sync of the other.
// Other clients gain nothing from the wait, so it pauses if it is often in vain.

/// All times are in nanoseconds. Thread: the disk thread.
package struct GroupCommit {
    /// About the time that fifty clients need to send their next commands. A pause shortens the wait by this much.
    private static let returnTime: Int64 = 1_000_000
    private static let syncsPerPause = 128
    private static let greatestPenalty = 8

    /// How long a sync usually takes. A single slow one hardly changes it.
    private var usualDuration: Int64 = 0
    /// The number of syncs until the end of the pause.
    private var pausedCount = 0
    /// Grows while more than a third of the waits are in vain.
    private var penalty = 0

    package init() {}

    /// The longest wait before the next sync.
    package var waitingTime: Int64 { pausedCount == 0 ? usualDuration : max(0, usualDuration - Self.returnTime) }

    package mutating func noteSync(duration: Int64) {
        usualDuration = min(duration, usualDuration * 9 / 8 + 1000)
        pausedCount = max(0, pausedCount - 1)
    }

    /// - Parameter isComplete: whether as many changes have come as were expected.
    package mutating func noteWait(isComplete: Bool) {
        guard pausedCount == 0 else { return }
        penalty = isComplete ? max(0, penalty - 1) : penalty + 2
        if penalty > Self.greatestPenalty {
            penalty = 0
            pausedCount = Self.syncsPerPause
        }
    }
}
