// The rates of one worker. INFO shows the sums over all workers.

struct Rates: Sendable {
    private(set) var commands = Rate()
    private(set) var received = Rate()
    private(set) var sent = Rate()
    private(set) var turns = Rate()
    private(set) var busyTicks = Rate()

    mutating func note(commands total: Int64, _ counters: ConnectionCounters, at milliseconds: Int64) {
        commands.note(total, at: milliseconds)
        received.note(counters.receivedBytes, at: milliseconds)
        sent.note(counters.sentBytes, at: milliseconds)
        turns.note(counters.turnCount, at: milliseconds)
        busyTicks.note(counters.busyTicks, at: milliseconds)
    }
}
