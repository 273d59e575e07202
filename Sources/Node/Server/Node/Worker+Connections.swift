// Accepts a worker's clients, reads and runs their requests, and closes them.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusGateway
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import CApusSystem
internal import Glibc
internal import Synchronization

extension Worker {
    // MARK: Accepting

    /// Accepts waiting connections, and distributes them to the workers. Only the first worker gets these events.
    func acceptClients(from token: Poller.Token) {
        guard !acceptor.isPaused(token) else { return }
        let keepAlive = configuration.tcpKeepAliveSeconds
        for count in 1... {
            do {
                guard let (file, kind) = try node.listeners.accept(token, keepAlive: keepAlive) else { return }
                distribute(file, kind)
                let limit = kind.isEncrypted ? configuration.tlsConnectionsPerTurn : configuration.connectionsPerTurn
                if count >= limit { break }
            } catch {
                // The poller reports only new connections. The waiting ones are accepted later by `tick`, when
                // descriptors are free again.
                acceptor.noteFailure()
                return node.log.warning("Accepting client connection: \(error.reason)")
            }
        }
        // More connections may wait, and the poller reports them only once.
        acceptor.pause(token)
        core.post(.performWithoutKeys { $0.worker.continueAccepting(from: token) }, to: index)
    }

    private func continueAccepting(from token: Poller.Token) {
        acceptor.resume(token)
        acceptClients(from: token)
    }

    /// Passes a new connection to the next worker, after its handshake if it uses TLS.
    private func distribute(_ file: Int32, _ kind: Listeners.Kind) {
        let target = node.nextWorker()
        if kind.isEncrypted {
            let spare = kind.isOfGateway ? 0 : SparePlaces.count.strangers
            let room = max(0, configuration.maxClients - node.connectedClientCount) + spare
            node.encryption.secureClient(file, of: target, room: room) { [core] transport in
                core.post(.performWithoutKeys { $0.worker.adopt(transport, kind) }, to: target)
            }
        } else if target == index {
            adopt(Transport(file: file), kind)
        } else {
            core.post(
                .performWithoutKeys { $0.worker.adopt(Transport(file: file), kind) },
                to: target
            )
        }
    }

    private func adopt(_ transport: Transport, _ kind: Listeners.Kind) {
        let (file, isUnixSocket) = (transport.file, kind == .unix)
        let unixAddress = SocketAddress(host: configuration.unixSocket, port: 0)
        guard let peer = isUnixSocket ? unixAddress : Socket.peer(of: file),
            let local = isUnixSocket ? unixAddress : Socket.local(of: file)
        else {
            Glibc.close(file)
            return
        }
        let obstacle = kind.isOfGateway ? core.conditions.current.slotMap.flatMap(Gateway.refusal) : nil
        let refusal = obstacle ?? node.refusal(of: peer, isUnixSocket: isUnixSocket, configuration)
        let hasPlace = refusal == nil && node.takePlace(for: peer, configuration)
        if let refusal = refusal ?? (hasPlace || !kind.isOfGateway ? nil : tooManyClientsText) {
            traffic.noteRefused()
            transport.offer("-\(refusal)\r\n")
            return transport.close()
        }
        if !isUnixSocket, peer.isLoopback { Socket.expectNoCongestion(file) }
        guard let client = add(transport, peer: peer, local: local, isUnixSocket: isUnixSocket, hasPlace: hasPlace)
        else { return }
        if !hasPlace {
            sparePlaces.add(client)
            clearSparePlaces()
        }
        if kind.isOfGateway { enterGateway(client) }
        if let tls = transport.tls {
            authenticate(client, byCertificateOf: tls)
            // The first request may have come with the handshake. No event reports it.
            client.isReadable = true
            makeReady(client)
        }
        noteMemory(of: client)
    }

    private var tooManyClientsText: String {
        CommandRefusal.tooManyClients(isClusterEnabled: core.isClusterEnabled).text
    }

    /// Refuses the connections that have lost their spare places.
    func clearSparePlaces() {
        for client in sparePlaces.takeSurplus(at: executor.now) {
            traffic.noteRefused()
            if !client.hasOutput, !client.awaitsReply { client.transport.offer("-\(tooManyClientsText)\r\n") }
            kill(client)
        }
    }

    package func noteRefusedConnection() { traffic.noteRefused() }

    /// Takes over a connection of the program around the node. The rules for strangers do not apply to it.
    ///
    /// - Returns: the id of the new client.
    func adoptInProcess(_ transport: Transport) -> Int64? {
        node.clientDidOpen()
        let client = add(transport, peer: .inProcess, local: .inProcess, isUnixSocket: true)
        client?.setUser(node.defaultUser, isAuthenticated: true)
        client?.version = 3
        return client?.id
    }

