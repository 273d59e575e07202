// Splits the time of the requests that one client has sent together.

internal import ApusEngine

/// All times are ticks of the processor's counter. Thread: the worker's.
struct RequestTimer {
    /// When the last bytes have reached this machine.
    var arrival: UInt64 = 0
    /// When bytes have come that the worker has not read, because earlier requests of the client wait.
    private var unreadSince: UInt64?
    /// The end of the last timed wait, and its cause. Requests that have arrived before have waited for that, too.
    private var last = (end: UInt64(0), cause: RequestPart.queue)
    /// When the present part has begun.
    private(set) var partStart: UInt64 = 0
    /// Whether requests have outlasted their run. Most requests do not, and need only the two times above.
    private(set) var isOpen = false
    /// Nil while a blocking command waits for data, which is no delay.
    private(set) var part: RequestPart?
    private var parts = RequestParts()
    private var countedCommands: Int64 = 0

    /// Whether the requests have had to wait for earlier ones of their client.
    var isBehind: Bool { @inline(__always) get { arrival < last.end } }

    mutating func noteUnreadInput(at now: UInt64) { if isOpen, part != nil { unreadSince = unreadSince ?? now } }
    mutating func noteEmptySocket() { unreadSince = nil }

    @inline(__always)
    mutating func noteRead(inTurnFrom start: UInt64) { arrival = unreadSince.take() ?? start }

    @inline(__always)
    mutating func beginRun(at now: UInt64, _ microsecondsPerTick: Double) {
        if isOpen { turn(to: .execution, at: now, microsecondsPerTick) } else { partStart = now }
    }

    /// Ends the present part. If the timer is not open, that part is the execution of the run.
    @inline(never)
    mutating func turn(to next: RequestPart?, at now: UInt64, _ microsecondsPerTick: Double) {
        if !exchange(&isOpen, with: true) {
            (parts, part) = (RequestParts(), .execution)
            parts[.queue] = Double(partStart.since(max(arrival, last.end))) * microsecondsPerTick
            parts[last.cause] += Double(last.end.since(arrival)) * microsecondsPerTick
        }
        // The requests behind a blocking command have waited for its data, too.
        if part == nil { (arrival, unreadSince) = (now, nil) }
        if let part { parts[part] += Double(now.since(partStart)) * microsecondsPerTick }
        (part, partStart) = (next, now)
    }

    mutating func close(at now: UInt64, _ microsecondsPerTick: Double) -> RequestParts {
        turn(to: nil, at: now, microsecondsPerTick)
        (isOpen, last) = (false, (now, parts.longest))
        return parts
    }

    /// Returns the number of commands since the last call.
    @inline(__always)
    mutating func takeCount(ofTotal total: Int64) -> Int {
        Int(truncatingIfNeeded: total &- exchange(&countedCommands, with: total))
    }
}
