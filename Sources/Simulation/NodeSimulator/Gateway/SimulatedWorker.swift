// Gives the server's own gateway the event loop of a worker, without sockets and threads.

internal import ApusCluster
internal import ApusEngine
internal import ApusGateway
internal import ApusProtocol
internal import ApusSystem
internal import ApusTransactions

/// The surroundings of simulated workers.
protocol SimulatedNetwork: AnyObject {
    /// Returns nil if the node refuses connections.
    func connect(_ worker: SimulatedWorker, to node: NodeID, token: Poller.Token) -> SimulatedLink?
    /// Returns a test that tells whether the present changes of a worker are safe: true if they are, false if they may
    /// be lost, and nil while that is open.
    func durability(of worker: SimulatedWorker) -> () -> Bool?
}

/// A client of the gateway, or a remote session.
final class SimulatedClient {
    let session: Session
    fileprivate(set) var isClosed = false
    fileprivate var forwarder: Forwarder?
    fileprivate var remote: RemoteSession?
    fileprivate var output: [UInt8] = []
    /// Set while the output waits for the write quorum.
    fileprivate var durability: (() -> Bool?)?

    fileprivate init(_ session: Session) { self.session = session }

    /// Whether a request has no reply yet.
    var isWaiting: Bool { !isClosed && (!session.input.isEmpty || session.suspension != nil || holdsOutput) }
    fileprivate var hasLeft: Bool { session.hasHungUp && forwarder.map { $0.isBlocked || !isWaiting } == true }
    private var holdsOutput: Bool { durability != nil || forwarder?.holdsOutput == true }

    /// Sends lines as one pipeline.
    func send(_ lines: [String]) { Array(lines.map { $0 + "\r\n" }.joined().utf8).withBytes(session.input.append) }

    /// Closes the connection after the requests that were sent.
    func hangUp() {
        session.hasHungUp = true
        forwarder?.clientDidHangUp()
    }

    /// Takes the replies and messages that have arrived.
    func receive() -> [UInt8] { holdsOutput ? [] : exchange(&output, with: []) }
}

final class SimulatedWorker {
    let id: NodeID
    let node: TestNode
    private(set) lazy var gateway = Gateway(executor, host: self, clock: clock, seed: seed)
    /// It is not used until a test gives it a time.
    var clock = LogicalClock(unixMicroseconds: 0, at: 0)
    private(set) var clients: [SimulatedClient] = []
    private unowned let network: any SimulatedNetwork
    private let seed: UInt64
    private var conditionsVersion = -1
    private var nextTick = Int64.min

    init(_ id: NodeID, _ node: TestNode, in network: any SimulatedNetwork, seed: UInt64) {
        self.id = id
        self.node = node
        self.network = network
        self.seed = seed
        node.watchDurability { [weak self] in self.map { $0.network.durability(of: $0) } ?? { false } }
    }

    var executor: Executor { node.executors[0] }

    func connect() -> SimulatedClient {
        let client = addClient()
        client.forwarder = gateway.makeForwarder(for: client.session)
        return client
    }

    /// Ends the process. Its links close.
    func stop() {
        for client in clients where client.remote == nil { close(client.session) }
        gateway.closeLinks()
    }

    /// Does one turn of the event loop.
    func turn() {
        if node.core.messageGate.isClosed { executor.broker.releaseSafeMessages() }
        node.deliver()
        if case let version = node.core.conditions.version, exchange(&conditionsVersion, with: version) != version {
            executor.learnConditions()
            gateway.conditionsDidChange()
            for client in clients { executor.redirectWait(of: client.session) }
            executor.resumeAfterChangedConditions()
        }
        if executor.now >= nextTick { tick() }
        executor.resumeBusySessions()
        gateway.continueWork()
        for client in clients where !client.isClosed { serve(client) }
        for client in clients where client.hasLeft { close(client.session) }
        gateway.continueWork()
    }

