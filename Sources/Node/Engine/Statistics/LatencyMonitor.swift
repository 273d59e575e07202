// Delays of a worker that reach `latency-monitor-threshold`, as LATENCY shows them.

/// The longest recent delays for each cause.
public struct LatencyMonitor {
    public struct Event: Sendable {
        /// The longest delay of each second that had one. The oldest comes first, and there are at most 160.
        public var samples: [(unixSeconds: Int64, milliseconds: Int64)] = []
        public var longest: Int64 = 0
        /// The sum and the number of all delays.
        public var sum: Int64 = 0
        public var count = 0

        public init() {}
    }

    public private(set) var events: [String: Event] = [:]

    mutating func note(_ name: String, milliseconds: Int64, unixSeconds: Int64) {
        var event = events[name] ?? Event()
        event.longest = max(event.longest, milliseconds)
        event.sum &+= milliseconds
        event.count += 1
        if let last = event.samples.last, last.unixSeconds == unixSeconds {
            event.samples[event.samples.count - 1].milliseconds = max(last.milliseconds, milliseconds)
        } else {
            event.samples.append((unixSeconds, milliseconds))
            if event.samples.count > 160 { event.samples.removeFirst() }
        }
        events[name] = event
    }

    /// Deletes the event `name`, or all if nil. Returns the number of deleted events.
    public mutating func reset(_ name: String?) -> Int {
        guard let name else {
            defer { events = [:] }
            return events.count
        }
        return events.removeValue(forKey: name) == nil ? 0 : 1
    }
}
