// The sockets of the cluster bus: opens, accepts and closes them, checks `cluster-secret`, and passes the bytes of
// packets to and from the state machine.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusGateway
internal import ApusSystem
internal import Glibc
internal import Synchronization

/// Thread: the cluster's.
final class BusNetwork: @unchecked Sendable {
    /// Smaller tokens are those of listening sockets.
    private static let firstLinkToken: UInt64 = 1 << 16
    /// How long the other end may take to show the secret.
    private static let greetingMilliseconds: Int64 = 5000
    /// A read of more bytes than this probably contains published messages.
    private static let heartbeatByteCount = 16 << 10
    /// The first byte of an alert and of a handshake of TLS (RFC 8446, 5.1). No packet or greeting begins with them.
    private static let tlsRecordTypes: ClosedRange<UInt8> = 21...22

    @safe private unowned(unsafe) let node: Node
    private unowned let context: any ClusterContext
    private let port: ClusterPort
    private let resolver: HostResolver
    private var configuration: Configuration
    private var secrets: ClusterSecrets { didSet { node.busSecrets.withLock { [secrets] in $0 = secrets } } }
    private var sockets: [LinkID: BusSocket] = [:] { didSet { port.linkCount = sockets.count } }
    /// The links whose host name is being looked up.
    private var unresolved: Set<LinkID> = []
    /// The addresses that have not answered a greeting. While links without a secret are allowed, the next has none.
    private var plainAddresses: Set<String> = []
    /// Whether connections wait for a free descriptor. The poller does not report these connections again.
    private var isAcceptingLate = false
    private var tlsWarnings = LogThrottle(linesPerSecond: 1)
    private var flow = BusFlow()
    private var received = [UInt8](repeating: 0, count: 64 * 1024)

    init(_ context: any ClusterContext, _ node: Node, _ port: ClusterPort, _ configuration: Configuration) {
        (self.context, self.node, self.port, self.configuration) = (context, node, port, configuration)
        (resolver, secrets) = (HostResolver(port, node.lifecycle), ClusterSecrets(configuration))
    }

    var hasSecret: Bool { secrets.present != nil }

    func configure(_ configuration: Configuration) {
        let formerNames = exchange(&self.configuration, with: configuration).tls.memberNames
        if configuration.tls.memberNames != formerNames {
            for (link, socket) in sockets where socket.hasPackets { _ = checkCertificate(of: link, socket) }
        }
        let former = secrets
        secrets.adopt(configuration, at: Clock.coarseMonotonicMilliseconds())
        guard secrets != former else { return }
        closeInvalidLinks()
        guard secrets.present != former.present else { return }
        let outdated = sockets.filter { $0.value.provenSecrets.map(secrets.standing) == .former }
        report(.secretChanged(outdatedLinks: outdated.keys.sorted()))
    }

    /// Called ten times per second.
    func tick() {
        if exchange(&isAcceptingLate, with: false) { node.busListeners?.tokens.forEach(acceptLinks) }
        port.unsentByteCount = sockets.values.reduce(0) { $0 + $1.allocatedByteCount }
        resolver.removeUnused()
        guard !secrets.offered.isEmpty else { return }
        let (now, former) = (Clock.coarseMonotonicMilliseconds(), secrets)
        secrets.endChange(at: now) { context.state.membersWithoutSecretCount == 0 }
        if secrets != former { closeInvalidLinks() }
        for (link, socket) in sockets where socket.isGreeting && now - socket.openedAt > Self.greetingMilliseconds {
            // Silence says nothing about the secret: the other end may hang.
            close(link)
            report(.linkClosed(link))
        }
    }

    func handle(_ token: Poller.Token, _ readiness: Poller.Readiness) {
        guard token >= Self.firstLinkToken else { return acceptLinks(token) }
        handle(LinkID(rawValue: token - Self.firstLinkToken), readiness)
    }

    /// Returns the number of bytes that wait to be sent on a link, and the capacity of their buffer.
    func sendBuffer(of link: LinkID) -> (used: Int, allocated: Int) {
        sockets[link].map { ($0.unsentByteCount, $0.allocatedByteCount) } ?? (0, 0)
    }

    private func report(_ event: ClusterEvent) { context.state.handle(event, at: context.now) }

    // MARK: Opening and closing

    func open(_ link: LinkID, to host: String, port: Int) {
        unresolved.insert(link)
        resolver.resolve(host) { [self] address in
            guard unresolved.remove(link) != nil else { return }
            do throws(SystemError) {
                guard let address else { throw SystemError("Name or service not known", code: ENOENT) }
                let transport = try node.encryption.clusterConnector(configuration).connect(host: address, port: port)
                add(BusSocket(transport, to: "\(host):\(port)"), as: link)
            } catch {
                node.log.debug("Unable to connect to Cluster Node [\(host)]:\(port) -> \(error.reason)")
                report(.linkClosed(link))
            }
        }
    }

