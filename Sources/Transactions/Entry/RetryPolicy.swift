// The pauses between the attempts of one transaction, and the end of its client's patience.

struct Backoff {
    private static let longestPause: Int64 = 50
    /// A failure explains a timeout that follows within so many milliseconds.
    private static let recentMilliseconds: Int64 = 500

    /// Since when the client waits, in steady milliseconds.
    var start: Int64
    /// The outcome if the time ends before the next answer.
    private(set) var lastFailure: TransactionOutcome?
    /// How long a shard counts on the entry node's next step.
    private(set) var stepTimeoutMilliseconds = 1000
    private let context: CoordinatorContext
    private var pauseCount = 0

    init(_ context: CoordinatorContext, at now: Int64) {
        self.context = context
        start = now
    }

    var deadline: Int64 { start + context.patienceMilliseconds }

    /// A shard has given up, perhaps because the steps are slow.
    mutating func extendStepTimeout() {
        stepTimeoutMilliseconds = min(2 * stepTimeoutMilliseconds, 1 << 20, 2 * Int(context.patienceMilliseconds))
    }

    /// Returns the time of the next attempt; nil if the client has waited long enough.
    mutating func pause(after failure: TransactionOutcome, at now: Int64) -> Int64? {
        guard now - start < context.timeoutMilliseconds else { return nil }
        lastFailure = deadline - now < Self.recentMilliseconds ? failure : nil
        defer { pauseCount += 1 }
        return now + min(Self.longestPause, 1 << min(pauseCount, 6))
    }
}
