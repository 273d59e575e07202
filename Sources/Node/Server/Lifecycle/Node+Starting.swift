// Starts a node: checks its configuration, opens its sockets, starts its threads, and loads its files.

internal import ApusArchiver
internal import ApusCluster
internal import ApusColdValues
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusEngine
internal import ApusKeyspace
internal import ApusStorage
package import ApusSystem
internal import Glibc
internal import Synchronization

extension Node {
    /// Reads the shared entries, the users and the certificates.
    package func loadCredentials() throws(StartFailure) {
        let configuration = configuration.current
        do throws(Refusal) {
            let table = cluster == nil ? SharedTable() : try SharedStateFile(configuration).load()
            sharedState.table.withLock { $0 = table }
        } catch {
            throw StartFailure(error.reason)
        }
        do throws(Refusal) { try loadUsers(configuration) } catch {
            throw StartFailure(
                "Aborting \(Product.name) startup because of ACL errors: \(error.reason)",
                isForTerminal: true
            )
        }
        do throws(TLSError) { try encryption.configure(configuration.tls) } catch {
            throw StartFailure("Failed to configure TLS. Check logs for more info.", cause: error.description)
        }
    }

    /// Opens the listening sockets, and starts the workers and the loading. The host learns when the node is ready.
    ///
    /// - Parameters:
    ///   - chosen: sockets that were opened in advance.
    ///   - didListen: called when the node has its ports and its nodes.conf, so that it is no second start of a server.
    package func start(
        listeningOn chosen: ChosenPorts = ChosenPorts(),
        didListen: () -> Void = {}
    ) throws(StartFailure) {
        var configuration = configuration.current
        for risk in configuration.risks { log.warning(risk.warning) }
        try adjustFileLimit(&configuration)
        try listenForClients(configuration, chosen)
        if let cluster {
            try startClusterThread(cluster, configuration, chosen)
        } else {
            let files = StrayFiles(configuration, storage.readingRules(configuration), log)
            do throws(StrayFiles.Failure) { try files.keepPartsWithoutManifest() } catch {
                guard !configuration.isAppendOnly else { throw StartFailure(error.text) }
                log.warning(error.text)
            }
        }
        didListen()
        try startWorkers()
        guard migrationThread.start(lifecycle) else { throw StartFailure(lackingThread: "migration") }
        log.notice("Server initialized")
        guard lifecycle.start("loading", { [self, configuration] in load(configuration) }) else {
            throw StartFailure(lackingThread: "loading")
        }
    }

    /// The node is loading afterwards. A tool that replays a log needs no more than this.
    package func startWorkers() throws(StartFailure) {
        try coldStorage.start(lifecycle)
        core.memory.noteBase(host.heapByteCount ?? 0, isFirst: true)
        workers[0].executor.withPartitions(core.partitions.all) { storage.beginLoading(workers[0].executor) }
        for worker in workers where !worker.start() { throw StartFailure(lackingThread: "worker-\(worker.index)") }
    }

    /// Loads the files, and then serves their data. Thread: `loading`.
    private func load(_ configuration: Configuration) {
        let savedAt = storage.timeOfFiles(configuration).flatMap(ContactStamp(configuration).limit)
        do throws(LoadingFailure) { try storage.loadAtStart(configuration) } catch {
            guard !lifecycle.hasEnded else { return }
            log.warning("Fatal error loading the DB, check server logs. Exiting. \(error)")
            return lifecycle.end(failure: "The data cannot be loaded: \(error)")
        }
        reportLoadedSlots(savedAt: savedAt)
        reportLoadedPosition()
        storage.restoreHistory { [self] in archiver.dataWereLoaded(configuration, $0) }
        // A replica has its role before it serves, or it would confirm writes that its primary then discards.
        let primary = configuration.primary.map { SocketAddress(host: $0.host, port: $0.port) }
        storage.endLoading { [self] executor in
            if primary != nil { replication.switchRole(to: primary, nil, executor, asksForPromotion: false) }
        }
        core.post(.perform { [self] in archiver.adopt($0.worker.configuration, $0) }, to: 0)
        reportReadiness(configuration)
    }

