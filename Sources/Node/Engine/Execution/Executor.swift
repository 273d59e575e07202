// Runs the requests of one client at a time: parse a batch, prefetch its keys, run it, write the replies.
//
// A command takes those of these steps that apply to it:
//
//     admit      may this session run it? authentication, arity, transactions, a pause (`Admission`)
//     take       lock the partitions of its keys (`Executor+Taking`)
//     confirm    does this node serve these keys? is there memory?
//     preserve   copy the keys that a running snapshot still needs (`Executor+Snapshots`)
//     run        the command's body: arguments in, reply out
//     log        record the changes (`Executor+Recording`)
//     serve      run blocked commands that wait for the changed keys (`Executor+Waiting`)
//     release    unlock, at the end of the run or before other partitions are locked

public import ApusCluster
public import ApusCommands
internal import ApusKeyspace
public import ApusPersistence
public import ApusProtocol

/// Why a run of commands ended before its input did.
public enum Interruption {
    /// The replies so far must be sent before more commands run.
    case mustSendReplies
    /// The next command cannot begin yet. The caller suspends the session, or tries again at once.
    case postponed(Postponement)
    /// The last command has begun, and its reply comes later.
    case suspended
    /// The session's router takes the next request to another node.
    case elsewhere
    /// The connection must be closed.
    case closes
}

/// The functions that an executor needs from its worker.
public protocol ExecutorHost: AnyObject {
    /// Unix time in microseconds.
    var unixMicroseconds: Int64 { get }
    /// A clock that begins with the Unix time of the start, and never jumps.
    var steadyMilliseconds: Int64 { get }
    /// The time since the machine was started, in milliseconds, suspensions included.
    var bootMilliseconds: Int64 { get }
    var monotonicNanoseconds: Int64 { get }
    /// Continues with the commands of a session that was suspended.
    ///
    /// - Parameter reply: the reply to send first; nil if the command was postponed. The host may take its bytes.
    func resume(_ session: Session, with reply: ReplyBuffer?)
    /// Sends bytes to a client besides its replies.
    func push(_ frame: PushedFrame, to session: Session)
    /// Returns the session of this worker with this number.
    func session(_ id: Int64) -> Session?
    /// Sends a message to the other nodes of the cluster, for their subscribers.
    func publishOnBus(_ publication: Publication, sharded: Bool)
    /// Whether some publishers must wait, because the cluster bus has not sent their earlier messages.
    var isBusCongested: Bool { get }
    /// The same for the publishers of one channel.
    func isBusCongested(for channel: [UInt8]) -> Bool
    /// Answers the ticket when all members send the messages of channels with these beginnings.
    func askForMessages(prefixes: [[UInt8]], then ticket: Ticket)
    /// Whether replies leave although `appendfsync always` has not saved all changes, because the disk has failed.
    var hasUnsavedChanges: Bool { get }
    /// The end of the recorded changes, if they still wait for `appendfsync always` or the write quorum.
    var openCommitPoint: CommitPoint? { get }
    /// The point may be that of another worker.
    func safety(of point: CommitPoint) -> CommitSafety
    /// Whether the node has ended, so that a running script must be aborted.
    var hasEnded: Bool { get }
    /// Runs `body` on a new thread.
    func startThread(_ body: @escaping @Sendable () -> Void)
    /// FLUSHDB is about to remove keys, while slots move.
    func willFlush(_ database: Int)
    /// FLUSHALL is about to remove all keys.
    func willFlushAll()
    /// FLUSHALL has removed all keys. All partitions are still locked.
    func didFlushAll()
    /// Another side leads. Ends the waits and subscriptions that this side cannot serve.
    func sendClientsToLeader()
    /// Memory is short. Ends a slot import that uses some, and updates `MemoryBudget.mayHaveImports`. Returns whether
    /// eviction must wait for the end of an import. No partition is locked.
    func giveUpImports() -> Bool
    /// Writes a line to the log.
    func log(_ text: String, isWarning: Bool)
    /// A client on a spare place is closed for its command.
    func noteRefusedConnection()
    /// - Parameter level: from 0 for debug to 3 for warning.
    func logForScript(_ text: String, level: Int)
    /// Does a limited turn of the event loop (`Executor+Stalls`).
    ///
    /// - Parameter sleeps: whether to sleep for a moment if there is nothing to do.
    func serveWhileStalled(includingClients: Bool, sleeps: Bool)
    /// Sends the parts of a reply to a client that has no other output, if that is allowed now and needs no waiting.
    /// Returns the number of bytes that were sent.
    ///
    /// - Parameter beforeChange: whether the reply also confirms a change that the command has yet to make.
    func sendAtOnce(_ parts: [Bytes], to session: Session, beforeChange: Bool) -> Int
}

