// Copies the series of compaction rules from a snapshot once more, for an import that compares no keys. A series that was
// copied with DUMP in the meantime has lost its rules.

internal import ApusFeatures
internal import ApusLink

struct RuleCopier: SnapshotConsumer {
    private let writer: KeyWriter
    /// The series that were in a rule earlier.
    private let former: Set<Key>
    private let inspector = PayloadInspector()
    private var result = Comparison.Result()
    private var definitions = Definitions()

    static func run(_ sources: [some SnapshotSource], with cluster: RemoteCluster, former: Set<Key>) throws
        -> Comparison.Result
    {
        var copier = RuleCopier(writer: try KeyWriter(entry: cluster.entry, cluster.access), former: former)
        for source in sources { try source.read(into: &copier) { _ in } }
        return copier.result
    }

    mutating func add(_ stored: StoredKey) throws {
        guard result.rules.add(stored, inspector) || former.contains(stored.key) else { return }
        try writer.restore(stored)
        result.repaired.append(stored.key)
    }

    mutating func add(definitions: [Request]) { self.definitions.add(definitions) }

    mutating func finish() throws {
        try writer.flush()
        result.definitions.merge(exchange(&definitions, with: Definitions()))
    }
}
