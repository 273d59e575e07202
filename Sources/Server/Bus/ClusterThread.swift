// The cluster's thread: it handles bus links and their packets, periodic work, and the administrator's commands.
//
// It serves no clients and reads no keys, so a slow command does not delay heartbeats. But heartbeats stop if a worker
// is stuck for seconds (`Watchdog`).

internal import Cluster
internal import Configuration
internal import Engine
internal import Glibc
internal import Protocol
internal import Synchronization

/// Runs the cluster's state machine. Thread: its own, from `run` on.
final class ClusterThread: ClusterContext, @unchecked Sendable {
    @safe unowned(unsafe) let node: Node
    var state: ClusterState
    /// Receives the requests of workers.
    let port: ClusterPort
    private let poller: Poller
    private var configuration: Configuration
    private var sockets: [LinkID: BusSocket] = [:] { didSet { port.linkCount = sockets.count } }
    private var listeners: [Int32] = []
    /// Whether connections wait for a free descriptor. The poller does not report these connections again.
    private var isAcceptingLate = false
    private let file: NodesFile
    private var mail: [ClusterRequest] = []
    private let reply = ReplyBuffer()
    private var effects: [ClusterEffect] = []
    private var nodesText = NodesTextCache()
    let replies = ClusterReplyCache()
    private var nextTick: Int64
    /// The changes of the primary that the first worker has not carried out yet. Until then, the status of replication
    /// belongs to the former primary.
    private var roleChangeCount = 0
    /// Counts the pauses for failovers.
    private var pauseCount = 0
    private var watchdog: Watchdog
    /// The difference between the wall clock and the time since boot, both at the start. `now` is the time since boot
    /// plus this offset. So no peer seems dead when someone sets the wall clock. The time since boot includes
    /// suspensions of the machine, so a lease can expire during one.
    private let clockOffset: Int64
    private var received = [UInt8](repeating: 0, count: 64 * 1024)

    /// Smaller tokens are those of listening sockets.
    private static let firstLinkToken: UInt64 = 1 << 16

    /// - Parameter file: nodes.conf, locked for this process.
    init(
        node: Node,
        port: ClusterPort,
        file: NodesFile,
        state: ClusterState,
        clockOffset: Int64,
        _ configuration: Configuration
    ) {
        self.node = node
        self.file = file
        self.state = state
        self.clockOffset = clockOffset
        self.configuration = configuration
        nextTick = Clock.monotonicNanoseconds() / 1_000_000
        watchdog = Watchdog(workers: node.workers.map(\.pulse))
        (self.port, poller) = (port, port.poller)
    }

    var now: Instant { Instant(milliseconds: Clock.bootMilliseconds() + clockOffset) }

    func configure(_ configuration: Configuration) {
        self.configuration = configuration
        state.handle(.configured(ClusterConfiguration(configuration)), at: now)
    }

    // MARK: The loop

    /// Listens on the bus port, and carries out the first effects. Call this before the thread runs.
    func open(hosts: [String], port: Int, _ options: ListeningOptions) throws(SystemError) {
        for host in hosts {
            let listener: Int32
            do throws(SystemError) {
                listener = try Socket.listen(
                    host: host.hasPrefix("-") ? String(host.dropFirst()) : host,
                    port: port,
                    options
                )
            } catch {
                if host.hasPrefix("-"), error.isAboutMissingAddress { continue }
                throw error
            }
            listeners.append(listener)
            _ = poller.watch(listener, token: UInt64(listeners.count), for: .readable)
        }
        handleMessages()
        settle()
        file.sync()
    }

