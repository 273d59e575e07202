// Lets the pause before the next attempt grow with the time for which attempts have failed. Times are steady.

struct Backoff {
    static let longestMilliseconds: Int64 = 15_000

    /// With the time of the first failure in a row.
    private(set) var failure: (text: String, since: Int64)?
    private var retryTime = Int64.min

    func allowsAttempt(at now: Int64) -> Bool { now >= retryTime }

    mutating func noteFailure(_ text: String, at now: Int64) {
        let since = failure?.since ?? now
        failure = (text, since)
        pause(until: now + min(Self.longestMilliseconds, max(500, (now - since) / 2)))
    }

    mutating func pause(until time: Int64) { retryTime = time }
}