extension ExecutorHost {
    public func sendClientsToLeader() {}
    public var steadyMilliseconds: Int64 { unixMicroseconds / 1000 }
    public var isBusCongested: Bool { false }
    public func isBusCongested(for channel: [UInt8]) -> Bool { isBusCongested }
    public func askForMessages(prefixes: [[UInt8]], then ticket: Ticket) {
        preconditionFailure("a host that narrows the interest must widen it, too")
    }
    public var hasUnsavedChanges: Bool { false }
    public var openCommitPoint: CommitPoint? { nil }
    public func safety(of point: CommitPoint) -> CommitSafety { .safe }
    public var hasEnded: Bool { false }
    public func giveUpImports() -> Bool { false }
    public func sendAtOnce(_ parts: [Bytes], to session: Session, beforeChange: Bool) -> Int { 0 }
}

/// Runs commands on one worker.
///
/// Thread: the worker's.
public final class Executor {
    public let core: Core
    /// The worker's number.
    public let index: Int
    @safe public private(set) unowned(unsafe) var host: any ExecutorHost
    public let reply = ReplyBuffer()
    public let call: Call

    private(set) var settingsChangeCount = 0
    public var settings: ExecutionSettings {
        didSet {
            settingsChangeCount += 1
            meter.adopt(settings)
            reply.limit = settings.outputByteLimit
            reply.writesAllDigits = settings.followsRedis70
            setBatchLarge(workerObstacles.isBatchLarge)
        }
    }
    /// The rules for the payloads of clients.
    public var readingRules: RDBReadingRules

    // The parts of a run are structs with private fields. Their methods must not call the executor, because
    // that could overlap with their own access.
    var clock = WorkerClock()
    var frame = RunFrame()
    var adopted = ConditionView()
    var workerObstacles = WorkerObstacles()
    var gate: PartitionGate
    var notices = PendingNotices()
    var meter: CommandMeter
    var waitingRoom = WaitingRoom()
    var scriptSlot = ScriptSlot()

    // These owners have both the state and the rules of a feature.
    public private(set) lazy var tracker = KeyTracker(self)
    public private(set) lazy var broker = Broker(self)
    public private(set) lazy var evictor = Evictor(self)
    public private(set) lazy var databaseLimiter = DatabaseLimiter(self)
    public private(set) lazy var cooler = Cooler(self)
    public private(set) lazy var maintainer = Maintainer(self)
    public private(set) lazy var writableReplica = WritableReplica(self)
    public private(set) lazy var logger = CommandLogger(self)
    private(set) lazy var tentativeRun = TentativeRun(self)

    private let requests = RequestBatch()
    /// A prepared request for each of `requests`.
    let prepared = PreparedRequests()
    /// After this many bytes of replies, a run stops before its next command, so that they are sent. Otherwise one
    /// pipeline of large values could fill the memory.
    private static let replyLimitOfRun = 1 << 20

    public init(core: Core, index: Int, settings: ExecutionSettings) {
        self.core = core
        self.index = index
        host = NoHost.only
        self.settings = settings
        readingRules = RDBReadingRules(valueTypes: core.table.valueTypes)
        gate = PartitionGate(mustTake: core.partitions.isShared || core.isClusterEnabled)
        meter = CommandMeter(
            commandCount: core.table.indexCount,
            counter: core.ticks,
            settings: settings,
            seed: UInt64(index),
            separatesSources: core.isClusterEnabled
        )
        call = Call(partitions: core.partitions, reply: reply, idle: core.table.all[0])
        call.connect(to: self)
    }

    /// Must be called before anything runs.
    public func connect(to host: any ExecutorHost) { self.host = host }

    /// Resets the counters of INFO.
    public func resetStatistics() {
        meter.reset()
        maintainer.resetStatistics()
        call.resetStatistics()
        core.scripts.resetStatistics()
    }

    // MARK: A run

