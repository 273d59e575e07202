// The compaction rules of the time series in a snapshot.

internal import ApusFeatures

struct CompactionRules: Sendable {
    private(set) var isEmpty = true
    /// Those whose two series have different slots. A node applies a rule only within one slot.
    private var resting: Set<String> = []

    /// Returns whether the key is a series of a rule.
    @discardableResult
    mutating func add(_ stored: StoredKey, _ inspector: PayloadInspector) -> Bool {
        guard let names = inspector.compactionDestinations(of: stored.payload) else { return false }
        isEmpty = false
        for destination in names.map({ Key(database: stored.key.database, name: $0) })
        where destination.slot != stored.key.slot {
            resting.insert("from \(stored.key) to \(destination)")
        }
        return true
    }

    mutating func merge(_ other: CompactionRules) {
        isEmpty = isEmpty && other.isEmpty
        resting.formUnion(other.resting)
    }

    /// A heading and a line for each rule that rests, or nothing.
    var remarks: [String] {
        guard !resting.isEmpty else { return [] }
        return [
            "\(counted(resting.count, "compaction rule")) will rest, because the two series have different slots. Such a "
                + "destination gets no new buckets. To keep a rule at work, first give both series one hash tag in the source."
        ] + resting.sorted().map { "  " + $0 }
    }
}
