// The declaration of a metric. INFO, the Prometheus text and docs/metrics.md come from these declarations.
//
// INFO keeps the names of Redis and Valkey. A series keeps the name and the labels that it has in redis_exporter, and
// begins with `apus_` if that program lacks it.

internal import ApusSystem

/// One figure of a node, or one for each database, command or replica.
package struct Metric: Sendable {
    package enum Kind: String, Sendable {
        /// It only grows, until the node restarts or CONFIG RESETSTAT is called.
        case counter
        case gauge
        case histogram
        case summary
        case text
    }

    package enum Unit: String, Sendable {
        case bytes, seconds, milliseconds, microseconds, percent
    }

    enum Source: Sendable {
        /// The result is nil while the metric does not apply.
        case single(@Sendable (NodeReading) -> MetricValue?)
        case samples(@Sendable (NodeReading) -> [MetricSample])
        /// Only for INFO.
        case lines(Write)
    }

    /// The name in INFO, or its beginning if `isPrefix`. Nil if only Prometheus gets the metric.
    package private(set) var field: StaticString?
    /// Whether a label completes the name in INFO, as in `cmdstat_get`.
    package private(set) var isPrefix = false
    /// The name in Prometheus. Nil if only INFO shows the metric.
    package private(set) var series: String?
    package let kind: Kind
    /// The unit of the values that `source` returns.
    package private(set) var unit: Unit?
    package private(set) var labels: [String] = []
    package let help: String
    let source: Source

    /// The unit in Prometheus. A series whose name says seconds gets seconds.
    package var seriesUnit: Unit? {
        let saysSeconds = series.map { $0.hasSuffix("_seconds") || $0.hasSuffix("_seconds_total") } ?? false
        return saysSeconds ? .seconds : unit
    }

    /// Gives the field to Prometheus, too.
    ///
    /// - Parameter series: by default, the field's name after `redis_`.
    func exported(as series: String? = nil) -> Metric {
        var metric = self
        metric.series = series ?? field.map { "redis_\($0)" }
        return metric
    }
}

extension Metric {
    typealias Read<Value> = @Sendable (NodeReading) -> Value
    typealias Write = @Sendable (NodeReading, InfoLines) -> Void

    /// A field of INFO with a number that goes up and down.
    @inline(always)
    static func gauge(_ field: StaticString, in unit: Unit? = nil, _ help: String, read: @escaping Read<some Figure>)
        -> Metric
    {
        Metric(field: field, kind: .gauge, unit: unit, help: help, source: .single { read($0).metricValue })
    }

    /// A field of INFO with a number that only grows.
    @inline(always)
    static func counter(_ field: StaticString, in unit: Unit? = nil, _ help: String, read: @escaping Read<some Figure>)
        -> Metric
    {
        Metric(field: field, kind: .counter, unit: unit, help: help, source: .single { read($0).metricValue })
    }

    /// A field of INFO that is no plain number.
    @inline(always)
    static func text(_ field: StaticString, _ help: String, read: @escaping Read<some Figure>) -> Metric {
        Metric(field: field, kind: .text, help: help, source: .single { read($0).metricValue })
    }

    /// Any number of lines of INFO, each with pairs such as `calls=1,usec=2`.
    ///
    /// - Parameter label: the meaning of what follows `field` in the name of a line; nil if all have the same name.
    static func lines(_ field: StaticString, by label: String? = nil, _ help: String, write: @escaping Write) -> Metric
    {
        let labels = label.map { [$0] } ?? []
        return Metric(
            field: field,
            isPrefix: label != nil,
            kind: .text,
            labels: labels,
            help: help,
            source: .lines(write)
        )
    }

    /// A field of INFO that only a replica has. In Prometheus, its labels are the address of the primary.
    static func replicaGauge(
        _ field: StaticString,
        in unit: Unit? = nil,
        _ help: String,
        read: @escaping @Sendable (NodeReading.Link) -> some Figure
    ) -> Metric {
        let source = Source.samples { reading in
            reading.link.map { [MetricSample($0.primary.host, "\($0.primary.port)", value: read($0))] } ?? []
        }
        let labels = ["master_host", "master_port"]
        return Metric(field: field, kind: .gauge, unit: unit, labels: labels, help: help, source: source)
    }

    /// A series that INFO does not show.
    static func series(
        _ name: String,
        _ kind: Kind = .gauge,
        in unit: Unit? = nil,
        help: String,
        read: @escaping Read<some Figure>
    ) -> Metric {
        Metric(series: name, kind: kind, unit: unit, help: help, source: .single { read($0).metricValue })
    }

    /// Series with labels, which INFO does not show.
    static func family(
        _ name: String,
        _ kind: Kind = .gauge,
        in unit: Unit? = nil,
        by labels: [String],
        help: String,
        read: @escaping Read<[MetricSample]>
    ) -> Metric {
        Metric(series: name, kind: kind, unit: unit, labels: labels, help: help, source: .samples(read))
    }
}