    /// Runs the requests in `input` in order; their replies are written to `reply`.
    ///
    /// - Returns: the number of consumed bytes, and why the run ended early. The reason is nil if all complete requests
    ///   have run.
    public func run(_ session: Session, _ input: Bytes) -> (consumed: Int, interruption: Interruption?) {
        begin(session)
        defer { end() }

        var offset = 0
        while offset < input.count {
            let limits = requestLimits(of: session)
            let (end, stop) = requests.fill(
                from: input,
                at: offset,
                limits: limits,
                partial: &session.partial,
                atMost: RequestBatch.capacity
            )
            let isLarge = end &- offset > settings.largeRequestByteCount
            if isLarge != workerObstacles.isBatchLarge { setBatchLarge(isLarge) }
            defer { call.locatedKeys.removeAll() }
            if !session.isRouted {
                prepared.prepare(requests, by: core.table, call.preparedKeys)
            } else {
                prepareRequests(ofRouted: session)
            }
            frame.preparedDatabase = call.database
            core.partitions.prepare(call.preparedKeys, in: call.database, areHeld: false)
            if settings.notesUseOfData { noteBatch() }
            readCounter()
            if let (index, interruption) = executeBatch(session) {
                session.partial = PartialRequest()
                if case .postponed(.disk) = interruption {
                    cooler.readAhead(input[requests.endOffset(of: index)..<input.count], for: session)
                }
                switch interruption {
                case .closes: return (input.count, interruption)
                case .suspended: return (requests.endOffset(of: index), interruption)
                case .postponed, .mustSendReplies, .elsewhere:
                    return (index > 0 ? requests.endOffset(of: index - 1) : offset, interruption)
                }
            }
            settle()
            offset = end
            if reply.hasOverflowed || reply.unsent.count > settings.outputByteLimit && !isReplaying {
                return (input.count, .closes)
            }
            switch stop {
            case .more:
                if reply.count > Self.replyLimitOfRun, offset < input.count { return (offset, .mustSendReplies) }
            case .incomplete: return (offset, nil)
            case .failed(let error): return (input.count, refuse(error, session))
            }
        }
        return (offset, nil)
    }

    @inline(never)
    private func relocate(_ key: KeyBatch.Index) {
        core.partitions.relocate(key, of: call.preparedKeys, in: call.database)
    }

    /// A choice between two tables in `run` would cost each batch a retain and a release.
    @inline(never)
    private func prepareRequests(ofRouted session: Session) {
        prepared.prepare(requests, by: table(of: session), call.preparedKeys)
    }

    @inline(never)
    private func setBatchLarge(_ isLarge: Bool) {
        workerObstacles.noteBatch(isLarge: isLarge)
        updateMeasuring()
    }

    /// Sends commands on the slow path while their requests, keys or costs must be examined.
    func updateMeasuring() {
        workerObstacles.setMeasured(
            workerObstacles.isBatchLarge || settings.hotKeyPercent > 0 || adopted.isProfilingKeys
                || adopted.isSamplingKeys
        )
    }

    @inline(__always)
    public func requestLimits(of session: Session) -> RequestLimits {
        RequestLimits(
            // A primary may have a higher limit. Files and moving slots have a whole boxed value in one argument.
            bulkByteCount: !origin.isClient || session.isApplier ? .max : settings.bulkByteCount,
            isAuthenticated: !session.obstacles.contains(.unauthenticated),
            checksLineEnds: settings.checksLineEnds
        )
    }

    func begin(_ session: Session) {
        frame.beginRun(of: session)
        reply.version = session.version
        // Replies to replayed commands are discarded, and a limit must not keep their changes from being applied.
        reply.limit = !origin.isClient || session.isApplier ? .max : settings.replyByteLimit(of: session)
        call.database = session.database
        call.notesAccess = !session.isNoTouch
        prepareToRun()
    }

    /// Sets the call's time, and adopts changed conditions. A single worker also takes its partition, which needs no
    /// lock, unless the worker is stalled.
    func prepareToRun() {
        call.now = unixNow
        frame.placement = core.partitions.placement
        confirmConditions()
        if core.isClusterEnabled { confirmLease() }
        if !core.partitions.isShared, !isStalled { takeEverything() }
    }

    func end() {
        settle()
        release()
        if notices.hasChanges(total: call.changeCount) { publishChanges() }
        if settings.hasColdValues { cooler.runDidEnd(of: session) }
        frame.leaveSession()
    }

    /// Adds the changes of this worker to those of the node.
    func publishChanges() {
        core.addChanges(notices.takeChanges(total: call.changeCount))
    }

    // MARK: One command

    /// Runs the prepared requests in order.
    ///
    /// - Returns: the request that has ended the run, and the reason; nil if all have run.
    @inline(never)
    private func executeBatch(_ session: Session) -> (index: Int, interruption: Interruption)? {
        for index in 0..<prepared.count {
            if reply.mark > Self.replyLimitOfRun, index > 0, !isReplaying { return (index, .mustSendReplies) }
            if frame.cacheUse.isOn { noteRequest(at: index) }
            let request = prepared[index]
            if call.database != frame.preparedDatabase { relocate(request.firstKey) }
            func run(_ command: Command) -> Interruption? {
                execute(command, request.arguments, request.firstKey, session)
            }
            let interruption =
                if let command = unsafe request.command {
                    unsafe command._withUnsafeGuaranteedRef(run)
                } else {
                    refuseUnknown(request.arguments, session)
                }
            if let interruption { return (index, interruption) }
        }
        return nil
    }

