// The thread that acts as a replica of one server of an import's source.

internal import ApusProtocol
internal import ApusSystem
internal import Synchronization

/// Thread: any.
final class ImportReplica: Sendable {
    struct State {
        var hasSnapshot = false
        /// The source's replication offset up to which the changes were passed on.
        var offset = 0
        /// Whether no key waits to be copied again.
        var isExact = false
        var writeCount = 0
        var definitionChangeCount = 0
        /// The keys that the cluster had before, and that the source does not have.
        var extraKeyCount = 0
    }

    private let shard: ImportSource.Shard
    private let target: CopyTarget
    private let present: Set<Key>
    private let tally: ProgressCounter
    private let creation: IndexCreation
    private let shared = Mutex<Result<State, any Error>>(.success(State()))
    /// The keys that must be copied again.
    private let distrusted = Mutex<[Key]>([])
    /// The keys that the source has changed since `takeChangedKeys`; nil before that, and if they are too many.
    private let changed = Mutex<Set<Key>?>(nil)
    private let isStopped = Atomic(false)

    private static let mostChangedKeys = 100_000

    /// - Parameter present: the keys of the shard's slots that the target has before the import.
    init(
        _ shard: ImportSource.Shard,
        into target: CopyTarget,
        present: Set<Key>,
        _ tally: ProgressCounter,
        _ creation: IndexCreation
    ) {
        self.creation = creation
        self.shard = shard
        self.target = target
        self.present = present
        self.tally = tally
    }

    /// - Parameter stream: the shard's snapshot and changes. Only this follower uses it from now on.
    func start(with stream: SnapshotStream) throws {
        let body: @Sendable () -> Void = { [self] in
            do { try run(stream) } catch { shared.withLock { $0 = .failure(error) } }
        }
        guard Thread.start("import", body, last: {}) != nil else {
            throw AdminError("Cannot follow \(shard.address): \(Thread.refusalReason).")
        }
    }

    func stop() { isStopped.store(true, ordering: .relaxed) }

    /// Copies those of the keys again that belong to this follower's shard.
    func distrust(_ keys: [Key]) {
        distrusted.withLock { distrusted in
            distrusted += keys.filter(shard.holds)
            shared.withLock { shared in
                guard case .success(var state) = shared, !distrusted.isEmpty else { return }
                state.isExact = false
                shared = .success(state)
            }
        }
    }

    /// Returns the keys that the source has changed since the last call, or nil if they are not known.
    func takeChangedKeys() -> Set<Key>? { changed.withLock { exchange(&$0, with: []) } }

    /// Throws the error that has ended the thread.
    func state() throws -> State { try shared.withLock { $0 }.get() }

    private func run(_ stream: SnapshotStream) throws {
        let writer = try KeyWriter(entry: target.cluster.entry, target.cluster.access)
        let reader = shard.makeReader()
        var loader = SnapshotLoader(to: writer, present: present)
        try stream.read { piece in
            let count = loader.keyCount
            try reader.read(piece, into: &loader)
            tally.add(loader.keyCount - count)
        }
        try reader.finish(&loader)
        try creation.adopt(loader.definitions)
        var forwarder = ChangeForwarder(
            from: shard,
            to: writer,
            mayBeEvicted: target.mayLoseKeys,
            offset: stream.offset,
            extra: loader.extra
        )
        try follow(stream, &forwarder)
    }

    private func follow(_ stream: SnapshotStream, _ forwarder: inout ChangeForwarder) throws {
        while !isStopped.load(ordering: .relaxed) {
            while let change = try stream.nextChange() { try forwarder.forward(change) }
            forwarder.distrust(distrusted.withLock { exchange(&$0, with: []) })
            try forwarder.flush()
            let keys = exchange(&forwarder.changedKeys, with: [])
            changed.withLock { changed in
                changed?.formUnion(keys)
                if changed?.count ?? 0 > Self.mostChangedKeys { changed = nil }
            }
            try stream.acknowledge(forwarder.offset)
            var state = State(
                hasSnapshot: true,
                offset: forwarder.offset,
                isExact: forwarder.isExact,
                writeCount: forwarder.writeCount,
                definitionChangeCount: forwarder.definitionChangeCount,
                extraKeyCount: forwarder.extraKeyCount
            )
            distrusted.withLock { distrusted in
                if !distrusted.isEmpty { state.isExact = false }
                shared.withLock { $0 = .success(state) }
            }
            do { try stream.waitForChanges() } catch {
                throw AdminError(
                    "\(error) If the import was too slow, raise the source's `client-output-buffer-limit replica`."
                )
            }
        }
    }
}

/// Gives the cluster the definitions of the first snapshot that has arrived. They may be newer than the plan. Those of a
/// later snapshot could undo a change that has been passed on already.
final class IndexCreation: Sendable {
    private let target: CopyTarget
    private let isDone = Mutex(false)

    /// The main thread watches the cluster meanwhile.
    init(_ target: CopyTarget) { self.target = target.withOwnConnections }

    func adopt(_ definitions: Definitions) throws {
        try isDone.withLock { if !exchange(&$0, with: true) { try target.adopt(definitions) } }
    }
}
