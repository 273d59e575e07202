// The gateway's state for one client: its streams, and the job that it waits for.
//
// A client has one job at a time, and the worker reads no requests from it meanwhile. That bounds its queues, and keeps
// its replies in order.

package import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusSystem
internal import ApusTransactions

/// One or more commands that the entry node answers with the help of other nodes.
protocol GatewayJob: AnyObject {
    /// Goes on as far as possible. It is called after each event that may concern the job.
    ///
    /// - Returns: whether the job is done, and has written its reply to `reply`. Before that, it may write the replies
    ///   of its first commands.
    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool
    /// Frees the job's streams and buffers. It is also called if the client leaves before the job is done.
    func end(_ client: Forwarder)
    /// Ends a job that is blocked with this error, or as if it had timed out.
    func stopWaiting(error: String?)
    /// Whether its requests only prepare the command, which has not begun.
    var isPreparing: Bool { get }
    /// Whether the job runs a script that makes progress. One server would complete that script without its client.
    var isWorking: Bool { get }
    /// Writes the replies of the first commands that are done, because the job ends early.
    func writeFinishedReplies(_ client: Forwarder, _ reply: ReplyBuffer)
}

extension GatewayJob {
    func stopWaiting(error: String?) {}
    var isPreparing: Bool { false }
    var isWorking: Bool { false }
    func writeFinishedReplies(_ client: Forwarder, _ reply: ReplyBuffer) {}
}