    /// Keeps the retain of the command out of the loop over the requests.
    @inline(never)
    private func noteRequest(at index: Int) { noteRequest(unsafe prepared[index].command?.takeUnretainedValue()) }

    @inline(__always)
    private func execute(
        _ command: Command,
        _ arguments: Arguments,
        _ firstKey: KeyBatch.Index,
        _ session: Session
    ) -> Interruption? {
        guard command.arity.allows(arguments.count) else { return refuseCount(of: command, session) }
        let obstacles = session.obstacles.union(self.obstacles)
        if !obstacles.isEmpty || !command.flags.isDisjoint(with: .protected.union(.runsScript)) {
            return executeWithObstacles(command, arguments, firstKey, session)
        }
        if gate.mustTake {
            switch take(command, arguments, firstKey, session) {
            case .here:
                // The conditions may have changed before the partitions were locked.
                if !self.obstacles.isEmpty {
                    return executeWithObstacles(command, arguments, firstKey, session)
                }
            case .answered: return nil
            case .busy: return .postponed(.busy)
            case .elsewhere: return .elsewhere
            }
        }
        if needsVerdictOnMemory(command, firstKey) {
            return executeWithObstacles(command, arguments, firstKey, session)
        }
        if command.isQuick, settings.timesTogether {
            return performQuickly(command, arguments, firstKey, session)
        }
        settle()
        return perform(command, arguments, firstKey, session)
    }

    @inline(__always)
    func needsVerdictOnMemory(_ command: Command, _ firstKey: KeyBatch.Index) -> Bool {
        settings.isMemoryLimited
            && (isShortOfMemory || settings.hasColdValues && cooler.concerns(command, firstKey, call)
                || settings.limitsDatabases && databaseLimiter.concerns(command))
    }

    /// The end of `execute`, for a command that needs no verdict after all. Calling it there costs 28 instructions.
    @inline(never)
    func performFreely(_ command: Command, _ arguments: Arguments, _ firstKey: KeyBatch.Index, _ session: Session)
        -> Interruption?
    {
        if command.isQuick, settings.timesTogether {
            return performQuickly(command, arguments, firstKey, session)
        }
        settle()
        return perform(command, arguments, firstKey, session)
    }

    /// Takes the steps *preserve*, *run* and *log*. The partitions of the command's keys must be locked.
    ///
    /// Every command runs here: those of clients, transactions, scripts, files and the primary, and blocked commands
    /// that are tried again.
    @inline(__always)
    func apply(_ command: Command, _ arguments: Arguments, _ firstKey: KeyBatch.Index) {
        if isInSnapshot { preserveKeys(of: command, arguments) }
        call.run(command, arguments, preparedKey: firstKey)
        if call.mustHandleWaits { log() }
    }

    /// Runs a command that takes hardly longer than reading the processor's counter. Consecutive calls of the same
    /// command are timed together.
    @inline(__always)
    private func performQuickly(
        _ command: Command,
        _ arguments: Arguments,
        _ firstKey: KeyBatch.Index,
        _ session: Session
    ) -> Interruption? {
        if !meter.hasUntimedCalls(of: command.index) { settle() }
        let mark = reply.mark
        session.lastCommand = command
        apply(command, arguments, firstKey)
        meter.addUntimedCall(of: command.index)
        session.commandCount &+= 1
        let isUsual = !call.mustHandleWaits && !reply.hasNewError && reply.mark &- mark <= Self.quickReplyByteCount
        return isUsual ? nil : conclude(session, since: mark)
    }

    /// Completes a quick command with an unusual outcome.
    @inline(never)
    private func conclude(_ session: Session, since mark: Int) -> Interruption? {
        settle()
        logger.noteReply(call.command, call.arguments, session, byteCount: reply.mark - mark)
        if call.mustHandleWaits, attend(session, since: mark, ticks: 0) { return .suspended }
        if reply.hasNewError { noteOutcome(session, ticks: 0, since: mark) }
        return nil
    }

    /// If there are untimed calls, reads the counter and counts them.
    @inline(__always)
    func settle() { if meter.hasUntimedCalls { settleUntimed() } }

    @inline(never)
    private func settleUntimed() {
        let ticks = meter.countUntimedCalls(from: source(of: session))
        if ticks >= settings.slowTicks, let session {
            logger.noteSlow(call.command, call.arguments, ticks, session)
            readCounter()
        }
    }