    /// Takes over a connection that the HTTP port has opened for `peer`. That port has its own limit of connections, so
    /// a node that has reached `maxclients` can still be watched.
    func adoptVisitor(_ transport: Transport, peer: SocketAddress, local: SocketAddress, _ view: ClientView) {
        node.clientDidOpen()
        _ = add(transport, peer: peer, local: local, isUnixSocket: false, view: view)
    }

    /// Returns the new client; nil if the poller refuses it.
    ///
    /// - Parameter hasPlace: whether the node has counted it towards `maxclients`.
    private func add(
        _ transport: Transport,
        peer: SocketAddress,
        local: SocketAddress,
        isUnixSocket: Bool,
        view: ClientView? = nil,
        hasPlace: Bool = true
    ) -> Client? {
        let client = Client(
            id: node.nextClientID(),
            worker: index,
            transport: transport,
            peer: peer,
            local: local,
            isUnixSocket: isUnixSocket,
            view: view,
            now: executor.now,
            isAuthenticated: false
        )
        client.hasPlace = hasPlace
        resetUser(of: client)
        client.isDebugger = configuration.debugCommandPermission.allows(isLocal: client.isLocal)
        traffic.noteAccepted()
        guard poller.watch(transport.file, token: client.token) else {
            Glibc.close(transport.file)
            if hasPlace { node.clientDidClose() }
            return nil
        }
        clients.add(client)
        node.clientWorkers.withLock { $0[client.id] = index }
        return client
    }

    // MARK: Events

    @inline(__always)
    func handle(_ client: Client, _ readiness: Poller.Readiness) {
        // Messages that were published before the client's next command must come before its reply.
        if client.mayGetPushes { handleMessages() }
        guard !client.isClosed else { return }
        if readiness.contains(.peerClosed) || readiness.contains(.failed) { client.peerDidClose() }
        if readiness.contains(.urgent) { client.hasSentUrgentData = true }
        if readiness.contains(.readable) || client.isPeerClosed { client.isReadable = true }
        if readiness.contains(.writable), client.isReplica { client.replica?.isSocketFull = false }
        if readiness.contains(.writable), client.hasOutput {
            flush(client, inPieces: true)
            if client.isClosed { return }
        }
        if client.isReadable { serve(client) }
    }

    /// Continues with a client that has more to do, or that was suspended.
    func continueServing(_ client: Client) {
        if client.hasOutput { flush(client, inPieces: true) }
        if client.isClosed { return }
        if client.obstacles.contains(.closing), !client.hasOutput, !client.awaitsReply { return close(client) }
        noteMemory(of: client)
        if client.isClosed { return }
        if !client.input.isEmpty, !isHeld(client) { runKept(client) }
        if !client.isClosed, client.isReadable { serve(client) }
    }

    /// Whether the worker must not read from a client now, because a command or reply waits, or it is closing.
    private func isHeld(_ client: Client) -> Bool {
        client.suspension != nil || client.held != nil || client.obstacles.contains(.closing) || client.waitsForLink
    }

    /// Reads and runs requests.
    private func serve(_ client: Client) {
        if client.obstacles.contains(.killed) { return close(client) }
        if isHeld(client) {
            // Read nothing now; only check whether the connection must be closed.
            client.timer.noteUnreadInput(at: housekeeping.turnStartTicks)
            let isDone = !client.hasOutput && !client.awaitsReply
            let isLeft = client.isPeerClosed && client.endsWithPeer
            if isLeft || client.obstacles.contains(.closing) && isDone { close(client) }
            return
        }
        if client.hasDeferredRequests { return makeReady(client) }
        let wanted =
            client.input.isEmpty
            ? Self.readByteCount : client.partial.readSize(having: client.input.count, usual: Self.readByteCount)
        let count: Int
        if client.input.isEmpty {
            count = unsafe client.receive(into: readBuffer, capacity: wanted)
            if count > 0 { received(client, count, wanted: wanted) }
            if count == wanted, client.isRouted, client.database != 0 {
                client.input.append(unsafe Bytes(base: readBuffer, count: count))
                runKept(client)
            } else if count > 0 {
                runFresh(client, unsafe Bytes(base: readBuffer, count: count))
            }
        } else {
            client.input.reserve(max(wanted, client.partial.room(having: client.input.count)))
            // The memory is counted now, because the read may find nothing, and bytes are removed after they have run.
            noteMemory(of: client)
            if client.isClosed { return }
            count = unsafe client.input.fill(atMost: wanted) { unsafe client.receive(into: $0, capacity: $1) }
            if count > 0 { received(client, count, wanted: wanted) }
            if count > 0 { runKept(client) }
        }
        guard !client.isClosed else { return }
        if count == 0 || (count < 0 && errno != EAGAIN && errno != EINTR) {
            flush(client)  // The client may still read the rest of a reply that leaves in pieces.
            return close(client)
        }
        if count < 0 {
            client.isReadable = false
            client.timer.noteEmptySocket()
        }
        if client.isEncrypted, client.transport.tls?.hasMoreInput == true { client.isReadable = true }
        if client.isReadable, !isHeld(client) { makeReady(client) }
    }