    private func tick() {
        nextTick = executor.now + 100
        executor.removeEndedRegistrations()
        executor.endAbandonedWaits()
        gateway.tick()
        let inDoubt = node.core.transactions.tend(on: executor)
        if !inDoubt.isEmpty { gateway.recover(inDoubt) }
    }

    // MARK: Clients

    private func addClient() -> SimulatedClient {
        let client = SimulatedClient(node.session(on: 0))
        clients.append(client)
        return client
    }

    private func client(of session: Session) -> SimulatedClient? { clients.first { $0.session === session } }

    private func serve(_ client: SimulatedClient) {
        let session = client.session
        client.output += (node.takeLateReply(of: session) ?? []) + (node.takePushes(of: session) ?? [])
        if session.suspension == nil, client.durability == nil {
            if let remote = client.remote {
                _ = unsafe session.input.fill(atMost: 4096) { unsafe remote.receive(into: $0, capacity: $1) }
            }
            if !session.input.isEmpty { run(client) }
        }
        switch (client.durability ?? { true })() {
        case nil: break
        case false?:
            client.remote?.end(.lost(reason: "its changes may be lost"))
            close(session)
        case true?:
            client.durability = nil
            guard let remote = client.remote, !client.output.isEmpty else { break }
            client.output.removeFirst(max(0, client.output.withBytes(remote.send)))
        }
    }

    private func run(_ client: SimulatedClient) {
        let session = client.session
        let (consumed, interruption) =
            client.forwarder?.run(session.input.bytes) ?? executor.run(session, session.input.bytes)
        session.input.consume(consumed)
        if executor.hasUsedData, !executor.reply.isEmpty { client.durability = network.durability(of: self) }
        client.output.append(executor.reply.unsent)
        executor.reply.clear()
        switch interruption {
        case .postponed(let reason): executor.suspend(session, for: .postponed(reason))
        case .elsewhere:
            session.input.release()
            client.remote?.dropRequests()
        case .closes: close(session)
        case .mustSendReplies, .suspended, nil: break
        }
    }
}

extension SimulatedWorker: GatewayHost {
    func openLink(to member: SlotMap.Member, token: Poller.Token) throws(SystemError) -> (
        any LinkConnection, any LinkGreeting
    ) {
        guard let link = network.connect(self, to: member.id, token: token) else {
            throw SystemError("it is down", code: 0)
        }
        return (link.entry, SimulatedLink.Greeting())
    }

    func profile(of session: Session) -> ClientProfile {
        var profile = ClientProfile(peer: .inProcess, local: .inProcess)
        profile.database = session.database
        profile.version = session.version
        return profile
    }

    func admit(_ remote: RemoteSession, _ profile: ClientProfile) -> Session {
        let client = remote.session.flatMap(client) ?? addClient()
        client.remote = remote
        client.session.database = profile.database
        client.session.version = profile.version
        return client.session
    }

    func finishForwarding(for session: Session, with reply: ReplyBuffer) {
        executor.endForwarding(of: session, reply)
        client(of: session)?.output.append(reply.unsent)
    }

    func send(early reply: ReplyBuffer, to session: Session) { client(of: session)?.output.append(reply.unsent) }

    func worker(ofTrackingTarget id: Int64) -> Int? { 0 }

    func closeForOutput(_ session: Session) { close(session) }

    func close(_ session: Session) {
        guard let client = client(of: session) else { return }
        clients.removeAll { $0 === client }
        client.isClosed = true
        executor.abandon(session)
        client.forwarder?.close()
        client.remote?.end(.killed)
    }

    // Each turn visits all clients, so they need no events.
    func unwatch(_ connection: any LinkConnection) {}
    func sendOutput(of session: Session) {}
    func didBlock(_ session: Session) {}
    func remoteIsReadable(_ session: Session) {}
    func remoteIsWritable(_ session: Session) {}
}
