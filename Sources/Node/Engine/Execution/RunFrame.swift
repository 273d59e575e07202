// The state of one session's run of commands. A stalled worker sets it aside as a whole while it serves other sessions.

internal import ApusCluster
internal import ApusProtocol

/// Thread: the worker's.
struct RunFrame {
    /// The part of the frame that a script replaces while it runs.
    struct Caller {
        fileprivate let isInTransaction: Bool
        fileprivate let lateReply: LateReply?
        fileprivate let replyStart: Int
    }

    /// The session whose commands are running.
    private(set) var session: Session?
    var origin = CommandOrigin.client
    /// Whether the commands of the `origin` may come from Redis.
    var isFromRedis = false
    var primaryMayCreatePaths = false
    /// Whether the changes of the source of a standby are running (`StandbyShard`).
    var isInBatch = false
    /// Whether the commands of a transaction or of a script are running.
    private(set) var isInTransaction = false
    private(set) var isInScript = false
    /// Whether the running transaction must pause until another thread has written a part of its reply.
    private var mustPause = false
    /// How many waiting clients of a line a ready key signals.
    var signalCount = 1
    /// See `KeyEventPublisher.removingMovedKeys`.
    var removesMovedKeys = false
    /// Whether the next command of the running transaction is about the cluster.
    var precedesClusterCommand = false
    /// The reply of the running command, if other threads write a part of it.
    private(set) var lateReply: LateReply?
    /// The offset of the running command's reply.
    private(set) var replyStart = 0
    private(set) var hasRecorded = false
    /// Since when the session has waited without running a command, in steady milliseconds.
    var waitStart: Int64?
    var dataUse = DataUse.none
    var cacheUse = CacheUse()
    /// In a cluster, the slot of the last script that has used keys. `SlotStatistics` charges the script to it.
    var scriptedSlot: Int?
    /// Set while a transaction with scripts runs.
    var limits: WriteLimits?
    /// Set while published messages must wait, because their commands may be repeated.
    var heldMessages: [(publication: Publication, isSharded: Bool)]?
    /// Set while a step commits a transaction across shards. Its messages and key events wait until that is safe.
    var commitMessages: [HeldMessage]?
    /// Whether that step recovers its commit. Any node can send such a step, so the messages are not relayed to it.
    var isRecoveringCommit = false
    /// Set while commands run on the keys of other shards.
    var overlay: (any KeyOverlay)?
    /// Set while the commands can be undone. The executor owns it.
    @safe unowned(unsafe) var tentative: TentativeRun?
    /// Whether the last request was undone, and must run again.
    var wasUndone = false
    /// Set while a call runs for the script or MULTI of another node.
    private(set) var context: CallContext?
    /// Whether another node has published the events of the running command.
    private(set) var isQuiet = false
    /// Whether a change runs that another node has recorded.
    private(set) var isInChange = false
    // These belong to tracking and to eviction. They are here because they apply to the run's locked partitions.
    var changedKeys = ChangedKeys()
    var allowance = MemoryAllowance()

    // MARK: Sessions

    /// The placement by which the present requests have found their partitions.
    var placement = Placement.spread
    /// The database for which their first keys were prepared; negative after a change of the placement.
    var preparedDatabase = 0

    mutating func beginRun(of session: Session) {
        forgetRun()
        waitStart = session.postponedSince.take()
        self.session = session
    }

    /// Continues the work of a suspended session, outside of a run.
    mutating func enterSession(_ session: Session) {
        self.session = session
        cacheUse.isOn = false
    }

    mutating func leaveSession() { session = nil }

    mutating func forgetRun() {
        hasRecorded = false
        dataUse = .none
        cacheUse = CacheUse()
        waitStart = nil
    }

    mutating func noteRecording() { hasRecorded = true }

    // MARK: Transactions and scripts

    mutating func enterTransaction() { isInTransaction = true }
    mutating func leaveTransaction() { (isInTransaction, precedesClusterCommand) = (false, false) }

    /// Makes a client's transaction pause after the running command. Scripts and replayed transactions never pause.
    mutating func requestPause() { if isInTransaction, !isInScript, origin.isClient { mustPause = true } }
    mutating func takePauseRequest() -> Bool { exchange(&mustPause, with: false) }

    /// Begins a script, whose commands write to an empty reply buffer. Returns the argument for `leaveScript`.
    mutating func enterScript() -> Caller {
        let caller = Caller(isInTransaction: isInTransaction, lateReply: lateReply.take(), replyStart: replyStart)
        (isInTransaction, isInScript, replyStart) = (true, true, 0)
        return caller
    }

    mutating func leaveScript(to caller: Caller) {
        isInScript = false
        (isInTransaction, lateReply, replyStart) = (caller.isInTransaction, caller.lateReply, caller.replyStart)
    }

    mutating func setContext(_ context: CallContext?) {
        self.context = context
        isInScript = context?.isInScript == true
    }

    /// Lets the next command run as one of a file, because another node has recorded it.
    mutating func beginChange(isQuiet: Bool) {
        origin = .file
        isInChange = true
        self.isQuiet = isQuiet
    }
    mutating func endChange() {
        origin = .client
        isInChange = false
        isQuiet = false
    }

    // MARK: Replies

    mutating func beginReply(at mark: Int) { replyStart = mark }

    /// Leaves a gap at the offset `mark` of the reply buffer, for a part that another thread writes.
    mutating func leaveGap(at mark: Int) -> Ticket {
        guard let session else { preconditionFailure("there is no session for the reply") }
        let late = lateReply ?? LateReply(of: session)
        lateReply = late
        return late.addGap(at: mark - replyStart)
    }

    mutating func takeLateReply() -> LateReply? { lateReply.take() }
}
