// Lets the tools that copy keys see compaction rules.

package import ApusKeyspace

extension Entry {
    /// The name by which rules know a series, and those of its source and destinations; nil if the value is in no rule.
    package var ruleLinks: (name: [UInt8], source: [UInt8]?, destinations: [[UInt8]])? {
        guard let series = box(of: Series.self)?.value, series.hasCompanions else { return nil }
        return (series.name, series.source, series.rules.map(\.destination))
    }
}
