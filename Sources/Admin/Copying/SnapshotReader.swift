// Turns the bytes of an RDB file, which arrive in pieces, into keys, libraries and indexes. Values are not decoded.

internal import ApusCluster
internal import ApusCommands
internal import ApusFeatures
internal import ApusPersistence
internal import ApusProtocol

/// A key with its value as a DUMP payload.
struct StoredKey {
    let key: Key
    let payload: [UInt8]
    /// In Unix milliseconds.
    let expiry: Int64?
}

/// The receiver of a snapshot's contents.
protocol SnapshotConsumer {
    mutating func add(_ stored: StoredKey) throws
    mutating func add(library: [UInt8]) throws
    /// Takes a command that creates an index.
    mutating func add(definition: [[UInt8]]) throws
    /// Called after the last key.
    mutating func finish() throws
}

extension SnapshotConsumer {
    func add(definition: [[UInt8]]) {}
}

struct SnapshotReader {
    private let origin: String
    private let slots: SlotSet
    private let reader = RDBFileReader(
        RDBReadingRules(
            valueTypes: Feature.allValueTypes,
            moduleNames: Feature.allStateTypes.flatMap { $0.moduleNames }
        )
    )

    /// - Parameters:
    ///   - origin: the name of the file or the node, for errors.
    ///   - slots: the slots whose keys count. Other keys are leftovers of a migration, which no client could see.
    init(_ origin: String, slots: SlotSet) {
        self.origin = origin
        self.slots = slots
    }

    func read(_ piece: ArraySlice<UInt8>, into consumer: inout some SnapshotConsumer) throws {
        Array(piece).withBytes(reader.append)
        while let item = try reading({ () throws(RDBFileError) in try reader.next() }) {
            switch item {
            case .library(let source): try consumer.add(library: source)
            case .moduleData(let data):
                for words in try commands(creating: data) { try consumer.add(definition: words) }
            case .key(let stored):
                let key = Key(database: stored.database, name: stored.withName { $0.array })
                guard slots.contains(key.slot) else { continue }
                try consumer.add(StoredKey(key: key, payload: DumpPayload.encode(stored), expiry: stored.expiry))
            default: continue
            }
        }
    }

    /// Throws unless the file has ended.
    func finish(_ consumer: inout some SnapshotConsumer) throws {
        try reading { () throws(RDBFileError) in try reader.finish() }
        try consumer.finish()
    }

    private func commands(creating data: ModuleData) throws -> [[[UInt8]]] {
        let types = Feature.allStateTypes.filter { $0.moduleNames.contains(data.name) }
        do { return try types.flatMap { try $0.commands(creating: data) } } catch {
            throw AdminError("Cannot read the snapshot of \(origin): \(error).")
        }
    }

    private func reading<Value>(_ body: () throws(RDBFileError) -> Value) throws -> Value {
        do { return try body() } catch { throw AdminError("Cannot read the snapshot of \(origin): \(error).") }
    }
}

/// A shard whose keys can be read several times: a file of a backup, or a running server.
protocol SnapshotSource: Sendable {
    /// - Parameter onPiece: gets the size of each piece that was read, and may end the reading by an error.
    func read(into consumer: inout some SnapshotConsumer, onPiece: (Int) throws -> Void) throws
}
