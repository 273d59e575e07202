// Counts the connections, bytes and turns of one worker, for INFO.

/// Thread: the worker's.
package struct TrafficMeter {
    /// Why the worker has closed a client.
    enum Limit { case output, query, memory }

    private(set) var counters = ConnectionCounters()
    private(set) var rates = Rates()

    package init() {}

    mutating func noteAccepted() { counters.accepted += 1 }
    mutating func noteRefused() { counters.refused += 1 }

    mutating func noteDisconnection(for limit: Limit) {
        switch limit {
        case .output: counters.outputLimitDisconnections += 1
        case .query: counters.queryLimitDisconnections += 1
        case .memory: counters.evicted += 1
        }
    }

    @inline(__always)
    mutating func noteRead(byteCount: Int) {
        counters.receivedBytes &+= Int64(byteCount)
        counters.readCount &+= 1
    }

    @inline(__always)
    mutating func noteWrite(byteCount: Int) {
        counters.sentBytes &+= Int64(byteCount)
        counters.writeCount &+= 1
    }

    @inline(__always)
    mutating func noteTurn(busyTicks: UInt64) {
        counters.turnCount &+= 1
        counters.busyTicks &+= Int64(truncatingIfNeeded: busyTicks)
    }

    /// - Parameter commandCount: all commands that the worker has run.
    mutating func updateRates(commandCount: Int64, share: Int64 = 0, at milliseconds: Int64) {
        rates.note(commands: commandCount, share: share, counters, at: milliseconds)
    }
}

/// Counters of one worker's connections.
package struct ConnectionCounters: Sendable {
    package var accepted: Int64 = 0
    package var refused: Int64 = 0
    package var receivedBytes: Int64 = 0
    package var sentBytes: Int64 = 0
    package var outputLimitDisconnections: Int64 = 0
    package var queryLimitDisconnections: Int64 = 0
    package var evicted: Int64 = 0
    /// The system calls that have received or sent bytes.
    package var readCount: Int64 = 0
    package var writeCount: Int64 = 0
    /// The turns of the event loop, and their time without sleep.
    package var turnCount: Int64 = 0
    package var busyTicks: Int64 = 0
}
