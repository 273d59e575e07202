// A worker: a thread with an event loop and its own clients.
//
// A worker reads and answers the commands of its clients, and runs most of them itself. Other threads reach these
// clients by sending messages to the worker.

internal import ApusCommands
package import ApusConfiguration
package import ApusEngine
internal import ApusGateway
package import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import CApusSystem
internal import Glibc
internal import Synchronization

/// Memory: owns its read buffer. Thread: its mutable state belongs to its own thread, from `start` on.
@safe
package final class Worker: @unchecked Sendable {
    package let index: Int
    @safe package unowned(unsafe) let node: Node
    package let core: Core
    package let executor: Executor
    private let inbox: Mailbox<Message>
    let poller: Poller
    /// The worker's own copy of the current configuration.
    package var configuration: Configuration

    var agenda = Agenda()
    package var clients = ClientTable()
    var acceptor = Acceptor()
    var sparePlaces = SparePlaces()
    var isDrainingGateway = false
    /// The connections of the gateway that the drain has ended.
    var lingering = LingeringSockets()
    var replyGate = ReplyGate()
    var pushBatch = PushBatch()
    package var primaryFeed = PrimaryFeed()
    var replicaFeeds = ReplicaFeeds()
    /// Nil until a client of the gateway or a link of it arrives.
    var gateway: Gateway?
    /// About its `queuedByteCount`. Other workers read it.
    let gatewayByteCount = Atomic<Int>(0)
    let budgetedByteCount = Atomic<Int>(0)
    var failedChangeLog = LogThrottle(linesPerSecond: 10)

    package var traffic = TrafficMeter()
    package var requests: RequestMeter
    let pulse = Pulse()
    package var housekeeping: Housekeeping
    /// The size class of the largest client that may be closed for its memory. It may be outdated. Other workers read
    /// it.
    let largestClientClass = Atomic<Int>(0)
    /// The size of the read buffer.
    static let readByteCount = 64 * 1024
    var readBuffer = UnsafeMutableRawPointer.allocate(byteCount: Worker.readByteCount, alignment: 64)

    /// Smaller tokens are those of listening sockets. No client has them, because no object is in the first page of
    /// memory. Those of the gateway's links are smaller, too, as signed numbers.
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
        requests = RequestMeter(core.ticks)
        requests.adopt(configuration)
        executor.connect(to: self)
    }

    deinit { unsafe readBuffer.deallocate() }

    /// Returns false if the system refuses.
    func start() -> Bool {
        node.lifecycle.start("worker-\(index)", interrupt: { [poller] in poller.wake() }) { [self] in
            node.host.workerDidStart(pulse)
            run(during: node.lifecycle)
            node.lifecycle.linger(handleMessages)
        }
    }

    /// The event loop.
    private func run(during lifecycle: Lifecycle) {
        updateClock()
        while !lifecycle.hasEnded {
            handleMessages()
            continueWithClients()
            executor.removeEndedRegistrations()
            if executor.now >= housekeeping.nextTime { doPeriodicWork() }
            if executor.now >= executor.firstDeadline { executor.handleDueWaits() }
            waitForEvents(milliseconds: timeToSleep())
            handleEvents()
            clients.releaseClosed()
        }
    }

    /// Serves the clients that need no new event.
    @inline(__always)
    func continueWithClients() {
        // The messages of a commit leave before its reply, so that a crash between them gives the client an error.
        if core.messageGate.isClosed { executor.broker.releaseSafeMessages() }
        if !pushBatch.isEmpty { sendPushes() }
        if canReleaseReplies { releaseReplies() }
        if !replicaFeeds.isEmpty { feedReplicas() }
        continueReady()
        if let gateway { continueGateway(gateway) }
    }

    @inline(__always)
    func waitForEvents(milliseconds: Int32) {
        let busyTicks = apus_ticks().since(housekeeping.turnStartTicks)
        traffic.noteTurn(busyTicks: busyTicks)
        requests.noteTurn(busyTicks: busyTicks)
        agenda.beginEvents(count: poller.wait(milliseconds: milliseconds))
        inbox.didWake()
        updateClock()
    }

    @inline(__always)
    func handleEvents() {
        while let index = agenda.nextEvent() {
            guard let (token, readiness) = poller.event(at: index) else { continue }
            if Int64(bitPattern: token) >= Self.firstClientToken {
                handle(Client.of(token), readiness)
            } else if token & Gateway.tokenBit == 0 {
                acceptClients(from: token)
            } else {
                gateway?.handle(token, readiness)
            }
        }
    }

    private func updateClock() {
        housekeeping.turnStartTicks = apus_ticks()
        housekeeping.turnStart = Clock.steadyMicroseconds()
        executor.setTime(steady: housekeeping.turnStart / 1000, unix: Clock.unixMilliseconds())
    }

    private func timeToSleep() -> Int32 {
        pulse.mark(Clock.coarseMonotonicMilliseconds())
        let isCopying = executor.isInSnapshot && continueSnapshot()
        guard !agenda.hasReadyClients, !agenda.hasMessages, !isCopying, !doIdleWork(), inbox.prepareToSleep(),
            !canReleaseReplies, !canReleaseMessages, gateway?.hasWork != true,
            !haveConditionsChanged  // A change wakes only workers that already sleep.
        else { return 0 }
        var time = max(0, min(housekeeping.nextTime, executor.firstDeadline, gateway?.nextTime ?? .max) - executor.now)
        // No message reports the end of another worker's slow command, so the worker tries again after a millisecond.
        if executor.hasBusySessions { time = 1 }
        if !replicaFeeds.isEmpty, let feed = timeToNextFeed { time = min(time, feed) }
        guard pushBatch.isEmpty else { return Int32(clamping: min(time, (timeToNextPushes + 999_999) / 1_000_000)) }
        return Int32(clamping: time)
    }

    func handleMessages() {
        guard !executor.isStalled else { return handleMessagesWhileStalled() }
        agenda.collectMessages(from: inbox)
        while let message = agenda.nextMessage() { handle(message) }
        if haveConditionsChanged { conditionsDidChange() }
    }

    /// Handles the messages that need no partition, and keeps the others for later.
    private func handleMessagesWhileStalled() {
        for message in agenda.takeMessagesForStall(from: inbox) { handle(message) }
    }

    private func handle(_ message: Message) {
        guard case .deliver(let bytes, let id) = message else { return executor.handle(message) }
        // The client may have sent RESET meanwhile.
        if clients[id]?.isMonitor == true { deliver(bytes, to: id) }
    }

    private var haveConditionsChanged: Bool {
        @inline(__always) get {
            let version = core.conditions.version
            return !agenda.hasHandledConditions(version: version)
        }
    }

    /// Retries the commands that waited for changed conditions, and redirects clients that wait for keys that have
    /// moved.
    private func conditionsDidChange() {
        agenda.noteHandledConditions(version: core.conditions.version)
        executor.learnConditions()  // An idle worker would otherwise join a snapshot only at its next tick.
        requests.adopt(ShardAccess(executor))
        if core.isClusterEnabled {
            if index == 0 { node.placement.tend(node, executor) }
            executor.broker.endLostSubscriptions()
            updateCensus()
            gateway?.conditionsDidChange()
            if census.counts.blocked + census.counts.waitingRemoteSessions > 0 {
                for client in clients.all where client.waitsForKeys { executor.redirectWait(of: client) }
            }
        }
        executor.resumeAfterChangedConditions()
    }

    func continueReady() {
        if executor.hasBusySessions {
            // They go first, or a client with a pipeline of scripts would always have begun its next one.
            let earlierCount = agenda.readyCount
            executor.resumeBusySessions()
            agenda.deferFirstReady(earlierCount)
        }
        agenda.beginRound()
        while let client = agenda.nextClient() {
            if !client.isClosed { continueServing(client) }
        }
    }

    // MARK: Statistics

    package func updateCensus() { clients.updateCensus(running: executor.session?.id) }

    /// Read it only after `updateCensus`.
    package var census: ClientCensus { clients.census }
    package var counters: ConnectionCounters { traffic.counters }
    package var rates: Rates { traffic.rates }
}

