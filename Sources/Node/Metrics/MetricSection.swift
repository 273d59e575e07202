// The sections of INFO, which together contain all metrics.

package final class MetricSection: Sendable {
    /// The parts of a `NodeReading` that must be gathered before it is read.
    package struct Needs: OptionSet, Sendable {
        package let rawValue: UInt8
        package init(rawValue: UInt8) { self.rawValue = rawValue }

        package static let partitions = Needs(rawValue: 1 << 0)
        package static let workers = Needs(rawValue: 1 << 1)
        static let histograms: Needs = [Needs(rawValue: 1 << 2), .commands]
        package static let keySizes = Needs(rawValue: 1 << 3)
        static let commands: Needs = [Needs(rawValue: 1 << 4), .statistics]
        static let statistics: Needs = [Needs(rawValue: 1 << 5), .workers]
        static let processorTimes: Needs = [Needs(rawValue: 1 << 6), .workers]
    }

    @resultBuilder
    enum Builder {
        static func buildBlock(_ metrics: Metric...) -> [Metric] { metrics }
    }

    package let title: String
    /// Whether INFO without arguments shows the section.
    package let isDefault: Bool
    package let metrics: [Metric]
    /// Whether the section is so costly that `all` and METRICS leave it out.
    package var needsName: Bool { needs.contains(.keySizes) }
    package let needs: Needs
    let fields: [InfoText.Field]
    private let name: String

    /// In the order of INFO.
    package static let all: [MetricSection] = [
        Metric.server, Metric.tls, Metric.clients, Metric.memory, Metric.persistence, Metric.stats, Metric.replication,
        Metric.cpu, Metric.modules, Metric.commands, Metric.errors, Metric.latencies, Metric.cluster, Metric.gateway,
        Metric.archive, Metric.standby, Metric.coldValues,
        Metric.search, Metric.hotKeys, Metric.keyspace, Metric.keySizes,
    ]
    /// The sections of METRICS and of `INFO all`.
    package static let cheap = all.filter { !$0.needsName }
    private static let defaults = all.filter(\.isDefault)

    init(_ title: String, isDefault: Bool = true, needs: Needs = [], @Builder metrics: () -> [Metric]) {
        (self.title, self.isDefault, self.needs, self.metrics) = (title, isDefault, needs, metrics())
        (name, fields) = (title.lowercased(), self.metrics.compactMap(InfoText.Field.init))
    }

    /// Returns the sections that these lowercase names select. `all`, `everything` and `default` select several, and no
    /// name means `default`.
    package static func selected(by names: [String]) -> [MetricSection] {
        if names.isEmpty { return defaults }
        let wantsAll = names.contains("all") || names.contains("everything")
        let wantsDefault = names.contains("default")
        return all.filter { wantsAll && !$0.needsName || wantsDefault && $0.isDefault || names.contains($0.name) }
    }
}
