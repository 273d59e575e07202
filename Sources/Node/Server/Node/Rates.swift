// The rates of one worker. INFO shows the sums over all workers.

package struct Rates: Sendable {
    package private(set) var commands = Rate()
    /// Those of `StatisticsView.share`.
    package private(set) var sharedCommands = Rate()
    package private(set) var received = Rate()
    package private(set) var sent = Rate()
    package private(set) var turns = Rate()
    package private(set) var busyTicks = Rate()

    mutating func note(commands total: Int64, share: Int64, _ counters: ConnectionCounters, at milliseconds: Int64) {
        commands.note(total, at: milliseconds)
        sharedCommands.note(share, at: milliseconds)
        received.note(counters.receivedBytes, at: milliseconds)
        sent.note(counters.sentBytes, at: milliseconds)
        turns.note(counters.turnCount, at: milliseconds)
        busyTicks.note(counters.busyTicks, at: milliseconds)
    }
}
