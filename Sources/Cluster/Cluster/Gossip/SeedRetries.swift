// Decides when a node that reaches too few others meets its seeds (`cluster-seeds`).

/// The delays between attempts. They double up to half a minute, plus jitter.
struct SeedRetries: Sendable {
    private static let firstDelay = Duration.seconds(1)
    private static let longestDelay = Duration.seconds(30)

    /// The time since which too few nodes have been reached.
    private var aloneSince: Instant?
    private var nextTry: Instant?
    private var delay = firstDelay

    /// Whether no attempt was made yet since this node lost its contact.
    var isFirst: Bool { nextTry == nil }

    /// Whether the seeds must be met now. Called while too few nodes are reached.
    ///
    /// - Parameter answerTime: how long to wait for known nodes before the first attempt; nil if no other node is
    ///   known.
    mutating func areDue(after answerTime: Duration?, at now: Instant) -> Bool {
        let start = aloneSince ?? now
        aloneSince = start
        if let answerTime, now - start <= answerTime { return false }
        return now >= nextTry ?? now
    }

    /// Schedules the next attempt. Called when the seeds were met.
    mutating func scheduleNext(at now: Instant, using random: inout SeededGenerator) {
        // Add up to 25 % of jitter, so that nodes that start together do not retry at the same moment.
        let jitter = Int64.random(in: 0...(delay.wholeMilliseconds / 4), using: &random)
        nextTry = now + delay + .milliseconds(jitter)
        delay = min(delay * 2, SeedRetries.longestDelay)
    }
}