    /// A larger reply ends a series of quick commands that are timed together.
    static let quickReplyByteCount = 4096

    /// Runs and counts `command`, which is admitted and whose partitions are locked.
    ///
    /// Its time begins at the last reading of the counter. There must be no untimed calls.
    @inline(__always)
    func perform(
        _ command: Command,
        _ arguments: Arguments,
        _ firstKey: KeyBatch.Index,
        _ session: Session
    ) -> Interruption? {
        let (mark, start) = (reply.mark, meter.lastReading)
        if !isInTransaction { frame.beginReply(at: mark) }
        session.lastCommand = command
        apply(command, arguments, firstKey)
        readCounter()
        let elapsed = meter.lastReading.since(start)
        if call.mustHandleWaits {
            if call.takesLong { return leaveWorker(session, since: mark) }
            if attend(session, since: mark, ticks: elapsed), session.waitsForKeys { return .suspended }
        }
        session.commandCount &+= 1
        meter.countCall(of: command.index, from: source(of: session), ticks: elapsed)
        if reply.hasNewError || elapsed >= settings.slowTicks { noteOutcome(session, ticks: elapsed, since: mark) }
        if session.suspension != nil { return .suspended }
        if reply.mark &- mark > settings.largeReplyByteCount {
            logger.noteReply(call.command, call.arguments, session, byteCount: reply.mark &- mark)
        }
        return session.obstacles.isDisjoint(with: [.closing, .killed]) ? nil : .closes
    }

    /// Reads the counter, so that the next command's duration does not include the work before this call.
    @inline(__always)
    func readCounter() { meter.readCounter() }

    /// Counts and logs a call that has failed or was slow.
    @inline(never)
    private func noteOutcome(_ session: Session, ticks: UInt64, since mark: Int) {
        if reply.hasNewError { countFailure(of: call.command, since: mark) }
        if ticks >= settings.slowTicks { logger.noteSlow(call.command, call.arguments, ticks, session) }
        readCounter()
    }

    /// Counts an error reply of `command` written since `mark`. The call itself was counted already.
    ///
    /// - Parameter waiter: the session of a command that ends outside of its run.
    func countFailure(of command: Command, since mark: Int, for waiter: Session? = nil) {
        reply.hasNewError = false
        guard reply.firstByte(since: mark) == UInt8(ascii: "-") else { return }
        if isReplaying { logger.noteFailedChange((name: command.name, reply: reply.bytes(since: mark).text)) }
        meter.countFailure(of: command.index, from: source(of: waiter ?? session))
        countError(since: mark, for: waiter)
    }

    func countError(since mark: Int, for waiter: Session? = nil) {
        let session = waiter ?? session
        // The error of a script's call usually becomes the reply, which the entry node counts.
        count(error: reply.bytes(since: mark), from: session?.isRemote == true ? .gateway : source(of: session))
    }

    func count(error line: Bytes, from source: CallSource) {
        // A buffer that has overflowed has lost the text.
        guard !line.isEmpty else { return }
        var end = 1
        while end < line.count, line[end] != UInt8(ascii: " "), line[end] != UInt8(ascii: "\r") { end += 1 }
        meter.countError(line[1..<end].array, from: source)
    }
}

/// The host of an executor that is not connected yet.
private final class NoHost: ExecutorHost, Sendable {
    static let only = NoHost()

    var unixMicroseconds: Int64 { 0 }
    var bootMilliseconds: Int64 { 0 }
    var monotonicNanoseconds: Int64 { 0 }
    func resume(_ session: Session, with reply: ReplyBuffer?) {}
    func push(_ frame: PushedFrame, to session: Session) {}
    func session(_ id: Int64) -> Session? { nil }
    func publishOnBus(_ publication: Publication, sharded: Bool) {}
    func startThread(_ body: @escaping @Sendable () -> Void) { body() }
    func log(_ text: String, isWarning: Bool) {}
    func noteRefusedConnection() {}
    func logForScript(_ text: String, level: Int) {}
    func willFlush(_ database: Int) {}
    func willFlushAll() {}
    func didFlushAll() {}
    func serveWhileStalled(includingClients: Bool, sleeps: Bool) {}
}

extension Call {
    /// The executor that runs the call.
    public var executor: Executor { unsafe unsafeDowncast(host, to: Executor.self) }
    /// The session whose command this is.
    public var session: Session { unsafe executor.session.unsafelyUnwrapped }
}

extension Command {
    /// Whether the command is EXEC.
    public var runsTransaction: Bool { if case .transaction = scope { true } else { false } }
}
