// Generates docs/metrics.md: each metric with its names in INFO and in Prometheus, by section.

internal import ApusMetrics
internal import Foundation

struct MetricReference {
    private let sections = MetricSection.all.filter { !$0.metrics.isEmpty }

    var page: String {
        let head = """
            \(Markdown.notice)
            # Metrics

            INFO shows the fields, and METRICS the series for Prometheus. [operations.md](operations.md#monitor) explains how to
            scrape them. A series that begins with `redis_` has the name and the labels that it has in redis_exporter, with
            [six exceptions](operations.md#dashboards). A counter only grows, until the node restarts. CONFIG RESETSTAT resets most
            counters. The memory figures of the allocator and the kernel may be 0.1 seconds old, and the counts of the cluster 0.5.

            \(sections.map { Markdown.link(toHeading: $0.title) }.joined(separator: " · "))
            """
        let tables = sections.map { section in
            let others = section.needsName ? "" : ", or with `all`"
            let note = section.isDefault ? "" : "INFO shows this section only by its name\(others).\n\n"
            var (columns, rows, merging) = (
                ["field", "series", "kind", "unit", "meaning"], section.metrics.map(Self.row), ""
            )
            if let members = section.members {
                columns.append("on the gateway")
                rows = zip(rows, section.metrics).map {
                    $0 + [$1.field == nil ? "" : FieldMerge(of: $1, in: section).summary]
                }
                merging =
                    "The [gateway](gateway.md#watch-the-whole-cluster) merges the values of \(members.rawValue). A total covers all nodes.\n\n"
            }
            return "## \(section.title)\n\n" + note + merging + Markdown.table(columns, rows)
        }
        return ([head] + tables).joined(separator: "\n\n") + "\n"
    }

    private static func row(_ metric: Metric) -> [String] {
        let labels = metric.labels.joined(separator: ",")
        let field = metric.field.map { metric.isPrefix ? "`\($0)<\(labels)>`" : "`\($0)`" }
        let series = metric.series.map { labels.isEmpty ? "`\($0)`" : "`\($0){\(labels)}`" }
        return [field ?? "", series ?? "", metric.kind.rawValue, unit(of: metric), metric.help]
    }

    private static func unit(of metric: Metric) -> String {
        let (ofField, ofSeries) = (metric.unit?.rawValue ?? "", metric.seriesUnit?.rawValue ?? "")
        return metric.field == nil || ofField == ofSeries ? ofSeries : "\(ofField); \(ofSeries) in the series"
    }
}