    func close(_ link: LinkID) {
        unresolved.remove(link)
        flow.forget(link)
        sockets.removeValue(forKey: link)?.close(port.poller)
    }

    func closeAll() {
        Array(sockets.keys).forEach(close)
        resolver.removeAll()
    }

    private func add(_ socket: BusSocket, as link: LinkID) {
        sockets[link] = socket
        _ = port.poller.watch(socket.transport.file, token: link.rawValue + Self.firstLinkToken)
    }

    private func acceptLinks(_ token: Poller.Token) {
        do throws(SystemError) {
            while let file = try node.busListeners?.accept(token)?.file {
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
        let link = context.state.acceptLink(peerIP: peer.host, localIP: local.host, at: context.now)
        add(BusSocket(transport, to: nil), as: link)
        if transport.tls != nil { handle(link, .readable) }
    }

    /// Closes a link that is broken.
    private func drop(_ link: LinkID) {
        guard let socket = sockets[link] else { return }
        if let error = socket.transport.tls?.error { node.log.verbose("Cluster bus: \(error)") }
        if let tls = socket.transport.tls, let address = socket.address, !socket.isConnecting, !socket.hasBytes,
            !socket.transport.isPeerCertified
        {
            let reason = tls.error.map { "\($0)" } ?? "it has hung up"
            return close(link, warning: "the TLS handshake with \(address) has failed (tls-cluster): \(reason)")
        }
        if socket.session?.isEstablished == false {
            // A node that answers the greeting, and hangs up at the proofs, lacks the present secret.
            if socket.address != nil, socket.session?.hasGreetings == true { report(.linkHasFormerSecret(link)) }
            // A node without a secret closes the link when it gets the greeting.
            guard let address = socket.address, secrets.allowsPlainLinks else { return refuse(link, hasHungUp: true) }
            plainAddresses.insert(address)
        }
        close(link)
        report(.linkClosed(link))
    }

    private func refuse(_ link: LinkID, hasHungUp: Bool = false) {
        close(link)
        report(.linkRefused(link, hasHungUp: hasHungUp))
    }

    /// Closes a link and returns false if its certificate is not that of a member.
    private func checkCertificate(of link: LinkID, _ socket: BusSocket) -> Bool {
        guard !socket.transport.mayBeMember(named: configuration.tls.memberNames) else { return true }
        close(link, warning: "the certificate of \(socket.peerName) has none of the tls-cluster-names")
        return false
    }

    /// Closes a link whose encryption does not fit.
    private func close(_ link: LinkID, warning: String) {
        if tlsWarnings.admit(at: Clock.coarseMonotonicMilliseconds()) { node.log.warning("Cluster bus: \(warning)") }
        close(link)
        report(.linkClosed(link))
    }

    private func closeInvalidLinks() {
        plainAddresses = []
        for (link, socket) in sockets where socket.provenSecrets.map(secrets.standing) == .invalid { refuse(link) }
    }

    // MARK: The secret

    /// Greets the other end of a link that this node has opened, or uses the link without a secret.
    private func didConnect(_ link: LinkID, _ socket: BusSocket) {
        let isPlain = socket.address.flatMap { plainAddresses.remove($0) } != nil && secrets.allowsPlainLinks
        guard !isPlain, !secrets.offered.isEmpty else { return admit(link, socket, proven: []) }
        let session = SecretSession(.opener, secrets: secrets.offered)
        socket.session = session
        if !socket.send(session.greeting) { drop(link) }
    }

    /// Lets the state machine use a link whose other end has proved these secrets, or refuses the link.
    private func admit(_ link: LinkID, _ socket: BusSocket, proven: [[UInt8]]) {
        let standing = secrets.standing(of: proven)
        guard standing != .invalid else { return refuse(link) }
        socket.provenSecrets = proven
        if standing == .former { report(.linkHasFormerSecret(link)) }
        guard socket.address != nil else { return }
        report(.linkConnected(link, localIP: Socket.local(of: socket.transport.file)?.host ?? ""))
    }

    /// Returns the bytes of packets among `bytes`, after their signatures were checked.
    private func packets(in bytes: ArraySlice<UInt8>, on link: LinkID, _ socket: BusSocket) -> [UInt8] {
        if socket.session == nil, socket.provenSecrets == nil {
            if bytes.first == SecretSession.signature.first, !secrets.offered.isEmpty {
                socket.session = SecretSession(.acceptor, secrets: secrets.offered)
            } else {
                admit(link, socket, proven: [])
            }
        }
        guard let session = socket.session else { return Array(bytes) }
        do throws(SecretSession.Refusal) {
            let (answer, packets) = try session.receive(bytes)
            if !answer.isEmpty, !socket.send(answer) { drop(link) }
            if session.isEstablished, socket.provenSecrets == nil { admit(link, socket, proven: session.provenSecrets) }
            return packets
        } catch {
            refuse(link)
            return []
        }
    }

    // MARK: Receiving and sending

    private func handle(_ link: LinkID, _ readiness: Poller.Readiness) {
        guard let socket = sockets[link] else { return }
        if socket.isConnecting {
            guard readiness.contains(.writable) || readiness.contains(.failed) else { return }
            guard Socket.pendingError(socket.transport.file) == 0 else { return drop(link) }
            socket.isConnecting = false
            didConnect(link, socket)
            guard sockets[link] === socket else { return }
        }
        if readiness.contains(.writable), !socket.flush() { return drop(link) }
        flow.note(link, unsentByteCount: socket.unsentByteCount, sentAt: socket.sentAt)
        if readiness.contains(.readable) || readiness.contains(.peerClosed) || readiness.contains(.failed) {
            receive(link, socket)
            // Packets may have waited for the end of the TLS handshake.
            if socket.transport.tls != nil, sockets[link] === socket, !socket.flush() { drop(link) }
        }
    }

    /// Continues with the links that have more bytes, and tells publishers whether they must wait. Called in each turn.
    ///
    /// - Returns: the longest time until the next call, in milliseconds.
    func continueFlow() -> Int32 {
        let now = Clock.coarseMonotonicMilliseconds()
        port.noteLagging(flow.heldChannels(at: now) { context.state.channelFilter(on: $0) })
        let links = flow.takeUnreadLinks(
            areWorkersCongested: node.core.isCongested,
            deliveryCount: node.core.channels.deliveryCount,
            at: now
        )
        for link in links.sorted() { handle(link, .readable) }
        return !flow.hasUnreadLinks ? .max : links.isEmpty ? 1 : 0
    }

    private func receive(_ link: LinkID, _ socket: BusSocket) {
        guard !flow.postpones(link) else { return }
        var readCount = 0
        while sockets[link] === socket {
            guard readCount < BusFlow.readsPerTurn else { return flow.readLater(link) }
            readCount += 1
            let count = socket.transport.receive(into: &received)
            if count < 0, errno == EINTR { continue }
            if count < 0, errno == EAGAIN { return }
            guard count > 0 else { return drop(link) }
            if !exchange(&socket.hasBytes, with: true), socket.transport.tls == nil,
                Self.tlsRecordTypes.contains(received[0])
            {
                let remedy = "Give all members the same tls-cluster"
                return close(link, warning: "\(socket.peerName) uses TLS, and this node does not. \(remedy)")
            }
            guard socket.hasPackets || checkCertificate(of: link, socket) else { return }
            let packets = packets(in: received[..<count], on: link, socket)
            if !packets.isEmpty, !exchange(&socket.hasPackets, with: true), socket.address == nil,
                let hello = LinkHello(packets)
            {
                return passToGateway(link, socket, hello)
            }
            if !packets.isEmpty { report(.received(packets, on: link)) }
            context.settle()
            if count > Self.heartbeatByteCount, node.core.isCongested { readCount = .max }
        }
    }

    /// Gives a worker the connection on which another member has asked for a link of the gateway.
    private func passToGateway(_ link: LinkID, _ socket: BusSocket, _ hello: LinkHello) {
        guard sockets[link] === socket, let proven = socket.provenSecrets else { return }
        let transport = socket.transport
        let session = hello.isSigned ? socket.session : nil
        let refusal: String? =
            if proven.isEmpty && !transport.isPeerCertified {
                "it has neither cluster-secret nor tls-cluster"
            } else if hello.owner != context.state.myself.id {
                "another node has its address"
            } else if context.state.nodes.index(of: hello.entry).map({ context.state.nodes[$0].isInHandshake }) != false
            {
                "it does not know this node as a member"
            } else { nil }
        if let refusal {
            let frame = LinkHello.refusal(because: refusal)
            _ = socket.send((try? session?.sign(frame)) ?? frame)
            close(link)
        } else {
            sockets[link] = nil
            flow.forget(link)
            port.poller.unwatch(transport.file)
            node.core.post(
                .performWithoutKeys {
                    $0.worker.adoptGatewayLink(transport, from: hello.entry, secrets: proven, signedBy: session)
                },
                to: node.nextWorker()
            )
        }
        report(.linkClosed(link))
    }

    func send(_ packet: [UInt8], on link: LinkID) {
        guard let socket = sockets[link] else { return }
        let limit = configuration.clusterLinkSendBufferLimit
        // A single packet may exceed the default, as long as the link sends it.
        let isOverDefault =
            limit == 0 && socket.unsentByteCount > BusFlow.defaultSendLimit
            && !flow.holdsPublishers(at: Clock.coarseMonotonicMilliseconds())
        guard let bytes = try? socket.session.map({ try $0.sign(packet) }) ?? packet, socket.send(bytes) else {
            return drop(link)
        }
        flow.note(link, unsentByteCount: socket.unsentByteCount, sentAt: socket.sentAt)
        if isOverDefault || limit > 0 && socket.unsentByteCount > limit { report(.linkOverflowed(link)) }
    }
}
