// The process around the node of `apus server`: its signals, PID file, title, limits, working directory and exit code.

internal import ApusConfiguration
internal import ApusConsole
internal import ApusNodeCommands
internal import ApusServer
internal import ApusStandby
internal import ApusSystem
internal import CApusProcess
internal import CApusSystem
internal import Glibc
internal import Synchronization

/// Thread: any.
final class ServerProcess: Sendable {
    private let configurationPath: String?
    private let log = Log()
    private let supervisor: Supervisor
    private let daemon: Daemon?
    private let oomScore: OOMScore
    private let stallReporter = StallReporter()
    private let title: ProcessTitle?
    private let titleSource = Mutex<TitleSource?>(nil)
    /// Nil until the node is created.
    private let lifecycle = Mutex<Lifecycle?>(nil)
    /// Nil if no PID file was written.
    private let pidFilePath = Mutex<String?>(nil)

    /// Call this before any thread starts.
    init(_ configuration: Configuration, path: String?, daemon: Daemon?) {
        self.daemon = daemon
        configurationPath = path
        log.adopt(configuration)
        supervisor = Supervisor(configuration.supervision)
        oomScore = OOMScore(log: log)
        title = configuration.setsProcessTitle ? ProcessTitle() : nil
    }

    /// Starts the node, and handles signals until the process ends.
    func run(_ configuration: Configuration, warnings: [String]) -> Never {
        Thread.bind(to: configuration.serverProcessors, log)
        var signals = Self.blockSignals()
        do throws(StartFailure) {
            let node = try Node.make(configuration, path: configurationPath, log: log, host: self)
            lifecycle.withLock { $0 = node.lifecycle }
            // This comes before the start is logged, because some tools connect as soon as the log shows the process id.
            try node.loadCredentials()
            logStart(configuration, warnings)
            supervisor.reportStart(log)
            oomScore.adopt(configuration)
            stallReporter.adopt(configuration, node.lifecycle, log)
            let console = try Console(node)
            Standby.attach(to: node)
            try node.start(didListen: { writePIDFile(configuration) })
            try console?.start()
            daemon?.report(.listening)
            if configuration.isClusterEnabled { log.writeInBackground() }
            handleSignals(&signals, for: node)
        } catch {
            if !error.isForTerminal || !configuration.logFile.isEmpty { log.warning(error.message) }
            daemon?.report(failure: error.message)
            Launch.fail(error.isForTerminal ? error.message + "\n" : "")
        }
    }

    static func enterDirectory(_ path: String) throws(Refusal) -> String {
        guard unsafe chdir(path) == 0, let directory = Files.workingDirectory() else {
            throw Refusal(SystemError(path).reason)
        }
        return directory
    }

    // MARK: Signals

    /// Returns the signals that `handleSignals` waits for.
    private static func blockSignals() -> sigset_t {
        var signals = sigset_t()
        unsafe sigemptyset(&signals)
        unsafe sigaddset(&signals, SIGTERM)
        unsafe sigaddset(&signals, SIGINT)
        unsafe pthread_sigmask(SIG_BLOCK, &signals, nil)
        signal(SIGPIPE, SIG_IGN)
        signal(SIGHUP, SIG_IGN)
        signal(SIGXFSZ, SIG_IGN)  // A write beyond `ulimit -f` fails like one on a full disk.
        return signals
    }

    /// Waits for SIGTERM and SIGINT, which start a shutdown. During that shutdown, SIGINT ends the process at once.
    private func handleSignals(_ signals: inout sigset_t, for node: Node) -> Never {
        while true {
            var received: Int32 = 0
            unsafe sigwait(&signals, &received)
            let isFirst = node.requestShutdown { configuration in
                log.warning("Received \(received == SIGINT ? "SIGINT" : "SIGTERM") scheduling shutdown...")
                return received == SIGINT ? configuration.shutdownOnSIGINT : configuration.shutdownOnSIGTERM
            }
            guard !isFirst, received == SIGINT else { continue }
            log.warning("You insist... exiting now.")
            node.removeIncompleteFiles()
            _exit(1)
        }
    }

    // MARK: Start

