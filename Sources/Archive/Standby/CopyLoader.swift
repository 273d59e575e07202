// Stores the RDB files of a copy in a standby, batch by batch.

internal import ApusCommands
internal import ApusFeatures
internal import ApusLink
internal import ApusPersistence
internal import ApusProtocol
internal import ApusTransactions

/// Thread: one at a time. The applier waits while the worker of the scratch node uses it.
final class CopyLoader: @unchecked Sendable {
    private let data: LocalData
    private let inspector = PayloadInspector()
    private var begin: (() throws -> Void)?
    private var reader = CopyLoader.makeReader()
    private var batch: StandbyBatch?
    private let target: BatchTarget
    /// The placement of a source in cluster mode, until the standby has adopted it.
    private var placement: Placement?
    /// Each file has all libraries and indexes.
    private var chores: [[[UInt8]]] = []

    /// - Parameter begin: empties the standby, when the first shard of the source was rebuilt.
    init(into data: LocalData, isOfCluster: Bool, begin: @escaping () throws -> Void) {
        (self.data, self.begin, placement) = (data, begin, isOfCluster ? .spread : nil)
        target = data.target(forSourceCluster: isOfCluster)
    }

    /// - Parameter piece: nil at the end of a file.
    func load(_ piece: Bytes?) throws {
        try begin.take()?()
        guard let piece else {
            try exchange(&reader, with: Self.makeReader()).finish()
            return try commit()
        }
        reader.append(piece)
        while let item = try reader.next() {
            switch item {
            case .key(let key): try add(key)
            case .library(let source): try run(["FUNCTION".requestBytes, "LOAD".requestBytes, source])
            case .moduleData(let saved):
                for type in Feature.allStateTypes where type.moduleNames.contains(saved.name) {
                    try type.commands(creating: saved).forEach(run)
                }
            case .fact(let name, let value) where name.text == Record.name:
                if let rule = value.withBytes({ PlacementRule(record: $0) }) { placement? = rule.placement }
            case .database, .end:
                if let placement = placement.take() { try data.patiently { try data.adopt(placement) } }
            default: continue
            }
        }
    }

    private func run(_ chore: [[UInt8]]) throws {
        guard !chores.contains(chore) else { return }
        chores.append(chore)
        try data.patiently { try data.run(chore: chore) }
    }

    private func add(_ key: RDBKey) throws {
        let (name, payload) = (key.withName { $0.array }, DumpPayload.encode(key))
        if target.spreadsKeys, key.isOfModule, let links = inspector.ruleLinks(of: payload) {
            try target.requireOneSlot([name] + links.destinations, in: key.database)
        }
        if batch == nil { batch = StandbyBatch(after: try data.state(), target) }
        try batch?.add(
            ["RESTORE", name, key.expiry.map { max(1, $0) } ?? 0, payload, "REPLACE", "ABSTTL"],
            in: key.database
        )
        if key.isBlessed { try batch?.add(Request(words: Blessing.command(for: name)), in: key.database) }
        if batch?.isFull == true { try commit() }
    }

    private func commit() throws {
        if let batch = batch.take() { try data.commit(batch, patienceMilliseconds: LocalData.patienceMilliseconds) }
    }

    private static func makeReader() -> RDBFileReader {
        RDBFileReader(
            RDBReadingRules(
                valueTypes: Feature.allValueTypes,
                moduleNames: Feature.allStateTypes.flatMap { $0.moduleNames }
            )
        )
    }
}
