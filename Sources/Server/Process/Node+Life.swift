// Starts a node and handles its signals. Also sets up the listening sockets, the limit of open files and the PID file.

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

        // TLS is configured before the start is logged, because some tools connect as soon as the log shows the process
        // id.
        guard configureTLS(configuration.tls) else {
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
        workers[0].executor.withPartitions(core.partitions.all) { beginLoading(workers[0].executor) }
        for worker in workers { Thread.start("worker-\(worker.index)") { worker.run() } }
        Thread.start("migration") { [migrationThread] in migrationThread.run() }
        log.notice("Server initialized")
        Thread.start("loading") { [self, configuration] in loadAtStart(configuration) }
        handleSignals(&signals)
    }

    /// Tells the service manager that the node is ready, and logs the lines that tools wait for before they connect.
    func reportReadiness(_ configuration: Configuration) {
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
            let configuration = configuration.withLock { $0 }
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

    /// The number of descriptors that are reserved in addition to those for clients.
    private static let reservedFiles = 32

    /// Raises the limit of open files if necessary. Returns false if the system refuses.
    func raiseFileLimit(for clients: Int) -> Bool {
        var limit = rlimit()
        let wanted = rlim_t(clamping: clients) + rlim_t(Self.reservedFiles)
        guard unsafe getrlimit(__rlimit_resource_t(7), &limit) == 0 else { return false }
        guard limit.rlim_cur < wanted else { return true }
        var raised = rlimit(rlim_cur: wanted, rlim_max: max(limit.rlim_max, wanted))
        if unsafe setrlimit(__rlimit_resource_t(7), &raised) == 0 { return true }
        // Without privileges, the process can still use its hard limit.
        limit.rlim_cur = limit.rlim_max
        unsafe setrlimit(__rlimit_resource_t(7), &limit)
        return false
    }

    /// The number of clients that the current limit of open files allows.
    var mostClients: Int {
        var limit = rlimit()
        unsafe getrlimit(__rlimit_resource_t(7), &limit)
        return max(1, Int(clamping: limit.rlim_cur) - Self.reservedFiles)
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
        if configuration.isClusterEnabled {
            let thread = makeClusterThread(configuration)
            cluster = thread.port
            let bus = Int(ClusterConfiguration(configuration).listeningBusPort)
            guard bus != 0 else {
                log.warning(
                    "Cluster bus port number is too high: the port must be lower than 55536, or cluster-port be set."
                )
                exit(1)
            }
            do throws(SystemError) {
                try thread.open(hosts: configuration.binds, port: bus, ListeningOptions(configuration))
            } catch {
                giveUpListening(on: bus)
            }
            Thread.start("cluster") { thread.run() }
        }
    }

    /// Opens a listening socket for each address of `bind`. An address with a minus sign may be missing on this
    /// machine.
    private func tcpListeners(on port: Int, _ configuration: Configuration) throws(SystemError) -> [Int32] {
        var files: [Int32] = []
        do throws(SystemError) {
            for bind in configuration.binds {
                let isOptional = bind.hasPrefix("-")
                let host = isOptional ? String(bind.dropFirst()) : bind
                do throws(SystemError) {
                    files.append(
                        try Socket.listen(host: host, port: port, ListeningOptions(configuration))
                    )
                } catch {
                    guard isOptional, error.isAboutMissingAddress else {
                        log.warning(
                            "Warning: Could not create server TCP listening socket \(host):\(port): "
                                + error.description
                        )
                        throw error
                    }
                }
            }
        } catch {
            files.forEach { close($0) }
            throw error
        }
        return files
    }

    /// Closes the TCP sockets of `old`, and listens on the addresses of `new`.
    func relisten(_ old: Configuration, _ new: Configuration) throws(SystemError) {
        // `old` and `new` may share addresses, so the old sockets are closed first, and reopened after a failure.
        listeners.close(keepingUnixSocket: true)
        do throws(SystemError) {
            for (port, kind) in new.clientPorts { listeners.add(try tcpListeners(on: port, new), kind: kind) }
        } catch {
            listeners.close(keepingUnixSocket: true)
            for (port, kind) in old.clientPorts { listeners.add((try? tcpListeners(on: port, old)) ?? [], kind: kind) }
            throw error
        }
    }

    // MARK: PID file

    func writePIDFile(_ configuration: Configuration) {
        guard !configuration.pidFilePath.isEmpty else { return }
        do throws(SystemError) {
            try Files.replace(configuration.pidFilePath, with: Array("\(getpid())\n".utf8), syncing: false)
            isPIDFileWritten.store(true, ordering: .relaxed)
        } catch {
            log.warning("Failed to write PID file: \(error.reason)")
        }
    }
}

extension Configuration {
    /// The TCP ports on which the node listens for clients.
    fileprivate var clientPorts: [(port: Int, kind: Listeners.Kind)] {
        [(port: port, kind: .tcp), (port: tls.port, kind: .tls)].filter { $0.port != 0 }
    }
}

extension SystemError {
    /// Whether the error means that this machine lacks the address or its whole family.
    var isAboutMissingAddress: Bool {
        [ENOENT, EADDRNOTAVAIL, EPROTONOSUPPORT, EAFNOSUPPORT, EPFNOSUPPORT, ENOPROTOOPT].contains(code)
    }
}