/// Thread: the worker's.
package final class Forwarder {
    struct Timer: HeapElement {
        let forwarder: Forwarder
        let time: Int64

        func precedes(_ other: Timer) -> Bool { time < other.time }
        func didMove(to index: Int) { forwarder.timer = (index, time) }
    }

    @safe unowned(unsafe) let session: Session
    @safe unowned(unsafe) let gateway: Gateway
    /// Set if it serves the node itself, and its session is no client.
    private let ownProfile: ClientProfile?
    let router = EntryRouter()
    var watches = RemoteWatches()
    var batchLimit = BatchLimit()
    var readWindow = ReadWindow()
    var runs = RunHistory()
    var missingScripts = MissingScripts()
    /// Whether the last commands were forwarded. The next one probably is, too, so the executor need not parse it first.
    var expectsForwarding = false
    /// Whether the last blocking command had to wait, so that the next one probably finds nothing either.
    var isIdleConsumer = false
    /// Whether a forwarded command has published, so that the client must slow down for the subscribers.
    var hasPublished = false
    /// The nodes that have got writes since the last WAIT.
    var writtenNodes: [NodeID] = []
    /// The command of the job, unless that is a `Batch`.
    var counted: ForwardedCommand?
    /// See `RemoteOptions.commandNumber`.
    var splitCommandNumber: UInt32?
    /// See `RemoteOptions.isRepeated`.
    var repeatsReads = false
    /// The token of the link that has last brought replies of the job, or that has never brought them.
    var awaitedLink: Poller.Token = 0
    /// Whether the job waits for keys or replicas.
    package private(set) var isBlocked = false

    private var job: (any GatewayJob)?
    private var start: (nanoseconds: Int64, commandCount: Int) = (0, 0)
    /// The size of the job's requests, and of the replies so far.
    private var requestByteCount = 0
    private(set) var replyByteCount = 0
    /// Nil until the client subscribes, monitors or tracks.
    private(set) var feeds: ClientFeeds?
    private(set) var isClosed = false
    /// The streams for ordinary commands. Blocking commands and subscriptions have their own.
    private var streams: [NodeID: LinkStream] = [:]
    /// The same by `NodeIndex`, for the present topology.
    private var streamsByIndex: [LinkStream?] = []
    /// All streams of a client, also those of its job. Some may have ended.
    private var allStreams: [LinkStream] = []
    /// When the job began, in steady milliseconds.
    private var startTime: Int64 = 0
    private var timer: (index: Int, time: Int64)?
    private var isAlerted = false
    private var isKilled = false

    init(_ session: Session, _ gateway: Gateway, as profile: ClientProfile? = nil) {
        self.session = session
        self.gateway = gateway
        ownProfile = profile
        router.client = self
    }

    package var awaitedNode: NodeID? { gateway.node(ofLink: awaitedLink) }
    package var watchesElsewhere: Bool { router.watchesElsewhere }
    /// Whether the selected database is a cache.
    var isInCache: Bool { ShardAccess(gateway.executor).caches.contains(DatabaseMask(session.database)) }
    /// Whether the commands of the client keep their order only on each key.
    var isPerKey: Bool { gateway.settings.consistency == .perKey || isInCache }
    var isOfNode: Bool { ownProfile != nil }
    /// The estimated memory of the client's state. The gateway counts the requests and replies of jobs.
    package var byteCount: Int { 700 + allStreams.count * LinkStream.ownByteCount }
    var profile: ClientProfile { ownProfile ?? gateway.host.profile(of: session) }

    /// Whether a command gets an error at once if its shard is down.
    func failsFast(_ command: Command) -> Bool { isInCache && command.staysInDatabase }

    // MARK: Jobs

    /// Suspends the client until `job` is done. It begins after the earlier replies were sent.
    func begin(_ job: any GatewayJob, commandCount: Int, byteCount: Int) {
        assert(self.job == nil, "a client has one job at a time")
        self.job = job
        if !isOfNode { gateway.waitSharing.addBusyClients(1) }
        start = (gateway.executor.host.monotonicNanoseconds, 0)
        (startTime, awaitedLink) = (gateway.now, 0)
        requestByteCount = byteCount
        gateway.heldByteCount += byteCount
        count(commandCount: commandCount)
        gateway.executor.suspend(session, for: .forwarded)
        alert()
    }

    /// Counts commands of the present job.
    func count(commandCount: Int) {
        start.commandCount += commandCount
        gateway.counters.forwardedCount += commandCount
        session.commandCount &+= Int64(commandCount)
    }

    func alert() { if !isClosed, !exchange(&isAlerted, with: true) { gateway.schedule(self) } }

    /// Lets the job go on at `time` at the latest.
    func wake(at time: Int64) {
        guard time < timer?.time ?? .max, !isClosed else { return }
        cancelTimer()
        gateway.setTimer(Timer(forwarder: self, time: time))
    }

    func timerDidFire() {
        cancelTimer()
        alert()
    }

    private func cancelTimer() {
        if let timer { gateway.removeTimer(at: timer.index) }
        timer = nil
    }

    func advance() {
        guard exchange(&isAlerted, with: false) else { return }
        guard !isKilled, !session.hasHungUp || mayGoOnWithoutClient() else { return dismissClient() }
        if let job { advance(job) }
        if !isClosed { feeds?.advance(awaitsData: job != nil && !isBlocked) }
    }

    private func advance(_ job: any GatewayJob) {
        guard isOfNode || session.isApplier || replyByteCount <= gateway.executor.settings.replyByteLimit(of: session)
        else {
            return gateway.host.closeForOutput(session)
        }
        let reply = gateway.reply
        assert(reply.isEmpty)
        reply.version = session.version
        guard job.advance(self, reply) else {
            guard !reply.isEmpty else { return }
            didConsume(byteCount: reply.count)
            feeds?.tracking?.didReply()
            gateway.host.send(early: reply, to: session)
            return reply.clear()
        }
        if !isBlocked {
            gateway.counters.timedCount += start.commandCount
            gateway.counters.delayMicroseconds +=
                start.commandCount * Int(gateway.executor.host.monotonicNanoseconds - start.nanoseconds) / 1000
        }
        counted.take()?.count(reply.unsent, of: session, ShardAccess(gateway.executor))
        endJob()
        feeds?.willReply()
        // After a search, the command has yet to run.
        if session.cachesKeys, !(job is ScriptSearch) { gateway.executor.tracker.endCaching(session) }
        gateway.host.finishForwarding(for: session, with: reply)
        reply.clear()
    }

    private func endJob() {
        if job != nil, !isBlocked, !isOfNode { gateway.waitSharing.addBusyClients(-1) }
        job.take()?.end(self)
        (splitCommandNumber, repeatsReads) = (nil, false)
        cancelTimer()
        gateway.heldByteCount -= requestByteCount + replyByteCount
        assert(gateway.heldByteCount >= 0)
        requestByteCount = 0
        replyByteCount = 0
        isBlocked = false
    }

    func noteBlocked() {
        guard !exchange(&isBlocked, with: true) else { return }
        if !isOfNode { gateway.waitSharing.addBusyClients(-1) }
        gateway.host.didBlock(session)
    }

    /// Ends a blocking command with this error, or as if it had timed out. Returns false if none waits.
    package func unblock(error: String?) -> Bool {
        guard isBlocked, let job else { return false }
        job.stopWaiting(error: error)
        alert()
        return true
    }

    /// The client has stopped sending, as `Session.hasHungUp` says.
    package func clientDidHangUp() {
        for stream in allStreams where stream.owesWork { stream.tellHangUp() }
        alert()
    }

    /// A command that has not reached its owner in time ends. `Recovery` completes a transaction that is decided.
    private func mayGoOnWithoutClient() -> Bool {
        guard let job else { return true }
        if job.isWorking {
            wake(at: gateway.now + 100)
            return true
        }
        let end =
            startTime + Session.graceMilliseconds(isBlocking: session.lastCommand?.flags.contains(.blocking) == true)
        guard gateway.now < end else { return !job.isPreparing && allStreams.contains(where: \.isWatchedByOwner) }
        wake(at: end)
        return true
    }

    /// A client that has only stopped sending still reads the replies of the commands that have run.
    private func dismissClient() {
        if session.hasHungUp { job?.writeFinishedReplies(self, gateway.reply) }
        if !gateway.reply.isEmpty { gateway.host.finishForwarding(for: session, with: gateway.reply) }
        gateway.reply.clear()
        gateway.host.close(session)
    }

    /// The client has disconnected.
    package func close() {
        isClosed = true
        let aborts = job?.isPreparing == true
        endJob()
        feeds?.close()
        if aborts { gateway.closeSoon(streams.valuesByKey) } else { for stream in streams.values { stream.abandon() } }
        streams = [:]
        streamsByIndex = []
        allStreams = []
        watches = RemoteWatches()
        isAlerted = false
        gateway.remove(self)
    }

    // MARK: Streams

    /// Returns the stream to a member; nil if the link takes no requests now.
    @inline(__always)
    func stream(to index: NodeIndex) -> LinkStream? {
        let place = Int(index.rawValue)
        if place < streamsByIndex.count, let stream = streamsByIndex[place], stream.isOpen {
            return stream.link.takesRequests ? stream : nil
        }
        return openStream(to: index)
    }

    @inline(never)
    private func openStream(to index: NodeIndex) -> LinkStream? {
        guard let member = gateway.topology.map.member(index) else { return nil }
        let link = gateway.link(to: member)
        guard link.takesRequests else { return nil }
        let stream = streams[member.id].flatMap { $0.isOpen ? $0 : nil } ?? link.openStream(for: self)
        streams[member.id] = stream
        stream.isOrdinary = true
        while streamsByIndex.count <= Int(index.rawValue) { streamsByIndex.append(nil) }
        streamsByIndex[Int(index.rawValue)] = stream
        return stream
    }

    func didOpen(_ stream: LinkStream) {
        guard !isOfNode else { return }
        allStreams.removeAll { !$0.isOpen }
        allStreams.append(stream)
    }

    func noteWrite(on node: NodeID) { if !writtenNodes.contains(node) { writtenNodes.append(node) } }

    /// Notes a write that the executor has run without the gateway.
    func noteOwnWrite() { gateway.topology.map.members.first.map { noteWrite(on: $0.id) } }

    func didReceive(byteCount: Int, over link: Poller.Token?) {
        if job != nil {
            awaitedLink = link ?? awaitedLink
            replyByteCount += byteCount
            gateway.heldByteCount += byteCount
        }
        alert()
    }

    /// Notes that the job has dropped received bytes, or has passed them on.
    func didConsume(byteCount: Int) {
        let count = min(byteCount, replyByteCount)
        replyByteCount -= count
        gateway.heldByteCount -= count
    }

    func streamDidEnd(_ ending: CloseReason) {
        if ending == .killed, !isOfNode { isKilled = true }
        alert()
    }

    /// - Parameter hasNewOwners: whether a slot may have another owner.
    func topologyDidChange(hasNewOwners: Bool) {
        if hasNewOwners { feeds?.tracking?.noteLoss() }
        // No message or element can reach the client any more. It must look for another node.
        if gateway.topology.map.hasLeftCluster || gateway.topology.map.isForgotten { streamDidEnd(.killed) }
        streamsByIndex.removeAll(keepingCapacity: true)
        if streams.values.contains(where: { !$0.isOpen }) { streams = streams.filter { $0.value.isOpen } }
        if job != nil { alert() }
    }

    // MARK: Feeds

    /// Whether the client's replies and messages must wait, for example until members have confirmed its subscriptions.
    package var holdsOutput: Bool { feeds?.holdsOutput == true }

    func needFeeds() -> ClientFeeds {
        let feeds = feeds ?? ClientFeeds(self)
        self.feeds = feeds
        return feeds
    }

    /// Sets whether the client gets the lines of MONITOR from the other members.
    package func setMonitoring(_ isOn: Bool) { needFeeds().setMonitoring(isOn) }

    /// Notes the keys of a command that the next job runs, if the client may cache them.
    @inline(__always)
    func noteCachedKeys(of command: Command, _ arguments: Arguments) {
        guard session.cachesKeys, command.flags.contains(.readonly), let tracking = session.tracking else { return }
        command.forEachKey(in: arguments) { feeds?.tracking?.noteRead(of: arguments[$0].array, tracking) }
    }

    /// Handles a frame about tracking.
    func didReceive(_ frame: Frame, on stream: LinkStream) {
        switch frame.kind {
        case .invalidate: feeds?.tracking?.add(InvalidatedKeys(frame.payload))
        case .track: feeds?.tracking?.didConfirm(stream)
        default: gateway.executor.tracker.noteLostTarget(of: session.id)
        }
        alert()
    }
}
