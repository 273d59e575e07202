// A worker: a thread with an event loop and its own clients.
//
// A worker reads and answers the commands of its clients, and runs most of them itself. Other threads reach these
// clients by sending messages to the worker.

internal import CSystem
internal import Commands
internal import Configuration
internal import Engine
internal import Glibc
internal import Protocol
internal import Synchronization

/// Memory: owns its read buffer. Thread: its mutable state belongs to its own thread, from `run` on.
@safe
final class Worker: @unchecked Sendable {
    let index: Int
    @safe unowned(unsafe) let node: Node
    let core: Core
    let executor: Executor
    private let inbox: Mailbox<Message>
    let poller: Poller
    /// The worker's own copy of the current configuration.
    var configuration: Configuration

    var clients: [Int64: Client] = [:]
    /// Read it only after `updateCensus`.
    var census = ClientCensus()
    /// Clients that are served in the next turn without a new event.
    var ready: [Client] = []
    /// The ready clients that the present turn has not served yet. The next one is the last.
    private var turn: [Client] = []
    /// Whether replies may have to wait for the disk (`appendfsync always`) or for replicas (`replica-write-quorum`).
    var mayHoldReplies = false
    /// Whether the append-only file cannot be written. New writes are refused then, so no reply waits for the disk.
    var isDiskFailing = false
    /// Clients whose replies wait for the disk or for replicas.
    var heldClients: [Client] = []
    /// The connection to the primary, if this worker has it.
    var primary: Client?
    /// The slot imports that the primary has announced. Some of them may have ended.
    var importsOfPrimary: [SlotMigration] = []
    /// Whether the primary has asked for this node's offset.
    var mustConfirmOffset = false
    /// When the log last reported a failed change, in steady seconds.
    var failedChangeSecond: Int64 = 0
    /// The number of failed changes in that second.
    var failedChangeCount = 0
    /// Clients of this worker that are replicas.
    var replicas: [Client] = []
    /// Clients of this worker that get a notice when slots move.
    var topologySubscribers: Set<Int64> = []
    /// Clients that get messages with the next batch.
    var pushedClients: [Client] = []
    /// When the next batch may be sent, in monotonic nanoseconds; 0: at once.
    var nextPushTime: Int64 = 0
    let joinedPushes = ReplyBuffer(capacity: 1024)
    /// Closed clients. They are kept until the turn ends, because its events may still refer to them.
    var closed: [Client] = []
    /// Whether accepting has failed, usually for lack of descriptors, so that the next tick must try again.
    var isAcceptingLate = false
    /// Listening sockets that have reached their limit for this turn. They continue in the next one.
    var busyListeners: Set<Poller.Token> = []

    var counters = ConnectionCounters()
    var rates = Rates()
    let pulse = Pulse()
    var housekeeping: Housekeeping
    /// The size class of the largest client that may be closed for its memory. It may be outdated. Other workers read
    /// it.
    let largestClientClass = Atomic<Int>(0)
    /// The size of the read buffer.
    static let readByteCount = 64 * 1024
    var readBuffer = UnsafeMutableRawPointer.allocate(byteCount: Worker.readByteCount, alignment: 64)
    /// The version of the conditions when waiting clients were last tried again.
    private var resumedVersion = 0
    /// The messages that were taken from the inbox and not handled yet. The oldest is the last.
    private var mail: [Message] = []
    /// The indices of the poller's events that were not handled yet.
    private var events = 0..<0

    /// Smaller tokens are those of listening sockets. No client has them, because no object is in the first page of
    /// memory.
    static let firstClientToken: Poller.Token = 4096

    init(index: Int, node: Node, core: Core, poller: Poller, configuration: Configuration) {
        self.index = index
        self.node = node
        self.core = core
        inbox = core.inboxes[index]
        self.poller = poller
        self.configuration = configuration
        executor = Executor(core: core, index: index, settings: ExecutionSettings(configuration, core.ticks))
        housekeeping = Housekeeping(worker: index, of: core)
        executor.connect(to: self)
    }

    deinit { unsafe readBuffer.deallocate() }

    /// The event loop.
    func run() -> Never {
        node.stallReporter.watchThisThread(pulse)
        updateClock()
        while true {
            handleMessages()
            continueWithClients()
            executor.removeEndedRegistrations()
            if executor.now >= housekeeping.nextTime { doPeriodicWork() }
            if executor.now >= executor.firstDeadline { executor.handleDueWaits() }
            waitForEvents(milliseconds: timeToSleep())
            handleEvents()
            closed.removeAll(keepingCapacity: true)
        }
    }

    /// Serves the clients that need no new event.
    @inline(__always)
    func continueWithClients() {
        if !pushedClients.isEmpty { sendPushes() }
        if canReleaseReplies { releaseReplies() }
        if !replicas.isEmpty { feedReplicas() }
        continueReady()
    }

    @inline(__always)
    func waitForEvents(milliseconds: Int32) {
        counters.turnCount &+= 1
        counters.busyTicks &+= Int64(truncatingIfNeeded: apus_ticks().since(housekeeping.turnStartTicks))
        events = 0..<poller.wait(milliseconds: milliseconds)
        inbox.didWake()
        updateClock()
    }

    @inline(__always)
    func handleEvents() {
        while let index = events.popFirst() {
            guard let (token, readiness) = poller.event(at: index) else { continue }
            if token < Self.firstClientToken { acceptClients(from: token) } else { handle(Client.of(token), readiness) }
        }
    }

    var hasMoreEvents: Bool { !events.isEmpty }

    private func updateClock() {
        housekeeping.turnStartTicks = apus_ticks()
        housekeeping.turnStart = Clock.steadyMicroseconds()
        executor.now = housekeeping.turnStart / 1000
        executor.clockSkew = Clock.unixMilliseconds() - executor.now
    }