    func run() {
        while true {
            let monotonic = Clock.monotonicNanoseconds() / 1_000_000
            if monotonic >= nextTick { tick(monotonic) }
            handleMessages()
            settle()
            let sleep = port.mailbox.prepareToSleep() ? Int32(clamping: max(0, nextTick - monotonic)) : 0
            let count = poller.wait(milliseconds: sleep)
            port.mailbox.didWake()
            reportPosition()
            for index in 0..<count {
                guard let (token, readiness) = poller.event(at: index) else { continue }
                if token < Self.firstLinkToken {
                    acceptLinks(listeners[Int(token) - 1])
                } else {
                    handle(LinkID(rawValue: token - Self.firstLinkToken), readiness)
                }
            }
            settle()
        }
    }

    /// The time that a worker may be busy with one task before this node stops sending heartbeats. It is at least five
    /// seconds: a short node timeout is meant for dead nodes, not for long commands.
    private var watchdogMilliseconds: Int64 { max(Int64(configuration.clusterNodeTimeoutMilliseconds), 5000) }

    private func tick(_ monotonic: Int64) {
        nextTick = max(nextTick + 100, monotonic)
        let limit = watchdogMilliseconds
        if let change = watchdog.check(at: monotonic, limit: limit) {
            if !change.isAlive {
                let stuck = change.stuckWorkers.map(String.init).joined(separator: ", ")
                node.log.warning("Busy for more than \(limit) ms: worker \(stuck)")
            }
            state.handle(.workersRespond(change.isAlive), at: now)
        }
        if isAcceptingLate {
            isAcceptingLate = false
            listeners.forEach(acceptLinks)
        }
        port.unsentByteCount = sockets.values.reduce(0) { $0 + $1.allocatedByteCount }
        state.handle(.tick, at: now)
    }

    /// 0 while the node has no usable data, so that CLUSTER SLOTS sends no clients here. With `replica-write-quorum`, the
    /// other replicas need the true offset to tell whether they may be elected.
    private var announcedOffset: UInt64 {
        node.storage.lacksData && configuration.replicaWriteQuorum == 0
            ? 0 : UInt64(clamping: node.storage.changeLog.endOffset)
    }

    /// Reports the offset and history of the data, and when this replica last had all data of its primary.
    private func reportPosition() {
        let status = node.replication.status  // This comes first, so that the offset is not older.
        let offset = announcedOffset
        state.handle(.history(ReplicationHistory.number(of: node.storage.changeLog.history.id)), at: now)
        state.handle(.replicationOffset(offset), at: now)
        guard roleChangeCount == 0, let time = status.upToDateAt, offset >= status.catchUpOffset else { return }
        state.handle(.upToDate(now - .milliseconds(max(0, Clock.unixMilliseconds() - time))), at: now)
    }

    /// Carries out the requests of workers. The effects of a request are carried out before its reply is sent. Effects
    /// that need another thread, such as deleting keys, are only started.
    private func handleMessages() {
        port.mailbox.takeAll(swapping: &mail)
        for request in mail {
            reply.version = request.version
            request.body(self, reply)
            settle()
            if request.holdsWrites { node.core.conditions.change { $0.decisionCount -= 1 } }
            if let ticket = request.ticket { node.core.post(.answer(ticket, reply.unsent.array), to: ticket.worker) }
            reply.clear()
        }
        mail.removeAll(keepingCapacity: true)
    }

    // MARK: Effects

    /// Carries out the effects that the state machine asks for, in its order.
    func settle() {
        state.settle(at: now, into: &effects)
        while !effects.isEmpty {
            node.replication.writeQuorum.shardEpoch = state.shardEpoch
            let batch = effects
            effects.removeAll(keepingCapacity: true)
            for effect in batch { carryOut(effect) }
            state.settle(at: now, into: &effects)
        }
        node.replication.writeQuorum.isYielding = state.isYielding
    }

