// The unusual events of one worker: slow and large commands, delays, and the last replayed command that has failed.

/// Thread: the worker's.
struct IncidentLog {
    private var commands: [CommandLog.Kind: CommandLog] = [:]
    private var latency = LatencyMonitor()
    private(set) var failedChange: FailedChange?

    // MARK: SLOWLOG and COMMANDLOG

    /// The oldest entry comes first.
    func entries(of kind: CommandLog.Kind) -> [CommandLog.Entry] { commands[kind]?.entries ?? [] }

    mutating func add(_ entry: CommandLog.Entry, to kind: CommandLog.Kind, keeping limit: Int) {
        commands[kind, default: CommandLog()].add(entry, keeping: limit)
    }

    mutating func removeEntries(of kind: CommandLog.Kind) { commands[kind] = nil }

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