    private func logStart(_ configuration: Configuration, _ warnings: [String]) {
        log.notice("oO0OoO0OoO0Oo \(Product.name) is starting oO0OoO0OoO0Oo")
        log.notice(
            "\(Product.name) version=\(Product.version), bits=64, compatible with Redis \(configuration.compatibleVersion.text), "
                + "pid=\(getpid()), just started"
        )
        let mode = configuration.isClusterEnabled ? "cluster" : "standalone"
        if configuration.logFormat == .legacy, configuration.alwaysShowsLogo || log.goesToTerminal {
            log.picture(Logo(mode: mode, port: configuration.shownPort, workerCount: configuration.workerCount).text)
        } else {
            log.notice(
                "Running mode=\(mode), port=\(configuration.shownPort), workers=\(configuration.workerCount). PID: \(getpid())"
            )
        }
        for warning in warnings { log.warning(warning) }
    }

    private func writePIDFile(_ configuration: Configuration) {
        // Like Redis, a daemon has a default path.
        let path =
            configuration.pidFile.isEmpty && configuration.daemonizes ? "/var/run/redis.pid" : configuration.pidFile
        guard !path.isEmpty else { return }
        do throws(SystemError) {
            let text = Array("\(getpid())\n".utf8)
            if (try? Files.replace(path, with: text, syncing: false)) == nil { try Files.overwrite(path, with: text) }
            pidFilePath.withLock { $0 = path }
        } catch {
            log.warning("Failed to write PID file: \(error.reason)")
        }
    }
}

extension ServerProcess: NodeHost {
    var supervision: Supervision { supervisor.kind }
    var heapByteCount: Int? { apus_allocated_bytes() }
    var directory: String? { Files.workingDirectory() }

    func enterDirectory(_ path: String) throws(Refusal) -> String { try Self.enterDirectory(path) }

    func raiseFileLimit(to count: Int) {
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        var limit = rlimit()
        guard unsafe getrlimit(resource, &limit) == 0 else { return }
        var raised = rlimit(rlim_cur: rlim_t(count), rlim_max: max(limit.rlim_max, rlim_t(count)))
        if unsafe setrlimit(resource, &raised) == 0 { return }
        // Without privileges, the process can still use its hard limit.
        limit.rlim_cur = limit.rlim_max
        unsafe setrlimit(resource, &limit)
    }

    func apply(_ directive: String, of configuration: Configuration) throws(Refusal) {
        switch directive {
        case "oom-score-adj", "oom-score-adj-values":
            guard oomScore.adopt(configuration) else {
                throw Refusal("Failed to set current oom_score_adj. Check server logs.")
            }
        case "watchdog-period", "hz": lifecycle.withLock { $0 }.map { stallReporter.adopt(configuration, $0, log) }
        case "jemalloc-bg-thread": apus_allocate_in_background(configuration.purgesInBackground)
        default: break
        }
    }

    func warning(about directive: String) -> String? { nil }

    func configurationDidChange(_ configuration: Configuration) {
        apus_report_crashes(configuration.reportsCrashes)
        guard let title else { return }
        let source = TitleSource(configuration)
        titleSource.withLock { shown in
            guard source != shown else { return }
            title.show(source.title(program: CommandLine.arguments[0], configurationPath: configurationPath))
            shown = source
        }
    }

    func roleDidChange(isReplica: Bool) { oomScore.setRole(isReplica: isReplica) }
    func workerDidStart(_ pulse: Pulse) { stallReporter.watchThisThread(pulse) }

    func nodeIsReady() {
        supervisor.reportReadiness(log)
        daemon?.report(.loaded)
    }

    /// Exits without `exit()`, which would destroy objects that other threads still use.
    func nodeDidEnd(failure: String?) {
        if let failure {
            daemon?.report(failure: failure)
            log.flush()
            _exit(1)
        }
        supervisor.reportEnd(log)
        // Another server may have been started with the same path since.
        if let path = pidFilePath.withLock({ $0 }), Files.read(path) == Array("\(getpid())\n".utf8) {
            log.notice("Removing the pid file.")
            Files.remove(path)
        }
        log.warning("\(Product.name) is now ready to exit, bye bye...")
        log.flush()
        _exit(0)
    }
}
