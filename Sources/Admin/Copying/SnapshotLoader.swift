// Turns the bytes of an RDB file into RESTORE and FUNCTION LOAD. Values are not decoded on the way.

internal import ApusCluster
internal import ApusPersistence
internal import ApusProtocol

struct SnapshotLoader {
    private let origin: String
    private let slots: SlotSet
    private let writer: KeyWriter
    private let reader = RDBFileReader()
    private var keyCount = 0

    /// - Parameters:
    ///   - origin: the name of the file or the node, for errors.
    ///   - slots: the slots whose keys count. Other keys are leftovers of a migration, which no client could see.
    init(_ origin: String, slots: SlotSet, to writer: KeyWriter) {
        (self.origin, self.slots, self.writer) = (origin, slots, writer)
    }

    mutating func load(_ piece: ArraySlice<UInt8>, onKey: (Key) -> Void = { _ in }) throws {
        Array(piece).withBytes(reader.append)
        while let item = try reading({ () throws(RDBFileError) in try reader.next() }) {
            switch item {
            case .library(let source): try writer.callAllPrimaries(["FUNCTION", "LOAD", "REPLACE", source])
            case .key(let stored):
                let key = Key(database: stored.database, name: stored.withName { $0.array })
                guard slots.contains(key.slot) else { continue }
                try writer.restore(key, DumpPayload.encode(stored), expiry: stored.expiry)
                keyCount += 1
                onKey(key)
            default: continue
            }
        }
    }

    /// Returns the number of keys, when all are stored.
    func finish() throws -> Int {
        try reading { () throws(RDBFileError) in try reader.finish() }
        try writer.flush()
        return keyCount
    }

    private func reading<Value>(_ body: () throws(RDBFileError) -> Value) throws -> Value {
        do { return try body() } catch { throw AdminError("Cannot read the snapshot of \(origin): \(error).") }
    }
}
