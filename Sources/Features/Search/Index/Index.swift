// One index of a node. It follows the changes of keys, scans those that were there before, and gives out snapshots.
//
// Lock order: partitions first, then the index. A query needs the lock only to take its snapshot.

internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusScatterGather
internal import ApusVectorSets
internal import Glibc
internal import Synchronization

final class Index: @unchecked Sendable {
    /// Its aliases and synonyms may be outdated.
    let schema: Schema
    /// Nil unless the index is temporary.
    let idleTimer: IdleTimer?
    /// The hashes with expired fields. The locks of all partitions guard this and the times.
    private var expiring = PendingDocuments { $0.resumeRetries() }
    /// When these were collected, and the same for the last ones that were all read.
    private var expiringTimes: (pending: Int64, done: Int64) = (0, 0)
    /// Guards all that follows.
    private let lock = Mutex(())
    private let hasSlots: Bool
    private let memory: MemoryBudget
    private var contents: Contents
    private var reported = (all: 0, live: 0)
    private var writeCount = 0
    private var restartCount = 0
    /// Nil when all keys are indexed.
    private var scan: Scan?
    private var failures = IndexFailures()
    /// When the first indexed field of a hash expires. The keyspace may remove it a moment later.
    private var fieldExpiries: [[UInt8]: Int64] = [:]
    private var earliestFieldExpiry = Int64.max
    /// The ticks since the last write.
    private var idleTickCount = 0
    /// The fields on whose graph a thread works.
    private var linkingFields: Set<Int> = []
    /// Whether the catalog has dropped it. Its memory will be free in a moment.
    private var isRetired = false
    /// Whether ticks have nothing to do until the next change. It is written under the lock.
    private let settled = Atomic(false)

    /// - Parameter scans: whether keys may exist already.
    init(_ schema: Schema, hasSlots: Bool, scans: Bool, _ memory: MemoryBudget) {
        self.schema = schema
        idleTimer = schema.definition.idleSeconds.map(IdleTimer.init)
        self.hasSlots = hasSlots
        self.memory = memory
        contents = Contents(schema, hasSlots: hasSlots)
        scan = scans ? Scan() : nil
    }

    deinit { memory.indexesDidGrow(by: -reported.all, live: -reported.live) }

    var isComplete: Bool { lock.withLock { _ in scan == nil } }
    /// Changes when the index forgets all documents.
    var generation: Int { lock.withLock { _ in restartCount } }

    var isSettled: Bool { settled.load(ordering: .relaxed) }

    /// Ends the queries that still run, because no changes reach the index any more.
    func retire() {
        lock.withLock { _ in
            isRetired = true
            restartCount += 1
            reportMemory()
        }
    }

    /// Each change of the contents ends here.
    private func noteChange(reportsMemory: Bool = true) {
        settled.store(false, ordering: .relaxed)
        if reportsMemory { reportMemory() }
    }

    private func reportMemory() {
        var bytes = contents.usedBytes
        if isRetired { bytes.live = 0 }
        memory.indexesDidGrow(by: bytes.all - reported.all, live: bytes.live - reported.live)
        reported = bytes
    }

    // MARK: Changes of keys

    /// Keeps a document as it is if the index has it, and reads none of its changed members. Otherwise returns false.
    func keep(_ key: Key, despite paths: [MemberPath]) -> Bool {
        guard !schema.reads(anyOf: paths), lock.withLock({ _ in contents.contains(key.bytes) }) else { return false }
        idleTimer?.renew()
        return true
    }

    /// Reads a key of database 0 again, or removes it if `entry` is nil. The key must have one of the prefixes.
    func update(_ key: Key, to entry: Entry?, in keyspace: Keyspace) {
        // A scan that has not begun will find the key, and files are loaded faster without this work.
        guard lock.withLock({ _ in scan?.hasBegun != false }) else { return }
        let parsed = entry.flatMap { self.parsed($0, in: keyspace) }
        if parsed != nil { idleTimer?.renew() }
        lock.withLock { _ in store(parsed, key: key, expiry: entry?.expiry, at: keyspace.now) }
    }

