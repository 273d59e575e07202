// The values of metrics, before they become text.

enum MetricValue: Sendable {
    case integer(Int64)
    case decimal(Double, places: Int)
    /// A word in INFO, and 1 or 0 in Prometheus.
    case state(StaticString, isGood: Bool)
    case text(String)
    /// A number of bytes with a unit, such as `1.50M`.
    case size(Int)
    case percent(Double)
    case distribution(Distribution)

    /// The points of a histogram or of a summary.
    struct Distribution: Sendable {
        /// The upper bounds with their cumulative counts, or the quantiles with their values.
        let points: [(position: Double, value: Double)]
        let sum: Double
        let count: UInt64
    }

    static func status(isOK: Bool) -> MetricValue { .state(isOK ? "ok" : "err", isGood: isOK) }
}

/// A type that a metric can return.
protocol Figure: Sendable {
    /// Nil omits the metric.
    var metricValue: MetricValue? { get }
}

extension Figure where Self: BinaryInteger {
    var metricValue: MetricValue? { .integer(Int64(clamping: self)) }
}

extension Int: Figure {}
extension Int64: Figure {}
extension UInt64: Figure {}

extension Bool: Figure {
    var metricValue: MetricValue? { .integer(self ? 1 : 0) }
}

extension Double: Figure {
    var metricValue: MetricValue? { .decimal(self, places: 2) }
}

extension String: Figure {
    var metricValue: MetricValue? { .text(self) }
}

extension MetricValue: Figure {
    var metricValue: MetricValue? { self }
}

extension Optional: Figure where Wrapped: Figure {
    var metricValue: MetricValue? { self?.metricValue }
}

/// One value of a metric with labels.
struct MetricSample: Sendable {
    /// The values of `Metric.labels`, in the same order.
    let labels: [String]
    let value: MetricValue?

    init(_ labels: String..., value: some Figure) { (self.labels, self.value) = (labels, value.metricValue) }
}
