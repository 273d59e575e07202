// Connects the gateway with its worker: passes on the commands of its clients, and serves the remote sessions of other
// nodes.

package import ApusCluster
internal import ApusConfiguration
package import ApusEngine
package import ApusGateway
internal import ApusKeyspace
internal import ApusLink
package import ApusProtocol
internal import ApusStorage
package import ApusSystem
internal import ApusTransactions
internal import Synchronization

extension Worker {
    /// Creates the gateway at its first use, so that it costs nothing on other nodes.
    package func needGateway() -> Gateway {
        if let gateway { return gateway }
        let gateway = Gateway(executor, host: self, clock: node.storage.logicalClock, seed: .random(in: 0 ... .max))
        gateway.settings = configuration.gateway
        self.gateway = gateway
        return gateway
    }

    /// Closes the transactions across shards that their entry nodes have left open. The first worker calls it at each tick.
    func tendTransactions() {
        let inDoubt = core.transactions.tend(on: executor)
        if !inDoubt.isEmpty { needGateway().recover(inDoubt) }
    }

    /// Makes a new connection a client of the gateway.
    func enterGateway(_ client: Client) {
        client.ownTable = node.gatewayTable
        client.role = .gateway(needGateway().makeForwarder(for: client))
    }

    /// Runs the requests of a client of the gateway, until one must be forwarded.
    func run(_ client: Client, _ input: Bytes, through forwarder: Forwarder) -> (
        consumed: Int, interruption: Interruption?
    ) {
        let result = forwarder.run(input)
        // With pending output, the replies of the run take the way through `flush`, which holds them back.
        if forwarder.holdsOutput, !executor.reply.isEmpty { client.queueOutput() }
        return result
    }

    /// Takes over a link that an entry node has opened on the port of the bus.
    ///
    /// - Parameters:
    ///   - secrets: those that the entry node has proved.
    ///   - session: nil if the frames are not signed.
    func adoptGatewayLink(
        _ transport: Transport,
        from entry: NodeID,
        secrets: [[UInt8]],
        signedBy session: SecretSession?
    ) {
        let link = Link(transport)
        let isLocal = Socket.peer(of: transport.file)?.isLoopback == true
        if isLocal { Socket.expectNoCongestion(transport.file) }
        let connection: any LinkConnection = session.map { SignedConnection(link, $0, node.log) } ?? link
        let token = needGateway().accept(connection, from: entry, isLocal: isLocal) { [unowned self] in
            node.busSecrets.withLock { $0.standing(of: secrets) != .invalid }
                && transport.mayBeMember(named: configuration.tls.memberNames)
        }
        if !poller.watch(transport.file, token: token) { link.close() }
    }

    /// Lets the gateway go on. The clients and remote sessions on this worker that it has woken need no turn of their
    /// own.
    @inline(never)
    func continueGateway(_ gateway: Gateway) {
        gateway.continueWork()
        if agenda.hasReadyClients {
            continueReady()
            // The invalidations and the lines of MONITOR leave together with the replies.
            if executor.hasListeners { handleMessages() }
            gateway.continueWork()
        }
        budgetedByteCount.store(gateway.budgetedByteCount, ordering: .relaxed)
        let byteCount = gateway.queuedByteCount
        if byteCount >> 16 != gatewayByteCount.load(ordering: .relaxed) >> 16 {
            gatewayByteCount.store(byteCount, ordering: .relaxed)
        }
    }

    /// Closes a client whose last changes may or may not be lost. The entry node of a remote session tells its client
    /// so.
    func closeUnconfirmed(_ client: Client, because reason: String) {
        client.remote?.end(.lost(reason: reason))
        close(client)
    }

    /// Ends a client's blocking command with this error, or as if it had timed out. Returns false if none waits.
    package func unblock(_ client: Client, error: String?) -> Bool {
        if case .gateway(let forwarder) = client.role { return forwarder.unblock(error: error) }
        return executor.unblock(client) { if let error { $0.error(error) } else { $0.nullArray() } }
    }

    package var gatewayFigures: GatewayFigures { gateway?.figures ?? GatewayFigures() }
    package func resetGatewayStatistics() { gateway?.resetStatistics() }
}

extension Worker: GatewayHost {
    package func openLink(to member: SlotMap.Member, token: Poller.Token) throws(SystemError) -> (
        any LinkConnection, any LinkGreeting
    ) {
        guard let own = core.conditions.current.slotMap?.ownID, !member.host.isEmpty, member.busPort != 0 else {
            throw SystemError("its address is unknown", code: 0)
        }
        // Only its packets tell whether the link can be signed.
        guard member.featureLevel != nil else { throw SystemError("it has not answered on the bus yet", code: 0) }
        let address = SocketAddress(host: member.host, port: member.busPort)
        let link = try Link(to: address, node.encryption.clusterConnector(configuration))
        guard poller.watch(link.transport.file, token: token) else { throw SystemError("epoll_ctl") }
        if address.isLoopback { Socket.expectNoCongestion(link.transport.file) }
        return (
            link, GatewayGreeting(from: own, to: member, on: link, self)
        )
    }

    package func unwatch(_ connection: any LinkConnection) {
        if let link = (connection as? SignedConnection)?.link ?? connection as? Link {
            poller.unwatch(link.transport.file)
        }
    }

