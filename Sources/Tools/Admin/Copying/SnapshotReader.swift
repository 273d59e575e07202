// Turns the bytes of an RDB file, which arrive in pieces, into keys, libraries and indexes. Values are not decoded.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusFeatures
internal import ApusLink
internal import ApusPersistence
internal import ApusProtocol
internal import ApusTransactions

/// A key with its value as a DUMP payload.
struct StoredKey {
    let key: Key
    let payload: [UInt8]
    /// In Unix milliseconds.
    let expiry: Int64?
    /// Servers before version 7 cannot tell the time for a single key.
    var isExpiryKnown = true
    var isBlessed = false
}

/// The receiver of a snapshot's contents.
protocol SnapshotConsumer {
    mutating func add(_ stored: StoredKey) throws
    mutating func add(library: [UInt8]) throws
    /// Takes the commands that create indexes or dictionaries.
    mutating func add(definitions: [Request]) throws
    /// Takes the name of something that the snapshot has, and that is not copied.
    mutating func leaveOut(_ subject: String)
    /// Called after the last key.
    mutating func finish() throws
}

extension SnapshotConsumer {
    func add(library: [UInt8]) {}
    func add(definitions: [Request]) {}
    func leaveOut(_ subject: String) {}
    func finish() {}
}

final class SnapshotReader {
    private(set) var standbyRecord: [UInt8]?
    private let origin: String
    private var slots: SlotSet
    /// That of the file, which names it before the first key.
    private var placement = Placement.spread
    private var database = 0
    private let databases: DatabaseMap
    private let skipsModuleData: Bool
    private let selection: Selection
    private let reader: RDBFileReader
    private let inspector = PayloadInspector()

    /// - Parameters:
    ///   - origin: the name of the file or the node, for errors.
    ///   - slots: the slots whose keys count. Other keys are leftovers of a migration, which no client could see.
    init(_ origin: String, slots: SlotSet, _ options: CopyOptions, _ selection: Selection = Selection()) {
        self.selection = selection
        self.origin = origin
        self.slots = selection.slots?.intersection(slots) ?? slots
        (databases, skipsModuleData) = (options.databases, options.skipsModuleData)
        var rules = RDBReadingRules(
            valueTypes: Feature.allValueTypes,
            moduleNames: Feature.allStateTypes.flatMap { $0.moduleNames }
        )
        rules.skipsModuleData = true
        reader = RDBFileReader(rules)
    }

    func read(_ piece: ArraySlice<UInt8>, into consumer: inout some SnapshotConsumer) throws {
        Array(piece).withBytes(reader.append)
        while let item = try reading({ () throws(RDBFileError) in try reader.next() }) {
            switch item {
            case .key(let stored): try add(stored, to: &consumer)
            case .database(let number): database = number
            case .library(let source) where selection.isWhole && selection.hasLibraries:
                try consumer.add(library: source)
            case .moduleData(let data) where selection.isWhole && databases.target(of: 0) != nil:
                try add(data, to: &consumer)
            case .skippedModule(let type, let name) where name?.withBytes(selection.contains) ?? selection.isWhole:
                guard name == nil || databases.target(of: database) != nil else { continue }
                let place = name.map { "the key \(Key(database: 0, name: $0)) has" } ?? "there are"
                try skip("\(place) data of the module type '\(type)', which Apus does not have", &consumer)
            case .slotImport(_, let ranges): slots = slots.subtracting(SlotSet(ranges.joined()))
            case .fact(let name, let value) where name.text == StandbyRecord.name: standbyRecord = value
            case .fact(let name, let value) where name == Record.name.requestBytes:
                if let rule = value.withBytes({ PlacementRule(record: $0) }) {
                    placement = rule.placement
                    continue
                }
                consumer.leaveOut("the transactions across shards that were open in \(origin)")
            default: continue
            }
        }
        // `redis-cli --rdb` may leave the 40 bytes that end a snapshot on the wire.
        guard reader.isAtEnd, !reader.rest.isEmpty, reader.rest.count > 40 || "*#".utf8.contains(reader.rest[0]) else {
            return
        }
        throw AdminError(
            "\(origin) has more data after its snapshot. If it is an append-only file, start a server on it, and import that."
        )
    }

    /// Throws unless the file has ended.
    func finish(_ consumer: inout some SnapshotConsumer) throws {
        try reading { () throws(RDBFileError) in try reader.finish() }
        try consumer.finish()
    }

    private func add(_ stored: RDBKey, to consumer: inout some SnapshotConsumer) throws {
        let slot = stored.withName { placement.slot(of: $0, in: stored.database) }
        guard slots.contains(slot), let target = databases.target(of: stored.database),
            stored.withName(selection.contains)
        else { return }
        let key = Key(database: target, name: stored.withName { $0.array })
        guard !selection.keptKeys.contains(key) else {
            return consumer.leaveOut("the key \(key), which has a newer value")
        }
        let payload = DumpPayload.encode(stored)
        if skipsModuleData, stored.isOfModule, let fault = inspector.fault(of: payload) {
            return try skip("the key \(key) cannot be loaded: \(fault)", &consumer)
        }
        try consumer.add(
            StoredKey(
                key: key,
                payload: payload,
                expiry: stored.expiry.map(selection.expiry),
                isBlessed: stored.isBlessed
            )
        )
    }

    private func add(_ data: ModuleData, to consumer: inout some SnapshotConsumer) throws {
        for type in Feature.allStateTypes where type.moduleNames.contains(data.name) {
            let (commands, problems) = type.usableCommands(creating: data)
            guard databases.keepsIndexes else {
                if !commands.isEmpty || !problems.isEmpty {
                    consumer.leaveOut("the search indexes and dictionaries, which only database 0 can have")
                }
                continue
            }
            for problem in problems { try skip(problem, &consumer) }
            try consumer.add(definitions: commands.map { Request(words: $0) })
        }
    }

    private func skip(_ problem: String, _ consumer: inout some SnapshotConsumer) throws {
        guard skipsModuleData else {
            throw AdminError(
                "Cannot read the snapshot of \(origin): \(problem). Pass --skip-module-data to copy the rest."
            )
        }
        consumer.leaveOut(problem)
    }

    private func reading<Value>(_ body: () throws(RDBFileError) -> Value) throws -> Value {
        do { return try body() } catch { throw AdminError("Cannot read the snapshot of \(origin): \(error).") }
    }
}

/// A shard whose keys can be read several times: a file, or a running server.
protocol SnapshotSource: Sendable {
    /// - Parameter onPiece: gets the size of each piece that was read, and may end the reading by an error.
    func read(into consumer: inout some SnapshotConsumer, onPiece: (Int) throws -> Void) throws
}