    /// Reads what has arrived, without running it. `serve` finds an error or the end of the stream later.
    func fillInput(of client: Client, upTo byteCount: Int) {
        // In its socket, the input does not count towards the limit at which clients are closed.
        guard byteCount > 0, configuration.maxMemoryClients == .bytes(0) else { return }
        while client.isReadable, !client.isClosed,
            case let wanted = min(byteCount - client.input.count, Self.readByteCount), wanted > 0
        {
            client.input.reserve(wanted)
            let count = unsafe client.input.fill(atMost: wanted) { unsafe client.receive(into: $0, capacity: $1) }
            guard count > 0 else { return }
            received(client, count, wanted: wanted)
            if client.isEncrypted, client.transport.tls?.hasMoreInput == true { client.isReadable = true }
        }
    }

    @inline(__always)
    private func received(_ client: Client, _ count: Int, wanted: Int) {
        // A short read has emptied the socket. The end of the stream may still follow, and a read stops at urgent data.
        client.isReadable = count == wanted || client.isPeerClosed || client.hasSentUrgentData
        client.receivedByteCount &+= Int64(count)
        traffic.noteRead(byteCount: count)
        client.lastInteraction = executor.now
        noteArrival(on: client)
    }

    func makeReady(_ client: Client) { agenda.makeReady(client) }

    // MARK: Running

    @inline(__always)
    private func run(_ client: Client, _ input: Bytes) -> (consumed: Int, interruption: Interruption?) {
        client.timer.beginRun(at: apus_ticks(), requests.microsecondsPerTick)
        if client.isRouted, case .gateway(let forwarder) = client.role {
            return run(client, input, through: forwarder)
        }
        if executor.isStalled {
            return client.sendsChanges ? (0, .postponed(.busy)) : executor.runWhileStalled(client, input)
        }
        return client.sendsChanges ? runChanges(of: client, input) : executor.run(client, input)
    }

    private func runChanges(of client: Client, _ input: Bytes) -> (consumed: Int, interruption: Interruption?) {
        guard case .primary(let primary) = client.role else { return runImport(of: client, input) }
        return applyChanges(of: primary, on: client, input)
    }

    /// Runs bytes from the read buffer, and keeps only those that cannot run yet.
    @inline(__always)
    private func runFresh(_ client: Client, _ input: Bytes) {
        client.borrowedByteCount = input.count
        let (consumed, interruption) = run(client, input)
        client.borrowedByteCount = 0
        if consumed < input.count { client.input.append(input[consumed..<input.count]) }
        finish(client, interruption)
    }

    /// Runs the requests in the client's own query buffer.
    private func runKept(_ client: Client) {
        // Each part of a pipeline in a single-shard database would wait for the write quorum.
        if client.isRouted, let gateway {
            fillInput(of: client, upTo: gateway.wantedInputByteCount(in: client.database))
        }
        let (consumed, interruption) = run(client, client.input.bytes)
        // Closing frees the query buffer. The primary's connection is closed if a confirmation cannot be sent.
        guard !client.isClosed else { return executor.reply.clear() }
        client.input.consume(consumed)
        finish(client, interruption)
    }

    private func finish(_ client: Client, _ interruption: Interruption?) {
        clients.noteActivity(of: client)
        client.wasInterrupted = interruption != nil
        if executor.hasRecordedInRun { client.changeOffset = node.storage.changeLog.endOffset }
        sendReplies(to: client, mayWait: (agenda.hasEvents || client.cachesKeys) && interruption == nil)
        pushDeferred(to: client)
        if client.isClosed { return }
        // A ready client is counted in the next turn, after the replies that wait for it were sent.
        if !client.isReady { noteMemory(of: client) }
        if client.isClosed { return }
        switch interruption {
        case .mustSendReplies: makeReady(client)
        case .postponed(let reason):
            executor.suspend(client, for: .postponed(reason))
            fallthrough
        case .suspended: if client.isPeerClosed, client.endsWithPeer { close(client) }
        case .elsewhere:
            client.input.release()
            client.remote?.dropRequests()
        case .closes:
            client.obstacles.insert(.closing)
            if !client.hasOutput || client.obstacles.contains(.killed) { close(client) }
        case nil: checkQueryLimit(client)
        }
        timeRun(of: client, isInterrupted: interruption != nil)
    }