    package func profile(of session: Session) -> ClientProfile {
        let client = Client.of(session)
        var profile = ClientProfile(peer: client.peer, local: client.local)
        profile.name = client.name
        profile.clientID = client.callerID
        // The gateway may have TLS although the cluster port has not, or the other way round.
        profile.usesTLS = configuration.port == 0 || client.view.usesTLS && configuration.tls.port != 0
        profile.database = client.database
        profile.version = client.version
        profile.isNoTouch = client.isNoTouch
        profile.isNoEvict = client.isNoEvict
        profile.fieldsets = client.fieldsets.all
        profile.isApplier = client.isApplier
        if let user = client.user {
            profile.user = user.name
            profile.rules = user.isRestricted ? user.rightRules.line : []
        }
        return profile
    }

    package func finishForwarding(for session: Session, with reply: ReplyBuffer) {
        let client = Client.of(session)
        // Without a reply, the job has only prepared a command that is still in the input.
        let isAnswered = !reply.isEmpty || client.input.isEmpty
        executor.endForwarding(of: client, reply)
        clients.noteActivity(of: client)
        send(forwarded: reply, to: client)
        if client.timer.isOpen { isAnswered ? timeWait(of: client) : time(client, as: .queue) }
        if case .gateway(let forwarder) = client.role { fillInput(of: client, upTo: forwarder.wantedInputByteCount) }
        if !client.input.isEmpty || client.isReadable { makeReady(client) } else { noteMemory(of: client) }
    }

    package func send(early reply: ReplyBuffer, to session: Session) { send(forwarded: reply, to: Client.of(session)) }

    package func sendOutput(of session: Session) {
        if case let client = Client.of(session), !client.isClosed { flush(client) }
    }

    package func didBlock(_ session: Session) {
        let client = Client.of(session)
        clients.noteActivity(of: client)
        if client.timer.isOpen { timeWait(of: client) }
        if client.isPeerClosed { makeReady(client) }
    }

    package func closeForOutput(_ session: Session) {
        noteOutputLimit(Client.of(session))
        close(session)
    }

    package func close(_ session: Session) { close(Client.of(session)) }

    package func admit(_ remote: RemoteSession, _ profile: ClientProfile) throws(SessionRefusal) -> Session {
        if profile.onlyListens {
            let client = remote.session.map(Client.of) ?? add(remote, profile)
            (client.name, client.isNoEvict) = (profile.name, true)
            client.obstacles.insert(.unauthenticated)
            return client
        }
        if profile.isApplier, profile.database < core.partitions.databaseCount {
            let client = remote.session.map(Client.of) ?? add(remote, profile)
            (client.name, client.database) = (profile.name, profile.database)
            client.becomeApplier()
            return client
        }
        var name: String { node.log.userData(profile.user.text) }
        guard let user = node.user(named: profile.user) else {
            throw SessionRefusal(
                "NOPERM The node of the keys has no user \(name). ACL SETUSER on the gateway creates it on all nodes"
            )
        }
        guard profile.database < core.partitions.databaseCount else {
            throw SessionRefusal(
                "ERR DB index is out of range on the node of the keys. Its cluster-databases is smaller"
            )
        }
        var entryUser: User?
        if !profile.rules.isEmpty, profile.rules != user.rightRules.line {
            entryUser = User(name: user.name, rights: profile.rules, RuleContext(core.table, configuration))
            guard entryUser != nil else {
                throw SessionRefusal("NOPERM The node of the keys cannot apply the rules of user \(name)")
            }
        }
        let client = remote.session.map(Client.of) ?? add(remote, profile)
        client.secondUser = entryUser
        client.setUser(user, isAuthenticated: true)
        client.name = profile.name
        client.database = profile.database
        client.version = profile.version
        client.isNoTouch = profile.isNoTouch
        client.isNoEvict = profile.isNoEvict
        client.fieldsets = Fieldsets(profile.fieldsets)
        clients.noteActivity(of: client)
        return client
    }

    private func add(_ remote: RemoteSession, _ profile: ClientProfile) -> Client {
        let client = Client(id: node.nextClientID(), worker: index, remote, profile, now: executor.now)
        client.ownTable = node.gatewayTable
        client.isDebugger = configuration.debugCommandPermission.allows(isLocal: client.isLocal)
        clients.add(client)
        node.clientWorkers.withLock { $0[client.id] = index }
        return client
    }

    package func remoteIsReadable(_ session: Session) {
        let client = Client.of(session)
        client.isReadable = true
        makeReady(client)
    }

    package func remoteIsWritable(_ session: Session) {
        let client = Client.of(session)
        flush(client)
        if !client.isClosed, !client.waitsForLink, client.isReadable || !client.input.isEmpty { makeReady(client) }
    }

    package func worker(ofTrackingTarget id: Int64) -> Int? {
        guard let worker = node.clientWorkers.withLock({ $0[id] }) else { return nil }
        core.post(.performWithoutKeys { $0.worker.clients[id]?.isTrackingTarget = true }, to: worker)
        return worker
    }
}

extension Client {
    /// - Precondition: the session is a client, as all of the gateway are.
    fileprivate static func of(_ session: Session) -> Client { unsafe unsafeDowncast(session, to: Client.self) }
}
