// Decides what follows a failed attempt, for every kind of transaction: a retry at once, a retry after a pause, or the end.

internal import ApusCluster
internal import ApusEngine
internal import ApusProtocol

/// The facts that earlier attempts have found.
struct RetryHints {
    /// Scripts on copies that only read must run although a shard refuses writes. One attempt as a read shows whether
    /// they do.
    enum ReadTrial { case impossible, possible, running }

    /// The keys that have left their MIGRATING slot, with its target.
    var departures: [KeyName: NodeID] = [:]
    /// The nodes that had too much to copy. The last one is the next home.
    var homes: [NodeID] = []
    /// The attempts that have met locked keys.
    var conflictCount = 0
    /// The attempts that have lost their own locks, or whose observed keys have changed.
    var lapseCount = 0
    /// The attempts that a shard has refused for a while, or that could not reach a shard.
    var pauseCount = 0
    /// The attempts of a script that have waited too long for a call.
    var stallCount = 0
    /// A call that takes longer has met an obstacle, unless the script has worked for as long before.
    var toleratedWaitMilliseconds: Int64 = 200
    var queuedMilliseconds: Int64 = 0
    var awaitedCalls = AwaitedCalls()
    /// The work that conflicts have cost.
    var lostMilliseconds: Int64 = 0
    /// How long a shard counts on the entry node's next step.
    var stepTimeoutMilliseconds = 1000
    /// Whether a script has met a full shard.
    var isOutOfMemory = false
    /// The full databases that a script has met.
    var fullDatabases: [DatabaseLimit] = []
    var readTrial = ReadTrial.impossible
}

struct RetryPolicy {
    enum NextStep {
        /// At this steady time, in milliseconds.
        case retry(at: Int64)
        case end(TransactionOutcome)
    }

    private static let longestPauseMilliseconds: Int64 = 50
    /// A failure explains a timeout that follows within this time.
    private static let recentMilliseconds: Int64 = 500

    private(set) var hints = RetryHints()
    private let context: CoordinatorContext
    /// Since when the client waits, in steady milliseconds.
    private let start: Int64
    /// The outcome if the time ends before the next answer.
    private var lastFailure: TransactionOutcome?
    private let suitsHashTags: Bool

    init(_ context: CoordinatorContext, suitsHashTags: Bool = true, at now: Int64) {
        self.context = context
        self.suitsHashTags = suitsHashTags
        start = now
    }

    /// The end of the client's patience, in steady milliseconds.
    var deadline: Int64 { start + hints.queuedMilliseconds + context.patienceMilliseconds }

    /// Lets one attempt run as a read if a shard refuses writes.
    mutating func allowReadTrial() { hints.readTrial = .possible }

    /// Postpones the deadline by the time that an attempt has spent in the `ScriptQueue`.
    mutating func noteQueued(milliseconds: Int64) { hints.queuedMilliseconds += milliseconds }

    /// - Parameters:
    ///   - workMilliseconds: see `Attempt.workMilliseconds`.
    ///   - lockingMilliseconds: the time that the attempt has needed for its locks.
    mutating func next(
        after failure: AttemptFailure,
        workMilliseconds: Int64 = 0,
        lockingMilliseconds: Int64 = 0,
        under map: SlotMap,
        at now: Int64
    ) -> NextStep {
        switch failure {
        case .final(let outcome):
            return if case .timeout = outcome { .end(lastFailure ?? outcome) } else { .end(outcome) }
        case .unavailable(let reason), .connecting(let reason): return pause(after: .timeout(reason: reason), at: now)
        case .tooLarge(let node):
            guard !hints.homes.contains(node) else {
                return .end(context.copyLimitOutcome(suitsHashTags: suitsHashTags))
            }
            hints.homes.append(node)
        case .failedCalls(let numbers): hints.awaitedCalls.add(failed: numbers)
        case .lostTurn: break
        case .stalled(let milliseconds):
            // A pause seldom returns. A call that is slow by itself does.
            hints.stallCount += 1
            if hints.stallCount > 1 { hints.toleratedWaitMilliseconds = 2 * milliseconds }
            if milliseconds >= hints.stepTimeoutMilliseconds { extendStepTimeout(to: hints.toleratedWaitMilliseconds) }
        case .answer(let answer, _) where changeTrial(after: answer): break
        case .answer(let answer, let node):
            if case .conflict = answer { hints.lostMilliseconds += workMilliseconds }
            // The first locks must outlast the wait for the last locks, which a long script may have again.
            if case .unknown = answer { extendStepTimeout(to: 2 * lockingMilliseconds) }
            if let step = learn(from: answer, of: node, under: map, at: now) {
                if case .retry = step { context.retryCount += 1 }
                return step
            }
        }
        context.retryCount += 1
        return now < deadline ? .retry(at: now) : .end(lastFailure ?? .timeout(reason: "its keys are in use or moving"))
    }

    /// Returns nil if the next attempt may begin at once.
    private mutating func learn(from answer: StepAnswer, of node: NodeID, under map: SlotMap, at now: Int64)
        -> NextStep?
    {
        switch answer {
        case .conflict: hints.conflictCount += 1
        case .term(let term): context.terms[node] = term
        // A shard has given up, perhaps because the steps are slow, or an observed key has changed.
        case .unknown: hints.lapseCount += 1
        case .departed(let keys, let target):
            guard map.index(of: target) != nil else {
                return pause(after: .timeout(reason: "its slot is moving"), at: now)
            }
            for key in keys { hints.departures[key] = target }
        case .outOfMemory: hints.isOutOfMemory = true
        case .fullDatabase(let database, let limit):
            hints.fullDatabases.append(DatabaseLimit(database: database, byteCount: limit))
        case .tooLarge: return .end(context.copyLimitOutcome(suitsHashTags: suitsHashTags))
        case .brokenWatch: return .end(.brokenWatch)
        case .refused(let error): return .end(.refused(error))
        case .later(let reason, let isError):
            context.terms[node] = nil
            return pause(after: isError ? .refused(reason) : .timeout(reason: reason), at: now)
        case .vote, .decided, .done, .committedEarly, .ran, .prepared:
            return next(after: .unexpectedAnswer, under: map, at: now)
        }
        return nil
    }

    /// The timeout grows to at least twice its present length.
    private mutating func extendStepTimeout(to milliseconds: Int64) {
        let wanted = max(2 * hints.stepTimeoutMilliseconds, Int(milliseconds))
        hints.stepTimeoutMilliseconds = min(wanted, 1 << 20, 2 * Int(context.patienceMilliseconds))
    }

    /// Returns whether the answer begins or ends the attempt as a read.
    private mutating func changeTrial(after answer: StepAnswer) -> Bool {
        switch (hints.readTrial, answer) {
        case (.possible, .refused(let error)), (.possible, .later(let error, isError: true)):
            guard [.tooFewReplicas, .failingDisk].contains(ErrorKind(error)) else { return false }
            hints.readTrial = .running
        case (.running, .refused), (.running, .later(_, isError: true)): hints.readTrial = .impossible
        default: return false
        }
        return true
    }

    private mutating func pause(after failure: TransactionOutcome, at now: Int64) -> NextStep {
        guard now - start - hints.queuedMilliseconds < context.timeoutMilliseconds else { return .end(failure) }
        // The move may end meanwhile, or its target may fail.
        hints.departures = [:]
        lastFailure = deadline - now < Self.recentMilliseconds ? failure : nil
        defer { hints.pauseCount += 1 }
        return .retry(at: now + min(Self.longestPauseMilliseconds, 1 << min(hints.pauseCount, 6)))
    }
}
