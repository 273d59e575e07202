// Stores the keys and libraries of a snapshot in a cluster, with RESTORE and FUNCTION LOAD.

internal import ApusLink
internal import ApusSystem

struct SnapshotLoader: SnapshotConsumer {
    private(set) var keyCount = 0
    /// Those of the keys that had expired. They only delete a key of the same name.
    private(set) var expiredCount = 0
    /// The keys that the cluster had before, and that the snapshot has not replaced.
    private(set) var extra: Set<Key>
    private(set) var definitions = Definitions()
    private let writer: KeyWriter

    init(to writer: KeyWriter, present: Set<Key> = []) {
        self.writer = writer
        extra = present
    }

    mutating func add(_ stored: StoredKey) throws {
        try writer.restore(stored)
        extra.remove(stored.key)
        keyCount += 1
        if let expiry = stored.expiry, expiry <= Clock.unixMilliseconds() { expiredCount += 1 }
    }

    func add(library: [UInt8]) throws { try writer.callAllPrimaries(["FUNCTION", "LOAD", "REPLACE", library]) }

    mutating func add(definitions: [Request]) { self.definitions.add(definitions) }

    func finish() throws { try writer.flush() }
}
