// Limits how often the log reports one kind of event.

struct LogThrottle {
    private let linesPerSecond: Int
    /// The second of the last event, and the number of events in it.
    private var second: Int64 = 0
    private var count = 0

    init(linesPerSecond: Int) { self.linesPerSecond = linesPerSecond }

    /// Counts an event, and returns whether the log may report it.
    mutating func admit(at milliseconds: Int64) -> Bool {
        if second != milliseconds / 1000 { (second, count) = (milliseconds / 1000, 0) }
        count += 1
        return count <= linesPerSecond
    }
}
