// The last commands that took long or were large, as SLOWLOG and COMMANDLOG show them.

internal import ApusCommands
public import ApusConfiguration
internal import ApusProtocol

/// The commands of one kind that one worker ran.
public struct CommandLog {
    public enum Kind: String, Sendable {
        case slow
        case largeRequest = "large-request"
        case largeReply = "large-reply"

        /// The maximum number of entries.
        public func length(in configuration: Configuration) -> Int {
            switch self {
            case .slow: configuration.slowlogMaxLength
            case .largeRequest: configuration.largeRequestLogLength
            case .largeReply: configuration.largeReplyLogLength
            }
        }
    }

    public struct Entry: Sendable {
        public let number: Int64
        public let unixSeconds: Int64
        /// Microseconds for a slow command, otherwise bytes.
        public let amount: Int64
        public let arguments: [[UInt8]]
        public let address: String
        public let clientName: [UInt8]
    }

    /// Oldest first.
    public private(set) var entries: [Entry] = []

    mutating func add(_ entry: Entry, keeping limit: Int) {
        entries.append(entry)
        if entries.count > limit { entries.removeFirst(entries.count - limit) }
    }

    /// Returns the arguments for the log, within the limits of `settings`. Texts such as "... (5 more arguments)"
    /// replace the rest.
    static func trimmed(_ arguments: Arguments, hiding secrets: Secrets, _ settings: ExecutionSettings) -> [[UInt8]] {
        let (mostArguments, mostBytes) = (settings.slowlogArgumentCount, settings.slowlogArgumentByteCount)
        var kept: [[UInt8]] = []
        for index in 0..<min(arguments.count, mostArguments) {
            if index == mostArguments - 1, arguments.count > mostArguments {
                kept.append(Array("... (\(arguments.count - mostArguments + 1) more arguments)".utf8))
            } else if secrets.contains(index, of: arguments) {
                kept.append(Array(Secrets.placeholder.description.utf8))
            } else if arguments[index].count > mostBytes {
                let more = "... (\(arguments[index].count - mostBytes) more bytes)"
                kept.append(arguments[index][0..<mostBytes].array + Array(more.utf8))
            } else {
                kept.append(arguments[index].array)
            }
        }
        return kept
    }
}

extension Executor {
    /// Logs a command that took at least `slowlog-log-slower-than`, and informs the latency monitor.
    @inline(never)
    func noteSlow(_ command: Command, _ arguments: Arguments, _ ticks: UInt64, _ session: Session) {
        let microseconds = Int64(core.ticks.microseconds(ticks))
        noteStall(command.flags.contains(.fast) ? "fast-command" : "command", microseconds: microseconds)
        guard settings.slowlogMicroseconds >= 0, microseconds >= settings.slowlogMicroseconds else { return }
        add(command, arguments, session, to: .slow, amount: microseconds, keeping: settings.slowlogLength)
    }

    /// Logs a request that is larger than `commandlog-request-larger-than`.
    func noteRequest(_ command: Command, _ arguments: Arguments, _ session: Session) {
        guard incidents.isBatchLarge else { return }
        let (byteCount, length) = (Self.requestByteCount(arguments), settings.largeRequestLogLength)
        guard byteCount > settings.largeRequestByteCount else { return }
        add(command, arguments, session, to: .largeRequest, amount: Int64(byteCount), keeping: length)
    }

    /// Logs a command whose reply is larger than `commandlog-reply-larger-than`.
    @inline(never)
    func noteReply(_ command: Command, _ arguments: Arguments, _ session: Session, byteCount: Int) {
        guard byteCount > settings.largeReplyByteCount, !isReplaying else { return }
        let length = settings.largeReplyLogLength
        add(command, arguments, session, to: .largeReply, amount: Int64(byteCount), keeping: length)
    }

    private func add(
        _ command: Command,
        _ arguments: Arguments,
        _ session: Session,
        to kind: CommandLog.Kind,
        amount: Int64,
        keeping length: Int
    ) {
        guard !command.flags.contains(.skipSlowlog) else { return }
        let entry = CommandLog.Entry(
            number: core.nextNumber(in: kind),
            unixSeconds: unixNow / 1000,
            amount: amount,
            arguments: CommandLog.trimmed(arguments, hiding: command.secrets, settings),
            address: session.address,
            clientName: session.name
        )
        incidents.add(entry, to: kind, keeping: length)
    }

    /// Reports a long duration to the latency monitor if that is on.
    public func noteStall(_ event: String, microseconds: Int64) {
        guard settings.latencyMonitorMilliseconds > 0, microseconds >= settings.latencyMonitorMilliseconds * 1000 else {
            return
        }
        incidents.noteDelay(event, milliseconds: microseconds / 1000, unixSeconds: unixNow / 1000)
    }
}