    /// Tells the host that the node is ready, and logs the lines that tools wait for before they connect.
    private func reportReadiness(_ configuration: Configuration) {
        host.nodeIsReady()
        if configuration.port != 0 { log.notice("Ready to accept connections tcp") }
        if configuration.tls.port != 0 { log.notice("Ready to accept connections tls") }
        if !configuration.unixSocket.isEmpty { log.notice("Ready to accept connections unix") }
        if configuration.shownPort == 0, configuration.unixSocket.isEmpty { log.notice("Ready to accept connections") }
    }

    /// Raises the limit of open files for `maxclients`, or reduces `maxclients` if the system refuses.
    private func adjustFileLimit(_ configuration: inout Configuration) throws(StartFailure) {
        guard !raiseFileLimit(for: configuration.maxClients) else { return }
        let most = mostClients
        guard most > 0 else {
            throw StartFailure(
                "Your current 'ulimit -n' of \(most + Self.reservedFiles) is not enough for the server to start. "
                    + "Please increase your open file limit to at least \(Self.reservedFiles + 1). Exiting."
            )
        }
        log.warning(
            "You requested maxclients of \(configuration.maxClients) requiring at least "
                + "\(configuration.maxClients + Self.reservedFiles) max file descriptors. Server can't set maximum open "
                + "files because of OS error; maxclients has been reduced to \(most)."
        )
        configuration.maxClients = most
        let reduced = configuration
        self.configuration.withLock { $0 = reduced }
        for worker in workers { worker.configurationDidChange(reduced) }
    }

    // MARK: Listening

    private func sockets(
        on port: Int,
        _ kind: Listeners.Kind,
        _ configuration: Configuration,
        _ chosen: ChosenPorts
    ) throws(StartFailure) -> [Int32] {
        if let files = chosen.take(port) { return files }
        do throws(SystemError) { return try Listeners.open(on: port, configuration, log) } catch {
            throw StartFailure("Failed listening on port \(port) (\(kind)), aborting.", cause: error.description)
        }
    }

    private func listenOnUnixSocket(_ configuration: Configuration) throws(StartFailure) {
        let (path, group) = (configuration.unixSocket, configuration.unixSocketGroup)
        do throws(SystemError) {
            let mode = UInt32(configuration.unixSocketMode)
            let file = try Socket.listen(path: path, permissions: mode, backlog: configuration.tcpBacklog)
            listeners.add([file], kind: .unix, path: path)
            if !group.isEmpty { try Files.setGroup(of: path, to: group) }
        } catch {
            throw StartFailure("Failed opening Unix socket: \(error)")
        }
    }

    private func listenForClients(_ configuration: Configuration, _ chosen: ChosenPorts) throws(StartFailure) {
        for (port, kind) in configuration.clientPorts {
            listeners.add(try sockets(on: port, kind, configuration, chosen), kind: kind)
        }
        if !configuration.unixSocket.isEmpty { try listenOnUnixSocket(configuration) }
        if listeners.tokens.isEmpty, !configuration.clientPorts.isEmpty {
            throw StartFailure(
                "Configured to not listen anywhere, exiting. This machine has none of the addresses of 'bind'."
            )
        }
    }

    private func startClusterThread(
        _ cluster: ClusterPort,
        _ configuration: Configuration,
        _ chosen: ChosenPorts
    ) throws(StartFailure) {
        let thread = try makeClusterThread(cluster, configuration)
        guard configuration.busPort != 0 else {
            throw StartFailure(
                "Cluster bus port number is too high: the port must be lower than 55536, or cluster-port be set."
            )
        }
        busListeners?.add(try sockets(on: configuration.busPort, .tcp, configuration, chosen), kind: .tcp)
        warnOfOpenBus(configuration)
        warnOfSecretFile(configuration)
        thread.open()
        guard thread.start() else { throw StartFailure(lackingThread: "cluster") }
    }
}
