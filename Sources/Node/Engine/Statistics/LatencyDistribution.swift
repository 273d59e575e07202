// The recorded durations of a command's calls, and their percentiles.

/// The used steps of one or several `LatencyHistogram`s. Unit: ticks of the processor's counter.
public struct LatencyDistribution: Sendable {
    struct Step {
        let upperBound: Double
        let count: UInt64
    }

    /// In ascending order. A sum may have a bound twice.
    private let steps: [Step]
    /// The number of durations.
    public let total: UInt64

    init(ascending steps: [Step]) {
        self.steps = steps
        total = steps.reduce(0) { $0 &+ $1.count }
    }

    /// Returns nil if there are no `parts`.
    public init?(sumOf parts: [LatencyDistribution]) {
        guard let first = parts.first else { return nil }
        self =
            parts.count == 1 ? first : .init(ascending: parts.flatMap(\.steps).sorted { $0.upperBound < $1.upperBound })
    }

    /// Returns the duration that `percent` of all calls did not exceed; 0 without calls.
    public func percentile(_ percent: Double) -> Double {
        let wanted = (Double(total) * percent / 100).rounded(.up)
        var seen: UInt64 = 0
        for step in steps {
            seen &+= step.count
            if Double(seen) >= wanted { return step.upperBound }
        }
        return 0
    }

    /// Returns the number of calls in the steps that end at or below `ticks`.
    public func count(upTo ticks: Double) -> UInt64 {
        steps.lazy.prefix { $0.upperBound <= ticks }.reduce(0) { $0 &+ $1.count }
    }
}