    private func parsed(_ entry: Entry, in keyspace: Keyspace) -> ParsedDocument? {
        guard entry.type == (schema.definition.isJSON ? .boxed : .hash) else { return nil }
        return keyspace.withValue(of: entry) { entry in
            StoredDocument(entry, in: keyspace, isJSON: schema.definition.isJSON).map { ParsedDocument($0, schema) }
        }
    }

    private func store(_ parsed: ParsedDocument?, key: Key, expiry: Int64?, at time: Int64) {
        failures.note(parsed?.failure, of: key.bytes, at: time)
        if parsed?.fieldExpiry != nil || !fieldExpiries.isEmpty {
            fieldExpiries[key.bytes.array] = parsed?.fieldExpiry
            earliestFieldExpiry = min(earliestFieldExpiry, parsed?.fieldExpiry ?? .max)
        }
        let isValid = parsed?.isWanted == true && parsed?.failure == nil
        contents.set(key.bytes, slot: key.slot, expiry: expiry, to: isValid ? parsed : nil)
        idleTickCount = 0
        writeCount += 1
        noteChange(reportsMemory: !isValid || writeCount % 16 == 0)
    }

    func removeSlot(_ slot: Int) {
        lock.withLock { _ in
            contents.removeSlot(slot)
            failures.forget { hashSlot(of: $0) == slot }
            noteChange()
        }
    }

    /// Forgets all documents, because database 0 has other keys now.
    func beginAgain() {
        lock.withLock { _ in
            if scan?.hasBegun == false { return }
            contents = Contents(schema, hasSlots: hasSlots)
            scan = Scan()
            fieldExpiries = [:]
            linkingFields = []
            failures.forget { _ in true }
            restartCount += 1
            noteChange()
        }
    }

    /// Indexes keys that were there before the index, until the scan or the time has ended.
    ///
    /// - Parameter call: has locked all partitions.
    /// - Parameter deadline: in monotonic nanoseconds.
    /// - Returns: whether more can be done at once.
    func continueScan(_ call: Call, until deadline: Int64) -> Bool {
        guard var progress = lock.withLock({ _ in scan }) else { return false }
        progress.hasBegun = true
        lock.withLock { _ in scan = progress }
        // The scan may remove expired keys, which reports to this index. So the lock is not held meanwhile.
        let outcome = progress.advance(call, until: deadline) { entry in
            entry.type == (schema.definition.isJSON ? .boxed : .hash) && schema.covers(entry.key)
                && lock.withLock { _ in !contents.contains(entry.key) }
        } _: { entry, keyspace in
            update(keyspace.key(entry.key), to: entry, in: keyspace)
        }
        lock.withLock { _ in scan = outcome == .done ? nil : progress }
        return outcome == .unfinished
    }

    // MARK: Queries

    /// - Parameter call: has locked all partitions, so that no transaction is half done. `expireFields` comes first.
    func snapshot(_ call: Call, as schema: Schema) -> IndexSnapshot {
        lock.withLock { _ in
            contents.seal()
            return IndexSnapshot(
                schema: schema,
                portions: contents.portions,
                vectors: contents.vectors,
                occupiedSlots: contents.occupiedSlots,
                failures: failures,
                progress: scan?.progress(call)
            )
        }
    }

    /// Indexes the hashes again whose fields have expired. Returns false if a query from `startTime` must wait for the disk.
    func expireFields(_ call: Call, for startTime: Int64, mayWait: Bool) -> Bool {
        func read() {
            if !expiring.isEmpty { _ = expiring.read(call, mayWait: mayWait) { update($0, to: $1, in: $2) } }
            if expiring.isEmpty { expiringTimes.done = expiringTimes.pending }
        }
        read()
        if expiring.isEmpty || !mayWait {
            for name in takeHashes(expiredBefore: call.now) {
                name.withBytes { bytes in
                    let key = call.key(of: bytes, in: 0)
                    if call.keyspace(of: key).storedEntry(of: key, in: 0)?.isLent != true { expiring.add(name) }
                }
            }
            expiringTimes.pending = call.now
            read()
        }
        return expiring.isEmpty || !mayWait || startTime <= expiringTimes.done
    }

