// Lets the tools that copy keys see compaction rules.

package import ApusKeyspace

extension Entry {
    /// The destinations of the compaction rules of a series. It is empty for a destination, and nil for any other value.
    package var compactionDestinations: [[UInt8]]? {
        box(of: Series.self).flatMap { $0.value.hasCompanions ? $0.value.rules.map(\.destination) : nil }
    }
}
