// The log, with the levels of Redis. Any thread may write.

package import ApusConfiguration
internal import Glibc
internal import Synchronization

/// Writes lines such as `4711:M 23 Nov 2026 07:00:00.123 * Ready to accept connections tcp`.
package final class Log: Sendable {
    package enum Level: Int, Sendable, Comparable {
        case debug, verbose, notice, warning
        /// Only a threshold: no line has this level.
        case nothing

        package static func < (a: Level, b: Level) -> Bool { a.rawValue < b.rawValue }
    }

    private struct Settings {
        var path = ""
        var role: Character = "M"
        var format = LogFormat.legacy
        var timeFormat = LogTimeFormat.legacy
        var hidesUserData = true
        var usesSyslog = false
        var writer: LogWriter?
    }

    private let settings = Mutex(Settings())
    private let threshold = Atomic<Int>(Level.notice.rawValue)
    private let receiver: (@Sendable (Level, String) -> Void)?

    /// - Parameter receiver: a function that gets the messages in place of standard output and syslog.
    package init(receiver: (@Sendable (Level, String) -> Void)? = nil) { self.receiver = receiver }

    /// Lines below this level are not written.
    var level: Level {
        get { Level(rawValue: threshold.load(ordering: .relaxed)) ?? .notice }
        set { threshold.store(newValue.rawValue, ordering: .relaxed) }
    }

    /// Applies the directives about the log. The log file is opened for every line, so another program may rotate the
    /// file at any time.
    package func adopt(_ configuration: Configuration) {
        level = Level(configuration.logLevel)
        settings.withLock { settings in
            let usesSyslog = configuration.isSyslogOn && receiver == nil
            if usesSyslog, !settings.usesSyslog { Syslog.open(configuration) }
            (settings.path, settings.usesSyslog) = (configuration.logFile, usesSyslog)
            (settings.format, settings.timeFormat) = (configuration.logFormat, configuration.logTimeFormat)
            settings.hidesUserData = configuration.hidesUserDataFromLog
        }
    }

    /// Returns a text that comes from a client, or a placeholder if `hide-user-data-from-log` is on.
    package func userData(_ text: String) -> String { settings.withLock { $0.hidesUserData } ? "*redacted*" : text }

    /// Sets the process's role in each line: M for a primary, S for a replica.
    package func setRole(_ role: Character) { settings.withLock { $0.role = role } }

    package func debug(_ text: @autoclosure () -> String) { write(.debug, text) }
    package func verbose(_ text: @autoclosure () -> String) { write(.verbose, text) }
    package func notice(_ text: @autoclosure () -> String) { write(.notice, text) }
    package func warning(_ text: @autoclosure () -> String) { write(.warning, text) }

    package func write(_ level: Level, _ text: () -> String) {
        guard level >= self.level else { return }
        let settings = settings.withLock { $0 }
        let line = LogLine(role: settings.role, level: level, message: text())
        receiver?(level, line.message)
        if receiver == nil || !settings.path.isEmpty { append(line.text(settings.format, settings.timeFormat) + "\n") }
        if settings.usesSyslog { Syslog.write(line) }
    }

    /// Writes `text` without a time stamp if notices are logged.
    package func picture(_ text: String) {
        if level <= .notice { append(text) }
    }

    package var goesToTerminal: Bool { settings.withLock { $0.path.isEmpty } && isatty(STDOUT_FILENO) == 1 }

    /// From now on, a log on a disk that hangs blocks nobody. This starts a thread that lasts as long as the process.
    package func writeInBackground() {
        let writer = LogWriter()
        settings.withLock { $0.writer = writer }
    }

    /// Call this before the process exits.
    package func flush() { settings.withLock { $0.writer }?.flush() }

    private func append(_ text: String) {
        let (path, writer) = settings.withLock { ($0.path, $0.writer) }
        guard let writer else { return LogWriter.write(text, to: path) }
        let droppedCount = writer.add(text, to: path)
        if droppedCount > 0 { warning("\(droppedCount) lines of the log were dropped, because its disk was too slow") }
    }
}

/// Returns the digits of `number`, with leading zeros up to `width` digits.
func padded(_ number: Int, _ width: Int) -> String {
    let digits = String(number)
    return String(repeating: "0", count: max(0, width - digits.count)) + digits
}
