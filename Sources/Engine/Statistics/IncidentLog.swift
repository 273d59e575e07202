// The unusual events of one worker: slow and large commands, delays, and the last replayed command that has failed.

/// Thread: the worker's.
struct IncidentLog {
    private var commands: [CommandLog.Kind: CommandLog] = [:]
    private var latency = LatencyMonitor()
    /// Whether the batch of requests may contain a large one. Only then is each request measured.
    private(set) var isBatchLarge = false
    private(set) var failedChange: FailedChange?

    // MARK: SLOWLOG and COMMANDLOG

    /// The oldest entry comes first.
    func entries(of kind: CommandLog.Kind) -> [CommandLog.Entry] { commands[kind]?.entries ?? [] }

    mutating func add(_ entry: CommandLog.Entry, to kind: CommandLog.Kind, keeping limit: Int) {
        commands[kind, default: CommandLog()].add(entry, keeping: limit)
    }

    mutating func removeEntries(of kind: CommandLog.Kind) { commands[kind] = nil }
    mutating func noteBatch(isLarge: Bool) { isBatchLarge = isLarge }

    // MARK: LATENCY

    var delays: [String: LatencyMonitor.Event] { latency.events }

    mutating func noteDelay(_ event: String, milliseconds: Int64, unixSeconds: Int64) {
        latency.note(event, milliseconds: milliseconds, unixSeconds: unixSeconds)
    }

    /// Returns whether there were delays of this event.
    mutating func removeDelays(of event: String) -> Bool { latency.reset(event) > 0 }

    // MARK: Replayed commands

    mutating func setFailedChange(_ change: FailedChange?) { failedChange = change }
}

/// A command of a file or of another node that has run and failed, with its error reply.
public typealias FailedChange = (name: String, reply: String)

extension Executor {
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
