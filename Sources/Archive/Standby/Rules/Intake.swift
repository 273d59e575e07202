// Decides which steps of the feed go into the next batch, and when a batch without changes is worth a commit.
//
// Steps and times come in, and verdicts go out. `Follower` reads the store, and carries them out.

internal import ApusArchive
internal import ApusEngine
internal import ApusFeed

/// No later change is applied.
struct ApplyLimit {
    var wallTime = Int64.max
    var logicalTime = Int64.max
    /// The `standby-delay` from which `wallTime` follows; 0 for a time that an operator has named.
    var delayMilliseconds: Int64 = 0
    /// Whether a promotion follows, which needs the exact cursor in the records.
    var isFinal = false
    /// See `Feed.passesSilentShards`.
    var passesSilentShards = false
}

struct Intake {
    enum Verdict: Equatable {
        /// The step joins the batch, and counts as the moment of this wall time.
        case add(wallTime: Int64)
        /// The step must begin a batch of its own.
        case endBatch
        /// The step is not due. If the time is set, no change lies before it.
        case wait(shownTime: Int64?)
        /// The clock of the source has stepped forward. Judge again after `noteEnd`.
        case findEnd
        /// The databases get the placement of the step before it joins the batch.
        case adoptPlacement(wallTime: Int64)
        /// A failover or a restart at this logical time has taken back changes that the standby has applied.
        case rollBack(time: Int64)
    }

    /// A standby follows a rollback of up to this length by itself. After a longer rollback, its data may be the only copy.
    static let rollbackMilliseconds: Int64 = 10_000
    /// While nothing changes, the records are written so often, so that all nodes know the lag.
    private static let heartbeatMilliseconds: Int64 = 1000

    /// The place after the steps without changes that no record has yet.
    private var idle: (cursor: FeedCursor?, wallTime: Int64)?
    /// Why the feed has given no step since.
    private var lastBreak: String?
    /// The newest logical time of the source's archive, and the steady time at which it was listed.
    private var end: (time: Int64, steadyTime: Int64)?
    /// In steady milliseconds.
    private var (committedAt, advancedAt): (Int64, Int64)

    init(at now: Int64) { (committedAt, advancedAt) = (0, now) }

    /// The feed has gone back to the cursor of the records.
    mutating func noteSeek() { idle = nil }
    mutating func noteBreak(_ reason: String) { lastBreak = reason }
    mutating func noteEnd(_ time: Int64, at now: Int64) { end = (time, now) }

    /// Returns the state on which the next batch builds.
    func start(after recorded: StandbyState) -> StandbyState {
        var state = recorded
        if let idle { (state.progress.cursor, state.progress.wallTime) = idle }
        return state
    }

    /// - Parameters:
    ///   - state: that after the steps of the batch so far.
    ///   - isFirst: whether the batch has no step yet.
    mutating func judge(
        _ step: FeedStep,
        after state: StandbyState,
        isFirst: Bool,
        isOfCluster: Bool,
        _ limit: ApplyLimit,
        at now: Int64
    ) -> Verdict {
        (advancedAt, lastBreak) = (now, nil)
        // A rollback is known early, but is due only at the time of its failover.
        let time = step.rollbacks.map(\.time).reduce(step.cursor.time, max)
        var wallTime = step.wallTime
        guard time <= limit.logicalTime else { return .wait(shownTime: min(limit.wallTime, wallTime)) }
        if wallTime + (time - step.cursor.time) > limit.wallTime {
            let passed = step.cursor.time - (state.progress.cursor?.time ?? 0)
            guard limit.delayMilliseconds > 0,
                wallTime - state.progress.wallTime - passed > WallClock.smallStepMilliseconds
            else { return .wait(shownTime: min(limit.wallTime, wallTime)) }
            // The wall clock may be wrong, so the logical clock tells the age of the step.
            if time + limit.delayMilliseconds > end?.time ?? 0 {
                let isFresh = end.map { now - $0.steadyTime < Self.heartbeatMilliseconds } == true
                return isFresh ? .wait(shownTime: nil) : .findEnd
            }
            wallTime = limit.wallTime
        }
        // Until its successor leads, a former source takes nothing from the log.
        guard state.role != .yielded else { return .add(wallTime: wallTime) }
        let changesPlacement = isOfCluster && step.cursor.placement != state.progress.cursor?.placement
        guard isFirst || step.rollbacks.isEmpty && !changesPlacement && !step.sourceRoles.contains(.copying) else {
            return .endBatch
        }
        guard step.rollbacks.isEmpty else { return .rollBack(time: time) }
        return changesPlacement ? .adoptPlacement(wallTime: wallTime) : .add(wallTime: wallTime)
    }

    /// Returns the state that a batch commits. Returns nil if the batch only advances the time, and waits for the heartbeat.
    ///
    /// - Parameters:
    ///   - remark: a cause of a standstill that the feed does not know.
    ///   - silence: says what the feed waits for.
    mutating func conclude(
        _ batch: StandbyBatch,
        after state: StandbyState,
        shownTime: Int64?,
        isDue: Bool,
        remark: String?,
        silence: @autoclosure () -> String,
        at now: Int64
    ) -> StandbyState? {
        var (next, quiet) = (batch.next, state)
        let isSilent = now - advancedAt > state.progress.patienceMilliseconds
        next.progress.failure = lastBreak ?? remark ?? (isSilent ? silence() : "")
        next.progress.wallTime = max(next.progress.wallTime, shownTime ?? 0)
        (quiet.progress.cursor, quiet.progress.wallTime) = (next.progress.cursor, next.progress.wallTime)
        guard batch.commandCount > 0 || next != quiet || isDue || now - committedAt >= Self.heartbeatMilliseconds else {
            idle = (next.progress.cursor, next.progress.wallTime)
            return nil
        }
        return next
    }

    mutating func noteCommit(at now: Int64) { (committedAt, idle) = (now, nil) }
}