extension Worker: ExecutorHost {
    package var unixMicroseconds: Int64 { Clock.unixMicroseconds() }
    package var steadyMilliseconds: Int64 { Clock.steadyMilliseconds() }
    package var bootMilliseconds: Int64 { Clock.bootMilliseconds() }
    package var monotonicNanoseconds: Int64 { Clock.monotonicNanoseconds() }
    package var hasEnded: Bool { node.lifecycle.hasEnded }

    package func resume(_ session: Session, with reply: ReplyBuffer?) {
        guard let client = session as? Client, !client.isClosed else { return }
        clients.noteActivity(of: client)
        // A primary would take a reply for a request, and close the link.
        guard let reply, !client.isPrimary else {
            if client.timer.isOpen, client.held == nil { time(client, as: .queue) }
            return makeReady(client)
        }
        guard !client.obstacles.contains(.killed) else { return close(client) }
        // A write that began before the disk failed must not be confirmed with `appendfsync always`.
        let isUnsaved = replyGate.isDiskFailing && node.storage.appendOnlyFile.holdsReplies
        if isUnsaved, let command = client.lastCommand, command.flags.contains(.write) || command.runsTransaction {
            return closeUnconfirmed(client, because: Self.unsavedText)
        }
        let followsOthers = client.hasOutput
        let content =
            replyGate.isOn && showsNoData(reply, to: client)
            ? [] : executor.content(ofLateReplyTo: client.lastCommand, in: client.database)
        client.keep(allOf: reply)
        pushDeferred(to: client)
        // WAIT must cover the changes that the command has made on another thread.
        if !content.isEmpty { client.changeOffset = node.storage.changeLog.lastChangeOffset }
        if mustHoldReplies(with: content) { hold(client, with: content, followsOthers: followsOthers) }
        if client.timer.isOpen { timeWait(of: client) }
        makeReady(client)
    }

    package func startThread(_ body: @escaping @Sendable () -> Void) {
        if !startThread(named: "long-command", body) { body() }
    }

    package func giveUpImports() -> Bool { node.slotMigrations.giveUpImportForMemory() }

    package func willFlush(_ database: Int) { node.slotMigrations.changes.willFlush(database, executor.call) }
    package func willFlushAll() { node.storage.saver.discardRunningSave() }

    /// The file of a standby would get half a batch.
    package func didFlushAll() {
        if !executor.standbyMode.isOn { node.storage.saver.saveAfterFlush(configuration, executor) }
    }

    package func logForScript(_ text: String, level: Int) {
        node.log.write(Log.Level(rawValue: level) ?? .warning) { text }
    }

    package func log(_ text: String, isWarning: Bool) {
        if isWarning { node.log.warning(text) } else { node.log.verbose(text) }
    }
}
