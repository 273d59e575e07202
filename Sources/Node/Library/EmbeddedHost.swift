// The host of a node inside another program. It leaves the process as it is.

internal import ApusConfiguration
internal import ApusServer
internal import ApusSystem

/// Thread: any.
final class EmbeddedHost: NodeHost {
    let folder = NodeFolder()
    let log: Log
    /// Set when the node is ready, or has ended before.
    let didStart = Event<Void>()
    /// Set when the node has ended, with the reason if it has failed.
    let didEnd = Event<String?>()

    /// The directives that concern the whole process.
    private static let ignored: Set = [
        "daemonize", "pidfile", "supervised", "set-proc-title", "proc-title-template", "oom-score-adj",
        "oom-score-adj-values", "watchdog-period", "jemalloc-bg-thread", "crash-log-enabled", "syslog-enabled",
        "server_cpulist", "server-cpulist", "shutdown-on-sigint", "shutdown-on-sigterm", "http-port",
    ]

    init(log receiver: @escaping @Sendable (ApusLogLine) -> Void) {
        log = Log { level, message in receiver(ApusLogLine(level: .init(level), message: message)) }
    }

    static func warning(about directive: String) -> String? {
        ignored.contains(directive)
            ? "'\(directive)' has no effect, because the process belongs to another program" : nil
    }

    var supervision: Supervision { .no }
    /// The program's own heap must not evict keys.
    var heapByteCount: Int? { nil }
    var directory: String? { folder.path }

    func enterDirectory(_ path: String) throws(Refusal) -> String { try folder.enter(path) }
    func raiseFileLimit(to count: Int) {}
    func apply(_ directive: String, of configuration: Configuration) {}
    func warning(about directive: String) -> String? { Self.warning(about: directive) }

    func configurationDidChange(_ configuration: Configuration) {}
    func roleDidChange(isReplica: Bool) {}
    func workerDidStart(_ pulse: Pulse) {}
    func nodeIsReady() { didStart.set(()) }

    func nodeDidEnd(failure: String?) {
        didEnd.set(failure)
        didStart.set(())
    }
}

extension ApusLogLine.Level {
    fileprivate init(_ level: Log.Level) {
        self =
            switch level {
            case .debug: .debug
            case .verbose: .verbose
            case .notice: .notice
            case .warning, .nothing: .warning
            }
    }
}
