// Splits the time of the requests that one client has sent together.

internal import ApusEngine

/// All times are ticks of the processor's counter. Thread: the worker's.
struct RequestTimer {
    /// When the last bytes have reached this machine.
    var arrival: UInt64 = 0
    /// When the present part has begun.
    private(set) var partStart: UInt64 = 0
    /// Whether requests have outlasted their run. Most requests do not, and need only the two times above.
    private(set) var isOpen = false
    /// Nil while a blocking command waits for data, which is no delay.
    private(set) var part: RequestPart?
    private var parts = RequestParts()
    private var countedCommands: Int64 = 0

    @inline(__always)
    mutating func beginRun(at now: UInt64, _ microsecondsPerTick: Double) {
        if isOpen { turn(to: .execution, at: now, microsecondsPerTick) } else { partStart = now }
    }

    /// Ends the present part. If the timer is not open, that part is the execution of the run.
    @inline(never)
    mutating func turn(to next: RequestPart?, at now: UInt64, _ microsecondsPerTick: Double) {
        if !exchange(&isOpen, with: true) {
            (parts, part) = (RequestParts(), .execution)
            parts[.queue] = Double(partStart.since(arrival)) * microsecondsPerTick
        }
        // The requests behind a blocking command have waited for its data, too.
        if let part { parts[part] += Double(now.since(partStart)) * microsecondsPerTick } else { arrival = now }
        (part, partStart) = (next, now)
    }

    mutating func close(at now: UInt64, _ microsecondsPerTick: Double) -> RequestParts {
        turn(to: nil, at: now, microsecondsPerTick)
        isOpen = false
        return parts
    }

    /// Returns the number of commands since the last call.
    @inline(__always)
    mutating func takeCount(ofTotal total: Int64) -> Int {
        Int(truncatingIfNeeded: total &- exchange(&countedCommands, with: total))
    }
}