    private func checkQueryLimit(_ client: Client) {
        // As in Redis 8 and Valkey, the commands of a transaction count, too.
        let queued = client.obstacles.contains(.transaction) && !executor.followsRedis70 ? client.transaction : nil
        let byteCount = client.input.count + (queued?.byteCount ?? 0)
        guard byteCount > executor.settings.queryBufferByteCount, !client.sendsChanges, !client.isApplier else {
            return
        }
        traffic.noteDisconnection(for: .query)
        node.log.warning(
            "Closing client that reached max query buffer length: \(client.description(for: node.log)) (qbuf initial bytes: "
                + "\(node.log.userData(quoted(client.input.bytes, limit: 64))))"
        )
        close(client)
    }

    // MARK: Closing

    /// Closes a client's connection at once, or after its running command.
    func kill(_ client: Client) {
        guard executor.session !== client else {
            client.obstacles.insert(.killed)
            return
        }
        close(client)
    }

    /// Closes a connection because of a command of `caller`. The caller itself gets its reply first.
    package func dismiss(_ client: Client, by caller: Int64) {
        guard client.id != caller else {
            client.obstacles.insert(.closing)
            return
        }
        sendWaitingReplies(to: client)
        close(client)
    }

    package func close(_ client: Client) {
        guard !client.isClosed else { return }
        guard !mustOutliveStall(client) else {
            return core.post(.perform { [id = client.id] in $0.worker.clients[id].map($0.worker.close) }, to: index)
        }
        if client.timer.isOpen { endRequests(of: client) }
        client.isClosed = true
        if client.waitsForConfirmation { node.storage.confirmationWaits.remove(client.id) }
        executor.abandon(client)
        clients.remove(client)
        node.clientWorkers.withLock { $0[client.id] = nil }
        core.memory.clientsDidGrow(by: client.countedMoveByteCount - client.countedByteCount)
        core.memory.moveBuffersDidGrow(by: -client.countedMoveByteCount)
        if client.isMonitor { removeMonitor(client) }
        switch client.role {
        case .ordinary, .exportTarget: break
        case .replica: unregister(client)
        case .primary(let primary): primaryDidClose(client, primary.link)
        case .importSource(let current): node.slotMigrations.abandonImport(current.migration, .lostSource)
        case .gateway(let forwarder): forwarder.close()
        case .remote(let remote): remote.end(.killed)
        }
        // Events may refer to the object until the turn ends. Its query and reply buffers are freed now.
        client.discardOutput()
        client.input.release()
        guard client.remote == nil else { return }
        poller.unwatch(client.file)
        if case .exportTarget = client.role, !client.obstacles.contains(.killed) {
            node.slotMigrations.answerRequests(on: client.transport)
        } else if isDrainingGateway, client.forwarder != nil, !client.isPeerClosed {
            lingering.add(client.transport)
        } else {
            client.transport.close()
        }
        if client.hasPlace { node.clientDidClose() }
    }

    // MARK: Monitors

    /// - Parameter client: nil for a command of an append-only file, which has no effect.
    package func addMonitor(_ client: Client?) {
        guard let client, !client.isMonitor else { return }
        client.isMonitor = true
        client.obstacles.insert(.onlyListens)
        let address = client.sessionAddress
        let seesCluster = client.isRemote || client.isRouted && gateway?.showsCluster == true
        core.conditions.change { $0.monitors.append((address, seesCluster ? .share : .node)) }
        if seesCluster { client.forwarder?.setMonitoring(true) }
    }

    package func removeMonitor(_ client: Client) {
        guard client.isMonitor else { return }
        client.isMonitor = false
        client.obstacles.remove(.onlyListens)
        let address = client.sessionAddress
        core.conditions.change { $0.monitors.removeAll { $0.address == address } }
        client.forwarder?.setMonitoring(false)
    }
}

extension Executor {
    /// The worker that the executor belongs to.
    package var worker: Worker { unsafe unsafeDowncast(host, to: Worker.self) }
}
