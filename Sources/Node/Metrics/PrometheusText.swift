// Writes metrics in the text format of Prometheus, version 0.0.4.
//
// Source: "Exposition formats" in the documentation of Prometheus.

package import ApusProtocol
internal import ApusSystem

package struct PrometheusText {
    private typealias Label = (name: String, value: String)

    private let text = ReplyBuffer()

    package init(_ sections: [MetricSection], of reading: NodeReading) {
        for section in sections {
            for metric in section.metrics { write(metric, of: reading) }
        }
    }

    package func write(to reply: ReplyBuffer) {
        reply.bulk(text.unsent)
        extendLifetime(text)
    }

    private func write(_ metric: Metric, of reading: NodeReading) {
        guard let name = metric.series else { return }
        let samples: [MetricSample] =
            switch metric.source {
            case .single(let read): [MetricSample(value: read(reading))]
            case .samples(let read): read(reading)
            case .lines: []
            }
        guard samples.contains(where: { $0.value != nil }) else { return }
        text.append("# HELP \(name) \(metric.help)\n# TYPE \(name) \(Self.type(of: metric.kind, named: name))\n")
        let divisor = metric.seriesUnit == .seconds ? Self.countPerSecond(of: metric.unit) : 1
        for sample in samples {
            let labels: [Label] = zip(metric.labels, sample.labels).map { ($0, $1) }
            switch sample.value {
            case .integer(let number): write(name, labels, Double(number) / divisor)
            case .decimal(let number, _): write(name, labels, number / divisor)
            case .state(_, let isGood): write(name, labels, isGood ? 1 : 0)
            case .distribution(let distribution): write(distribution, metric.kind, name, labels)
            case .text, .size, .percent: assertionFailure("Prometheus has no form for \(name)")
            case nil: break
            }
        }
    }

    private func write(_ distribution: MetricValue.Distribution, _ kind: Metric.Kind, _ name: String, _ labels: [Label])
    {
        let (series, label) = kind == .histogram ? (name + "_bucket", "le") : (name, "quantile")
        for (position, value) in distribution.points { write(series, labels + [(label, trimmed(position))], value) }
        if kind == .histogram { write(series, labels + [(label, "+Inf")], Double(distribution.count)) }
        write(name + "_sum", labels, distribution.sum)
        write(name + "_count", labels, Double(distribution.count))
    }

    private func write(_ series: String, _ labels: [Label], _ value: Double) {
        text.append(series)
        for (index, label) in labels.enumerated() {
            text.append(byte: UInt8(ascii: index == 0 ? "{" : ","))
            text.append(label.name)
            text.append("=\"")
            writeEscaped(label.value)
            text.append(byte: UInt8(ascii: "\""))
        }
        text.append(labels.isEmpty ? " " as StaticString : "} ")
        withDoubleText(value) { text.append($0) }
        text.append(byte: UInt8(ascii: "\n"))
    }

    private func writeEscaped(_ value: String) {
        for byte in value.utf8 {
            switch byte {
            case UInt8(ascii: "\\"): text.append("\\\\")
            case UInt8(ascii: "\""): text.append("\\\"")
            case UInt8(ascii: "\n"): text.append("\\n")
            default: text.append(byte: byte)
            }
        }
    }

    /// In Prometheus, a name ends in `_total` exactly if it is that of a counter. Some names of redis_exporter break this
    /// rule. They get no type, which changes no query.
    private static func type(of kind: Metric.Kind, named name: String) -> String {
        (kind == .counter) == name.hasSuffix("_total") ? kind.rawValue : "untyped"
    }

    private static func countPerSecond(of unit: Metric.Unit?) -> Double {
        switch unit {
        case .milliseconds: 1e3
        case .microseconds: 1e6
        default: 1
        }
    }
}