    private func carryOut(_ effect: ClusterEffect) {
        switch effect {
        case .saveNodesConfiguration(let durably):
            file.write(Array(state.nodesConfiguration.utf8))
            if durably { file.sync() }
        case .syncNodesConfiguration: file.syncInBackground()
        case .publishSlotMap: node.publish(state.slotMap)
        case .openLink(let link, let ip, let port): open(link, ip, Int(port))
        case .resolve(let seed): resolve(seed)
        case .closeLink(let link): sockets.removeValue(forKey: link)?.close(poller)
        case .send(let bytes, let link): send(bytes, on: link)
        case .dropKeys(let slots): node.core.dropKeys(of: slots, node.log)
        case .dropAllKeys: node.dropAllKeys()
        case .deliver(let publication, let sharded): node.core.deliver(publication, sharded: sharded)
        case .becomeReplica(let source):
            let port = configuration.tls.encryptsReplication ? source.tlsPort : source.port
            follow(SocketAddress(host: source.ip, port: Int(port)))
        case .startPromotion: follow(nil)
        case .pauseWrites(let until): pauseWrites(until: until)
        case .resumeWrites: node.resumeWrites()
        case .forgetConfirmations:
            node.onAllWorkers { worker in
                worker.disconnectReplicas()
                worker.node.replication.writeQuorum.forgetConfirmations()
            }
        case .offerDidEnd(let name, let isTaken): node.slotMigrations.offerDidEnd(name, isTaken: isTaken)
        case .importDidEnd(let transfer, let isTaken): node.slotMigrations.importDidEnd(transfer, isTaken: isTaken)
        case .renewLease(let end): node.core.conditions.leaseEnd = end.map { $0.milliseconds - clockOffset } ?? .max
        case .log(let level, let text): node.log.write(Log.Level(level)) { text }
        }
    }

    private func pauseWrites(until end: Instant) {
        pauseCount += 1
        node.pauseWrites(milliseconds: (end - now) / .milliseconds(1)) { [self, number = pauseCount] offset in
            port.tell { [self] _ in
                // Clients may have written between an earlier pause and the newest one.
                if number == pauseCount { state.handle(.writesPaused(at: offset), at: now) }
            }
        }
    }

    private func follow(_ primary: SocketAddress?) {
        roleChangeCount += 1
        node.replication.follow(primary) { [self] in
            port.tell { [self] _ in
                roleChangeCount -= 1
                // The slot map is published by now. It shows which imports of the former primary this node has won.
                if primary == nil { node.core.post(.perform { $0.worker.node.slotMigrations.endTracking($0) }, to: 0) }
            }
        }
    }

    /// Resolves a host name on another thread, because the resolver may block.
    private func resolve(_ seed: SeedNode) {
        Thread.start("resolver") { [port] in
            let addresses = Socket.addresses(of: seed.host)
            port.tell { $0.state.handle(.resolved(seed, addresses), at: $0.now) }
        }
    }

    // MARK: Links

    private func open(_ link: LinkID, _ ip: String, _ port: Int) {
        do throws(SystemError) {
            let transport = try node.encryption.clusterConnector(configuration).connect(host: ip, port: port)
            sockets[link] = BusSocket(transport, isConnecting: true)
            _ = poller.watch(transport.file, token: link.rawValue + Self.firstLinkToken)
        } catch {
            node.log.debug("Unable to connect to Cluster Node [\(ip)]:\(port) -> \(error.reason)")
            state.handle(.linkClosed(link), at: now)
        }
    }

    private func acceptLinks(_ listener: Int32) {
        do throws(SystemError) {
            while let file = try Socket.accept(listener) {
                if configuration.tls.encryptsCluster {
                    node.encryption.secureLink(file) { transport in self.port.tell { _ in self.adopt(transport) } }
                } else {
                    adopt(Transport(file: file))
                }
            }
        } catch {
            isAcceptingLate = true
        }
    }

    private func adopt(_ transport: Transport) {
        let file = transport.file
        guard let peer = Socket.peer(of: file), let local = Socket.local(of: file) else { return transport.close() }
        Socket.tune(file, keepAlive: max(2, configuration.clusterNodeTimeoutMilliseconds / 500))
        let link = state.acceptLink(peerIP: peer.host, localIP: local.host, at: now)
        sockets[link] = BusSocket(transport, isConnecting: false)
        _ = poller.watch(file, token: link.rawValue + Self.firstLinkToken)
        if transport.tls != nil { handle(link, .readable) }
    }

