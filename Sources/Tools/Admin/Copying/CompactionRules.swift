// The compaction rules of the time series in a snapshot.

internal import ApusFeatures
internal import ApusProtocol

struct CompactionRules: Sendable {
    /// After a RENAME in Apus, a rule keeps the former names of its series.
    private struct Rule: Hashable {
        let database: Int
        let source, destination: [UInt8]
    }

    /// All series that are in a rule.
    private(set) var keys: Set<Key> = []
    private var sources: [Rule: Key] = [:]
    private var destinations: [Rule: Key] = [:]

    /// Returns whether the key is a series of a rule.
    @discardableResult
    mutating func add(_ stored: StoredKey, _ inspector: PayloadInspector) -> Bool {
        guard let links = inspector.ruleLinks(of: stored.payload) else { return false }
        let key = stored.key
        keys.insert(key)
        for name in links.destinations {
            sources[Rule(database: key.database, source: links.name, destination: name)] = key
        }
        if let name = links.source {
            destinations[Rule(database: key.database, source: name, destination: links.name)] = key
        }
        return true
    }

    mutating func merge(_ other: CompactionRules) {
        keys.formUnion(other.keys)
        sources.merge(other.sources) { $1 }
        destinations.merge(other.destinations) { $1 }
    }

    func remarks(under placement: Placement) -> [String] { restingRemarks(under: placement) + halfRemarks }

    private var halfRemarks: [String] {
        Set(sources.keys).symmetricDifference(destinations.keys).compactMap { sources[$0] ?? destinations[$0] }.map {
            "The series \($0) comes without the other series of its compaction rule, so the rule will rest. Copy both series."
        }.sorted()
    }

    /// A heading and a line for each rule that rests, or nothing.
    private func restingRemarks(under placement: Placement) -> [String] {
        // A node applies a rule only within one slot.
        let resting = sources.compactMap { rule, source in
            destinations[rule].flatMap {
                $0.slot(by: placement) == source.slot(by: placement) ? nil : "from \(source) to \($0)"
            }
        }
        guard !resting.isEmpty else { return [] }
        return [
            "\(counted(resting.count, "compaction rule")) will rest, because the two series have different slots. Such a "
                + "destination gets no new buckets. To keep a rule at work, first give both series one hash tag in the source."
        ] + resting.sorted().map { "  " + $0 }
    }
}
