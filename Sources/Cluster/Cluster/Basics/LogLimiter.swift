// Limits log lines that other machines can cause.

/// Lets five lines pass in ten seconds, and counts the others.
struct LogLimiter: Sendable {
    private static let period = Duration.seconds(10)
    private static let linesPerPeriod = 5

    private var periodStart: Instant?
    private var lineCount = 0
    private var omittedCount = 0

    /// Returns the line to log, with the number of lines that were omitted before it; nil if it must be omitted.
    mutating func admit(_ line: @autoclosure () -> String, at now: Instant) -> String? {
        if periodStart.map({ now - $0 >= Self.period }) ?? true { (periodStart, lineCount) = (now, 0) }
        guard lineCount < Self.linesPerPeriod else {
            omittedCount += 1
            return nil
        }
        lineCount += 1
        let omitted = exchange(&omittedCount, with: 0)
        return omitted == 0 ? line() : line() + " (\(omitted) similar lines were omitted)"
    }
}