    private func timeToSleep() -> Int32 {
        pulse.mark(Clock.coarseMonotonicMilliseconds())
        let isCopying = executor.isInSnapshot && continueSnapshot()
        guard ready.isEmpty, mail.isEmpty, !isCopying, !doIdleWork(), inbox.prepareToSleep(), !canReleaseReplies,
            !canFeedReplicas,
            core.conditions.version == resumedVersion  // A change wakes only workers that already sleep.
        else { return 0 }
        // No message reports the end of another worker's slow command, so the worker tries again after a millisecond.
        if executor.hasBusySessions { return 1 }
        let time = max(0, min(housekeeping.nextTime, executor.firstDeadline) - executor.now)
        guard pushedClients.isEmpty else { return Int32(clamping: min(time, (timeToNextPushes + 999_999) / 1_000_000)) }
        return Int32(clamping: time)
    }

    func handleMessages() {
        guard !executor.isStalled else { return handleMessagesWhileStalled() }
        if mail.isEmpty {
            inbox.takeAll(swapping: &mail)
            if mail.count > 1 { mail.reverse() }
        }
        while let message = mail.popLast() {
            handle(message)
            if mail.isEmpty { Mailbox.trim(&mail) }
        }
        if core.conditions.version != resumedVersion { conditionsDidChange() }
    }

    /// Handles the messages that need no partition, and keeps the others for later.
    private func handleMessagesWhileStalled() {
        var arrived: [Message] = []
        inbox.takeAll(swapping: &arrived)
        mail.insert(contentsOf: arrived.reversed(), at: 0)
        let suitable = mail.filter(\.suitsStalledWorker)
        mail.removeAll(where: \.suitsStalledWorker)
        for message in suitable.reversed() { handle(message) }
    }

    private func handle(_ message: Message) {
        if case .deliver(let bytes, let id) = message { deliver(bytes, to: id) } else { executor.handle(message) }
    }

    /// Retries the commands that waited for changed conditions, and redirects clients that wait for keys that have
    /// moved.
    private func conditionsDidChange() {
        resumedVersion = core.conditions.version
        executor.learnConditions()  // An idle worker would otherwise join a snapshot only at its next tick.
        if core.isClusterEnabled {
            executor.endLostSubscriptions()
            updateCensus()
            if census.counts.blocked > 0 {
                for client in clients.values where client.waitsForKeys { executor.redirectWait(of: client) }
            }
        }
        executor.resumeAfterChangedConditions()
    }

    func updateCensus() {
        // The running client is noted only at the end of its run.
        let running = executor.session.flatMap { clients[$0.id] }
        if let running { census.noteActivity(of: running) }
        census.update()
    }

    private func continueReady() {
        if executor.hasBusySessions { executor.resumeBusySessions() }
        if turn.isEmpty, !ready.isEmpty {
            swap(&turn, &ready)
            turn.reverse()
        }
        while let client = turn.popLast() {
            client.isReady = false
            if !client.isClosed { continueServing(client) }
        }
    }
}

extension Worker: ExecutorHost {
    var unixMicroseconds: Int64 { Clock.unixMicroseconds() }
    var steadyMilliseconds: Int64 { Clock.steadyMilliseconds() }
    var bootMilliseconds: Int64 { Clock.bootMilliseconds() }
    var monotonicNanoseconds: Int64 { Clock.monotonicNanoseconds() }

    func resume(_ session: Session, with reply: ReplyBuffer?) {
        let client = unsafe unsafeDowncast(session, to: Client.self)
        guard !client.isClosed else { return }
        census.noteActivity(of: client)
        guard let reply else { return makeReady(client) }
        guard !client.obstacles.contains(.killed) else { return close(client) }
        // A write that began before the disk failed must not be confirmed with `appendfsync always`.
        let isUnsaved = isDiskFailing && node.storage.appendOnlyFile.holdsReplies
        if isUnsaved, let command = client.lastCommand, command.flags.contains(.write) || command.runsTransaction {
            return close(client)
        }
        let followsOthers = client.hasOutput
        client.keep(allOf: reply)
        pushDeferred(to: client)
        let usesData = client.lastCommand?.usesData ?? true
        // WAIT must cover the changes that the command has made on another thread.
        if usesData { client.changeOffset = node.storage.changeLog.lastChangeOffset }
        if mustHoldReplies(usesData: usesData) { hold(client, usesData: usesData, followsOthers: followsOthers) }
        makeReady(client)
    }

    func startThread(_ body: @escaping @Sendable () -> Void) {
        let isStarted = Thread.tryStart("long-command") {
            Thread.yieldToWorkers()
            body()
        }
        if !isStarted { body() }
    }

    func willFlushAll() { node.storage.saver.discardRunningSave() }
    func didFlushAll() { node.storage.saver.saveAfterFlush(configuration, executor) }

    func logForScript(_ text: String, level: Int) { node.log.write(Log.Level(rawValue: level) ?? .warning) { text } }

    func log(_ text: String, isWarning: Bool) {
        if isWarning { node.log.warning(text) } else { node.log.verbose(text) }
    }
}

/// Counters of one worker's connections.
struct ConnectionCounters: Sendable {
    var accepted: Int64 = 0
    var refused: Int64 = 0
    var receivedBytes: Int64 = 0
    var sentBytes: Int64 = 0
    var outputLimitDisconnections: Int64 = 0
    var queryLimitDisconnections: Int64 = 0
    var evicted: Int64 = 0
    /// The system calls that have received or sent bytes.
    var readCount: Int64 = 0
    var writeCount: Int64 = 0
    /// The turns of the event loop, and their time without sleep.
    var turnCount: Int64 = 0
    var busyTicks: Int64 = 0
}
