// Turns the bytes of an RDB file into RESTORE and FUNCTION LOAD. Values are not decoded on the way.

internal import ApusCluster
internal import ApusPersistence
internal import ApusProtocol
internal import ApusServer

struct SnapshotLoader {
    private let slots: SlotSet
    private let writer: KeyWriter
    private let reader: SnapshotReader
    private var keyCount = 0

    /// - Parameters:
    ///   - origin: the name of the file or the node, for errors.
    ///   - slots: the slots whose keys count. Other keys are leftovers of a migration, which no client could see.
    init(_ origin: String, slots: SlotSet, to writer: KeyWriter) {
        (reader, self.slots, self.writer) = (SnapshotReader(origin), slots, writer)
    }

    mutating func load(_ piece: ArraySlice<UInt8>, onKey: (Key) -> Void = { _ in }) throws {
        try reader.read(piece) { item in
            switch item {
            case .library(let source): try writer.callAllPrimaries(["FUNCTION", "LOAD", "REPLACE", source])
            case .key(let stored):
                let key = Key(database: stored.database, name: stored.withName { $0.array })
                guard slots.contains(key.slot) else { return }
                try writer.restore(key, DumpPayload.encode(stored), expiry: stored.expiry)
                keyCount += 1
                onKey(key)
            default: return
            }
        }
    }

    /// Returns the number of keys, when all are stored.
    func finish() throws -> Int {
        try reader.finish()
        try writer.flush()
        return keyCount
    }
}

/// Reads the items of an RDB file that arrives in pieces.
struct SnapshotReader {
    private let origin: String
    private let reader = RDBFileReader(RDBReadingRules(valueTypes: CommandFamilies.valueTypes))

    /// - Parameter origin: the name of the file or the node, for errors.
    init(_ origin: String) { self.origin = origin }

    func read(_ piece: ArraySlice<UInt8>, _ consume: (RDBItem) throws -> Void) throws {
        Array(piece).withBytes(reader.append)
        while let item = try reading({ () throws(RDBFileError) in try reader.next() }) { try consume(item) }
    }

    /// Throws unless the file has ended.
    func finish() throws { try reading { () throws(RDBFileError) in try reader.finish() } }

    private func reading<Value>(_ body: () throws(RDBFileError) -> Value) throws -> Value {
        do { return try body() } catch { throw AdminError("Cannot read the snapshot of \(origin): \(error).") }
    }
}
