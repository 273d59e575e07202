// Copies of entries, which workers make for the thread that writes a snapshot.

internal import ApusProtocol

/// Memory: owns the copies and the keyspace that they are allocated in. Thread: one at a time. The batch is handed from
/// thread to thread.
public final class EntryBatch: @unchecked Sendable {
    private let partition: Partitions
    private let keyspace: Keyspace
    private var entries: [(database: Int, entry: Entry)] = []
    /// The memory that the copies use, in bytes.
    public private(set) var byteCount = 0

    /// - Parameter partitions: the partitions whose entries are copied. The batch uses the same hashes and slots.
    public init(for partitions: Partitions) {
        partition = Partitions(besides: partitions)
        keyspace = partition.take(partition.all, at: 0).any
    }

    deinit { removeAll() }

    public var isEmpty: Bool { entries.isEmpty }

    /// Adds a copy of an entry of `original`.
    ///
    /// - Parameter database: the number that the database had at the moment of the snapshot.
    func append(copyOf entry: Entry, in database: Int, of original: Keyspace) {
        if isEmpty {
            keyspace.adoptSettings(of: original)
            keyspace.evictionPolicy = original.evictionPolicy  // It decides whether accesses are saved.
        }
        let environment = keyspace.environment
        let payload = entry.payload.copy(in: environment)
        let copy = Entry.make(entry.key, expiry: entry.expiry, payload: payload, memory: environment.memory)
        copy.evictionBits = entry.evictionBits
        if let cold = copy.cold { cold.holder.noteSnapshotReferences(1, to: cold.body) }
        entries.append((database, copy))
        // A boxed value shares its memory with the original. A large one only fills the batch.
        byteCount += copy.type == .boxed ? min(copy.usedBytes, 64 << 10) : copy.usedBytes
        // A cold value takes little memory, but a snapshot can be paused or cancelled only between two batches.
        byteCount += (copy.cold?.plainBytes ?? 0) / 128
    }

    /// Visits the copies, database by database. Cold values are unpacked and read on this thread.
    public func forEach(_ body: (_ database: Int, Entry, Keyspace) -> Void) {
        var rest = entries.sorted { $0.database < $1.database }[...]
        while let database = rest.first?.database {
            let group = rest.prefix { $0.database == database }
            keyspace.forEachValue(of: group.lazy.map { $0.entry }) { body(database, $0, keyspace) }
            rest = rest[group.endIndex...]
        }
    }

    /// Frees all copies.
    public func removeAll() {
        for (_, entry) in entries {
            if let cold = entry.cold { cold.holder.noteSnapshotReferences(-1, to: cold.body) }
            entry.free(to: keyspace.memory)
        }
        entries.removeAll(keepingCapacity: true)
        byteCount = 0
    }
}
