// Decides which commands and delays a worker logs, for SLOWLOG, COMMANDLOG and LATENCY.

package import ApusCommands
internal import ApusProtocol

/// Thread: the worker's.
public final class CommandLogger {
    @safe private unowned(unsafe) let executor: Executor
    private let core: Core
    private var incidents = IncidentLog()

    init(_ executor: Executor) {
        self.executor = executor
        core = executor.core
    }

    /// Logs a command that took at least `slowlog-log-slower-than`, and informs the latency monitor.
    @inline(never)
    func noteSlow(_ command: Command, _ arguments: Arguments, _ ticks: UInt64, _ session: Session) {
        let microseconds = Int64(core.ticks.microseconds(ticks))
        noteStall(command.flags.contains(.fast) ? "fast-command" : "command", microseconds: microseconds)
        guard executor.settings.slowlogMicroseconds >= 0, microseconds >= executor.settings.slowlogMicroseconds else {
            return
        }
        add(command, arguments, session, to: .slow, amount: microseconds, keeping: executor.settings.slowlogLength)
    }

    /// Logs a request that is larger than `commandlog-request-larger-than`.
    func noteRequest(_ command: Command, _ arguments: Arguments, _ session: Session) {
        guard executor.workerObstacles.isBatchLarge else { return }
        let (byteCount, length) = (arguments.requestByteCount, executor.settings.largeRequestLogLength)
        guard byteCount > executor.settings.largeRequestByteCount else { return }
        add(command, arguments, session, to: .largeRequest, amount: Int64(byteCount), keeping: length)
    }

    /// Logs a command whose reply is larger than `commandlog-reply-larger-than`.
    @inline(never)
    func noteReply(_ command: Command, _ arguments: Arguments, _ session: Session, byteCount: Int) {
        guard byteCount > executor.settings.largeReplyByteCount, !executor.isReplaying else { return }
        let length = executor.settings.largeReplyLogLength
        add(command, arguments, session, to: .largeReply, amount: Int64(byteCount), keeping: length)
    }

    /// Logs requests whose client has waited for at least `slowlog-log-slower-than`. Their arguments are gone by now.
    package func noteSlowRequest(_ command: Command?, of session: Session, microseconds: Int64, details: [String]) {
        let entry = CommandLog.Entry(
            number: core.nextNumber(in: .slowRequest),
            unixMicroseconds: executor.host.unixMicroseconds,
            amount: microseconds,
            arguments: command.map { [Array($0.name.utf8)] } ?? [],
            address: session.address,
            clientName: session.name,
            details: details
        )
        incidents.add(entry, to: .slowRequest, keeping: executor.settings.slowlogLength)
    }

    private func add(
        _ command: Command,
        _ arguments: Arguments,
        _ session: Session,
        to kind: CommandLog.Kind,
        amount: Int64,
        keeping length: Int
    ) {
        let routed =
            executor.isInScript ? nil : session.router.map { $0.role(of: command, isQueued: executor.isInTransaction) }
        guard !command.flags.contains(.skipSlowlog), let role = executor.isReplaying ? .copy : routed ?? .whole else {
            return
        }
        let entry = CommandLog.Entry(
            number: core.nextNumber(in: kind),
            unixMicroseconds: executor.host.unixMicroseconds,
            amount: amount,
            arguments: CommandLog.trimmed(arguments, hiding: command.secrets, executor.settings),
            address: session.address,
            clientName: session.name,
            role: role
        )
        incidents.add(entry, to: kind, keeping: length)
    }

    /// Reports a long duration to the latency monitor if that is on.
    public func noteStall(_ event: String, microseconds: Int64) {
        guard executor.settings.latencyMonitorMilliseconds > 0,
            microseconds >= executor.settings.latencyMonitorMilliseconds * 1000
        else {
            return
        }
        incidents.noteDelay(event, milliseconds: microseconds / 1000, unixSeconds: executor.unixNow / 1000)
    }

    func noteFailedChange(_ change: FailedChange) { incidents.setFailedChange(change) }

    // MARK: Reading

    /// This worker's entries of a log. The oldest comes first.
    public func commandLog(_ kind: CommandLog.Kind) -> [CommandLog.Entry] { incidents.entries(of: kind) }
    public func clearCommandLog(_ kind: CommandLog.Kind) { incidents.removeEntries(of: kind) }

    /// This worker's delays that have reached `latency-monitor-threshold`, by their cause.
    public var latencyEvents: [String: LatencyMonitor.Event] { incidents.delays }
    /// Deletes an event of the latency monitor. Returns whether it existed.
    public func resetLatencyEvent(_ name: String) -> Bool { incidents.removeDelays(of: name) }

    /// Returns the last command that has run and failed while `isReplaying`, and forgets it.
    public func takeFailedChange() -> FailedChange? {
        defer { incidents.setFailedChange(nil) }
        return incidents.failedChange
    }
}
