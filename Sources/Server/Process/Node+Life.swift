// Starts a node with its sockets, threads and PID file, and handles its signals.

internal import CSystem
internal import Cluster
internal import Configuration
internal import Engine
internal import Glibc
internal import Keyspace
internal import Protocol
internal import Synchronization

extension Node {
    /// Opens the listening sockets, starts the workers and the loading, and handles signals until the process ends.
    func run(_ configuration: Configuration, warnings: [String]) -> Never {
        var configuration = configuration
        var signals = Self.handledSignals()
        unsafe pthread_sigmask(SIG_BLOCK, &signals, nil)
        signal(SIGPIPE, SIG_IGN)
        signal(SIGHUP, SIG_IGN)
        signal(SIGXFSZ, SIG_IGN)  // A write beyond `ulimit -f` fails like one on a full disk.

        // TLS is configured before the start is logged, because some tools connect as soon as the log shows the process
        // id.
        guard encryption.configure(configuration.tls) else {
            log.warning("Failed to configure TLS. Check logs for more info.")
            exit(1)
        }
        logStart(configuration, warnings)
        supervisor.reportStart(log)
        oomScore.adopt(configuration)
        stallReporter.adopt(configuration, log)
        adjustFileLimit(&configuration)
        listenAtStart(configuration)
        core.memory.noteBase(apus_allocated_bytes(), isFirst: true)
        workers[0].executor.withPartitions(core.partitions.all) { storage.beginLoading(workers[0].executor) }
        for worker in workers { Thread.start("worker-\(worker.index)") { worker.run() } }
        Thread.start("migration") { [migrationThread] in migrationThread.run() }
        log.notice("Server initialized")
        Thread.start("loading") { [self, configuration] in load(configuration) }
        handleSignals(&signals)
    }

    /// Loads the files, and then serves their data. Thread: `loading`.
    private func load(_ configuration: Configuration) {
        let savedAt = storage.timeOfFiles(configuration).flatMap(ContactStamp(configuration).limit)
        storage.loadAtStart(configuration)
        reportLoadedSlots(savedAt: savedAt)
        reportLoadedPosition()
        storage.restoreHistory()
        storage.endLoading()
        if let primary = configuration.primary {
            replication.follow(SocketAddress(host: primary.host, port: primary.port))
        }
        reportReadiness(configuration)
    }

    /// Tells the service manager that the node is ready, and logs the lines that tools wait for before they connect.
    private func reportReadiness(_ configuration: Configuration) {
        supervisor.reportReadiness(log)
        if configuration.port != 0 { log.notice("Ready to accept connections tcp") }
        if configuration.tls.port != 0 { log.notice("Ready to accept connections tls") }
        if !configuration.unixSocket.isEmpty { log.notice("Ready to accept connections unix") }
        if configuration.shownPort == 0, configuration.unixSocket.isEmpty { log.notice("Ready to accept connections") }
    }

    private static func handledSignals() -> sigset_t {
        var signals = sigset_t()
        unsafe sigemptyset(&signals)
        unsafe sigaddset(&signals, SIGTERM)
        unsafe sigaddset(&signals, SIGINT)
        return signals
    }

    /// Waits for SIGTERM and SIGINT, which start a shutdown. During that shutdown, SIGINT ends the process at once.
    private func handleSignals(_ signals: inout sigset_t) -> Never {
        while true {
            var received: Int32 = 0
            unsafe sigwait(&signals, &received)
            if isEnding.exchange(true, ordering: .relaxed) {
                guard received == SIGINT else { continue }
                log.warning("You insist... exiting now.")
                ReplacementFile.removeIncomplete()
                _exit(1)
            }
            log.warning("Received \(received == SIGINT ? "SIGINT" : "SIGTERM") scheduling shutdown...")
            let configuration = configuration.current
            let options = received == SIGINT ? configuration.shutdownOnSIGINT : configuration.shutdownOnSIGTERM
            core.post(.perform { $0.worker.node.shutDownWhenPossible(options, $0) }, to: 0)
        }
    }