    private func handle(_ link: LinkID, _ readiness: Poller.Readiness) {
        guard let socket = sockets[link] else { return }
        if socket.isConnecting {
            guard readiness.contains(.writable) || readiness.contains(.failed) else { return }
            let code = Socket.pendingError(socket.transport.file)
            guard code == 0 else { return drop(link) }
            socket.isConnecting = false
            let local = Socket.local(of: socket.transport.file)?.host ?? ""
            state.handle(.linkConnected(link, localIP: local), at: now)
        }
        if readiness.contains(.writable), !socket.flush() { return drop(link) }
        if readiness.contains(.readable) || readiness.contains(.peerClosed) || readiness.contains(.failed) {
            receive(link, socket)
            // Packets may have waited for the end of the handshake.
            if socket.transport.tls != nil, sockets[link] === socket, !socket.flush() { drop(link) }
        }
    }

    private func receive(_ link: LinkID, _ socket: BusSocket) {
        while sockets[link] === socket {
            let count = socket.transport.receive(into: &received)
            if count < 0, errno == EINTR { continue }
            if count < 0, errno == EAGAIN { return }
            guard count > 0 else { return drop(link) }
            state.handle(.received(Array(received[..<count]), on: link), at: now)
            settle()
        }
    }

    private func drop(_ link: LinkID) {
        if let error = sockets[link]?.transport.tls?.error { node.log.verbose("Cluster bus: \(error)") }
        sockets.removeValue(forKey: link)?.close(poller)
        state.handle(.linkClosed(link), at: now)
    }

    private func send(_ bytes: [UInt8], on link: LinkID) {
        guard let socket = sockets[link] else { return }
        guard socket.send(bytes) else { return drop(link) }
        let limit = configuration.clusterLinkSendBufferLimit
        if limit > 0, socket.unsentByteCount > limit { state.handle(.linkOverflowed(link), at: now) }
    }

    /// Returns the number of bytes that wait to be sent on a link, and the capacity of their buffer.
    func sendBuffer(of link: LinkID) -> (used: Int, allocated: Int) {
        sockets[link].map { ($0.unsentByteCount, $0.allocatedByteCount) } ?? (0, 0)
    }

    /// Returns the text of CLUSTER NODES.
    func nodesText(for view: ClientView) -> String { nodesText.text(of: state, for: view) }
}

/// The socket of one link. Thread: the cluster's.
final class BusSocket {
    let transport: Transport
    var isConnecting: Bool
    /// Bytes that the socket did not take at once. The buffer exists only while it is needed.
    private var pending: ReplyBuffer?

    init(_ transport: Transport, isConnecting: Bool) {
        self.transport = transport
        self.isConnecting = isConnecting
    }

    var unsentByteCount: Int { pending?.count ?? 0 }
    var allocatedByteCount: Int { pending?.allocatedByteCount ?? 0 }

    /// Sends `bytes` after all earlier ones. Returns false if the connection is broken.
    func send(_ bytes: [UInt8]) -> Bool {
        let buffer = pending ?? ReplyBuffer(capacity: max(4096, bytes.count))
        bytes.withBytes { buffer.append($0) }
        pending = buffer
        return isConnecting || flush()
    }

    func flush() -> Bool {
        guard let pending else { return true }
        while !pending.isEmpty {
            let count = transport.send(pending.unsent)
            if count < 0 {
                if errno == EINTR { continue }
                return errno == EAGAIN
            }
            pending.didSend(count)
        }
        self.pending = nil
        return true
    }

    func close(_ poller: Poller) {
        poller.unwatch(transport.file)
        transport.close()
    }
}