    private func takeHashes(expiredBefore now: Int64) -> [[UInt8]] {
        lock.withLock { _ in
            guard earliestFieldExpiry < now else { return [] }
            earliestFieldExpiry = fieldExpiries.values.lazy.filter { $0 >= now }.min() ?? .max
            return fieldExpiries.filter { $0.value < now }.map(\.key)
        }
    }

    // MARK: Work for other threads

    /// The graphs, as functions that encode them.
    var savedGraphs: [(identity: UInt64, encode: @Sendable () -> [UInt8])] {
        let graphs = lock.withLock { _ in contents.vectors.mapValues(\.linked.graph) }
        return graphs.filter { !$0.value.isFlat && $0.value.count > 0 }.sorted { $0.key < $1.key }.map { field, graph in
            let identity = SavedGraph.identity(of: schema.fields[field], in: schema.definition.name)
            return (identity, { SavedGraph.encode(graph, identity: identity) })
        }
    }

    var graphIdentities: [UInt64] {
        schema.fields.filter { $0.vector?.graph != nil }.map { SavedGraph.identity(of: $0, in: schema.definition.name) }
    }

    func noteTick() {
        lock.withLock { _ in
            idleTickCount += 1
            if idleTickCount == Self.idleTickCount { contents.seal() }
            reportMemory()
        }
    }

    private static let idleTickCount = 5

    /// Returns the work that is due: a merge, and the linking of vectors. Each must be run.
    ///
    /// - Parameter saved: gives the graph that a file had for an identity, once. It waits for the end of the scan.
    func takeWork(saved: SavedGraphs, log: @escaping @Sendable (String) -> Void) -> [@Sendable () -> Void] {
        lock.withLock { _ in
            let (contents, isIdle) = (contents, idleTickCount >= Self.idleTickCount)
            var work: [@Sendable () -> Void] = []
            guard !isRetired else { return work }
            if let portions = contents.beginMerge(isIdle: isIdle) {
                work.append { [self] in
                    let merged = Portion(Segment(merging: portions, schema))
                    lock.withLock { _ in
                        contents.endMerge(with: merged)
                        noteChange()
                    }
                }
            }
            for (field, store) in contents.vectors where scan == nil && !linkingFields.contains(field) {
                let graph = saved.take(SavedGraph.identity(of: schema.fields[field], in: schema.definition.name))
                guard store.backlog >= (idleTickCount > 1 || graph != nil ? 1 : 256) else { continue }
                let link =
                    graph.flatMap { store.linked.graph.count == 0 ? restoring($0, store, log) : nil } ?? store.linking()
                linkingFields.insert(field)
                work.append { [self] in
                    let progress = link()
                    lock.withLock { _ in
                        contents.adopt(progress, field: field)
                        noteChange()
                        if contents === self.contents { linkingFields.remove(field) }
                    }
                }
            }
            settled.store(isIdle && work.isEmpty && scan == nil, ordering: .relaxed)
            return work
        }
    }

    private func restoring(
        _ encode: @escaping @Sendable () -> [UInt8],
        _ store: VectorStore,
        _ log: @escaping @Sendable (String) -> Void
    ) -> @Sendable () -> VectorStore.Progress {
        { [name = schema.definition.name.shown, records = store.waiting, settings = store.settings] in
            do {
                guard let graph = SavedGraph(encode()) else { throw SearchError.malformedIndex }
                return try graph.restore(records, settings)
            } catch {
                log("The saved graph of the index '\(name)' is built again: \(error)")
                return VectorStore.Progress(linked: .init(settings))
            }
        }
    }
}

/// The graphs of a file, or of an index that was replaced, until an index takes them. Thread: any.
final class SavedGraphs: Sendable {
    typealias Encoder = @Sendable () -> [UInt8]

    private let encoders = Mutex<[UInt64: Encoder]>([:])

    var all: [UInt64: Encoder] { encoders.withLock { $0 } }

    func add(_ identity: UInt64, _ encode: @escaping Encoder) { encoders.withLock { $0[identity] = encode } }
    func take(_ identity: UInt64) -> Encoder? { encoders.withLock { $0.removeValue(forKey: identity) } }
    func keep(where isNeeded: (UInt64) -> Bool) { encoders.withLock { $0 = $0.filter { isNeeded($0.key) } } }
}