    // MARK: Start

    private func logStart(_ configuration: Configuration, _ warnings: [String]) {
        log.notice("oO0OoO0OoO0Oo \(Product.name) is starting oO0OoO0OoO0Oo")
        log.notice(
            "\(Product.name) version=\(Product.version), bits=64, compatible with Redis \(configuration.compatibleVersion.text), "
                + "pid=\(getpid()), just started"
        )
        let mode = core.isClusterEnabled ? "cluster" : "standalone"
        if configuration.logFormat == .legacy, configuration.alwaysShowsLogo || log.goesToTerminal {
            log.picture(Logo(mode: mode, port: configuration.shownPort, workerCount: workers.count).text)
        } else {
            log.notice(
                "Running mode=\(mode), port=\(configuration.shownPort), workers=\(workers.count). PID: \(getpid())"
            )
        }
        for warning in warnings { log.warning(warning) }
    }

    /// Raises the limit of open files for `maxclients`, or reduces `maxclients` if the system refuses.
    private func adjustFileLimit(_ configuration: inout Configuration) {
        guard !raiseFileLimit(for: configuration.maxClients) else { return }
        let most = mostClients
        guard most > 0 else {
            log.warning(
                "Your current 'ulimit -n' of \(most + Self.reservedFiles) is not enough for the server to start. "
                    + "Please increase your open file limit to at least \(Self.reservedFiles + 1). Exiting."
            )
            exit(1)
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

    private func giveUpListening(on port: Int, _ kind: Listeners.Kind = .tcp) -> Never {
        log.warning("Failed listening on port \(port) (\(kind)), aborting.")
        exit(1)
    }

    private func listenOnUnixSocket(_ configuration: Configuration) {
        let (path, group) = (configuration.unixSocket, configuration.unixSocketGroup)
        do throws(SystemError) {
            let mode = UInt32(configuration.unixSocketMode)
            let file = try Socket.listen(path: path, permissions: mode, backlog: configuration.tcpBacklog)
            if !group.isEmpty { try Files.setGroup(of: path, to: group) }
            listeners.add([file], kind: .unix)
        } catch {
            log.warning("Failed opening Unix socket: \(error)")
            exit(1)
        }
    }

    private func listenAtStart(_ configuration: Configuration) {
        for (port, kind) in configuration.clientPorts {
            guard let files = try? tcpListeners(on: port, configuration) else { giveUpListening(on: port, kind) }
            listeners.add(files, kind: kind)
        }
        if !configuration.unixSocket.isEmpty { listenOnUnixSocket(configuration) }
        if listeners.tokens.isEmpty, !configuration.clientPorts.isEmpty {
            log.warning("Configured to not listen anywhere, exiting. This machine has none of the addresses of 'bind'.")
            exit(1)
        }
        if let cluster {
            let thread = makeClusterThread(cluster, configuration)
            let bus = configuration.busPort
            guard bus != 0 else {
                log.warning(
                    "Cluster bus port number is too high: the port must be lower than 55536, or cluster-port be set."
                )
                exit(1)
            }
            guard let files = try? tcpListeners(on: bus, configuration) else { giveUpListening(on: bus) }
            busListeners?.add(files, kind: .tcp)
            warnOfOpenBus(configuration)
            thread.open()
            Thread.start("cluster") { thread.run() }
        }
    }

    // MARK: PID file

    func writePIDFile(_ configuration: Configuration) {
        guard !configuration.pidFilePath.isEmpty else { return }
        do throws(SystemError) {
            let (path, text) = (configuration.pidFilePath, Array("\(getpid())\n".utf8))
            if (try? Files.replace(path, with: text, syncing: false)) == nil { try Files.overwrite(path, with: text) }
            isPIDFileWritten.store(true, ordering: .relaxed)
        } catch {
            log.warning("Failed to write PID file: \(error.reason)")
        }
    }
}
