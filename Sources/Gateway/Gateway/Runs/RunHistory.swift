// Chooses the length and the start of a client's next run from the results of its earlier runs.

internal import ApusTransactions

struct RunHistory {
    static let greatestCommandCount = 4096
    static let greatestByteCount = 256 << 10
    private static let leastCommandCount = 16
    /// A run that applies fewer commands has cost more than it has saved.
    private static let profitableCommandCount = 8

    /// Conflicts grow with the square of a run's length, so this limit adapts to the conflicts.
    private(set) var commandLimit = Self.greatestCommandCount
    /// No run takes a command of the client with a lower number.
    private(set) var firstCommandNumber: Int64 = 0
    /// The bytes at the start of the client's input whose requests a run has answered.
    private(set) var answeredByteCount = 0
    /// Rises with each run that has not paid, and falls with each that has.
    private var failureCount = 0
    private var isNextContended = false

    mutating func takeAnsweredByteCount() -> Int { exchange(&answeredByteCount, with: 0) }

    /// Returns once whether a shard has called a key of the next request contended.
    mutating func takeContention() -> Bool { exchange(&isNextContended, with: false) }

    /// - Parameters:
    ///   - ends: the end of each request of the run in the client's input.
    ///   - commandNumber: the number of the first command that the run has not answered.
    mutating func note(_ outcome: RunAttempt.Outcome, of ends: [Int], commandNumber: Int64) {
        let count = outcome.commandCount
        answeredByteCount = count > 0 ? ends[count - 1] : 0
        isNextContended = outcome.cut?.reason == .contended
        let hasPaid = count == ends.count || count >= Self.profitableCommandCount
        failureCount = hasPaid ? max(0, failureCount - 1) : min(failureCount + 1, 7)
        guard count < ends.count else {
            if count == commandLimit { commandLimit = min(Self.greatestCommandCount, count + count / 4) }
            return
        }
        if outcome.cut != nil, !isNextContended { commandLimit = max(Self.leastCommandCount, (ends.count + count) / 2) }
        // The holder of a lock has had the time of this run's commit, so the next run can begin with that command.
        if outcome.cut?.reason == .locked, count > 0, failureCount < 3 { return }
        // Otherwise it goes alone. After several failures, up to 4,096 more do.
        firstCommandNumber = commandNumber + (failureCount < 3 ? 1 : 1 << (2 * failureCount - 2))
    }
}
