// Stores the keys of an RDB file. One thread reads the file, and the workers decode the values.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusLogFormat
internal import ApusPersistence
internal import ApusProtocol
internal import ApusSystem
internal import ApusTransactions
internal import Glibc
internal import Synchronization

/// Collects keys by partition, and passes them to the workers in batches. A worker stores the keys of its own
/// partitions, so the workers hardly wait for each other.
///
/// Thread: the one that reads the file, which must not be a worker.
package final class KeyLoader {
    private struct PartitionKeys {
        var keys: [RDBKey] = []
        /// The size of the keys and their values in the file.
        var byteCount = 0
    }

    private let storage: Storage
    private var keepsExpired: Bool
    private let isStaged: Bool
    private let backlogByteCount: Int
    private var batches: [PartitionKeys]
    /// The part of the file in which the keys of all batches lie.
    private var window = 0..<0
    private var delayedKeyCount = 0
    private var (hasRedisHistory, isFromOlderRedis) = (true, false)
    private var hasPlacement = false
    private var skippedModules: Set<String> = []
    /// The database that is being read, and its number of keys in the file divided by the number of partitions.
    private var expected = (database: 0, keyCount: 0)
    private let tasks: LoadingTasks<RDBFileError>

    /// A batch is passed on when it reaches this size. It is small, so that workers can serve clients in between.
    private static let batchByteCount = 64 << 10
    /// A waiting key keeps its whole block of the file in memory, so no batch waits for more of the file than this.
    private static let windowByteCount = 2 << 20
    /// The estimated overhead of each key in a batch.
    private static let keyByteCount = 64

    /// - Parameters:
    ///   - keepsExpired: whether expired keys are stored, too. The commands of an append-only file may use them.
    ///   - isStaged: whether the keys are stored in the staged databases, which clients do not see yet.
    package init(_ storage: Storage, keepsExpired: Bool, isStaged: Bool = false) {
        self.storage = storage
        (self.keepsExpired, self.isStaged) = (keepsExpired, isStaged)
        backlogByteCount = storage.changeLog.backlog.byteCount
        batches = [PartitionKeys](repeating: PartitionKeys(), count: storage.core.partitions.count)
        tasks = LoadingTasks(storage.core, limit: 4 * storage.core.workerCount)
    }

    func add(_ item: RDBItem) throws(RDBFileError) {
        switch item {
        case .key(let key): try add(key)
        case .version(let version): isFromOlderRedis = version.number < RDBVersion.redis812.number
        case .library(let source): try add(library: source)
        case .moduleData(let data): try add(data)
        case .fact(let name, let value) where name.text == RDBFileEncoder.cacheFact:
            for state in storage.core.featureStates { state.load(cache: value) }
        case .fact(let name, _) where name.text == DumpHeader.apusVersion:
            (hasRedisHistory, isFromOlderRedis) = (false, false)
        case .fact(let name, _) where name.text == DumpHeader.redisHistory: hasRedisHistory = true
        case .fact(let name, let value) where name.text == DumpHeader.placementVersion:
            try place(by: PlacementRule(.spread, version: UInt32(value.text) ?? 0))
        case .fact(let name, _) where name.text == LogRecord.unloggedChangeName:
            storage.loading.withLock { $0.hasUnloggedChanges = true }
        case .fact(let name, let value) where name.text == PositionRecord.name:
            value.withBytes { record in storage.loading.withLock { $0.note(positionRecord: record) } }
        case .end:
            try place(by: .initial)
            storage.mayReplicateRedis.store(hasRedisHistory, ordering: .relaxed)
            storage.isFromOlderRedis.store(isFromOlderRedis, ordering: .relaxed)
        case .database(let database): expected = (database, 0)
        case .sizes(let keyCount, _): expected.keyCount = keyCount / batches.count
        case .fact(let name, let value) where name.text == "used-mem":
            let used = value.withBytes { parseInteger($0) }
            storage.loading.withLock { $0.usedMemory = Int(used ?? 0) }
        case .fact(let name, let value) where name.text == "repl-id":
            storage.loading.withLock { $0.history = value.text }
        case .fact(let name, let value) where name.text == "repl-offset":
            let offset = value.withBytes { parseInteger($0) }
            storage.loading.withLock { $0.historyOffset = offset ?? -1 }
        case .fact(let name, let value) where name.text == "repl-stream-db":
            let database = value.withBytes { parseInteger($0) } ?? 0
            let isValid = (0..<Int64(storage.core.partitions.databaseCount)).contains(database)
            storage.loading.withLock { $0.streamDatabase = isValid ? Int(database) : 0 }
        case .fact(let name, let value) where name.text == DumpHeader.slotImport:
            storage.loading.withLock { $0.slotImports.append(value.text) }
        case .fact(let name, let value) where name.text == MigrationNotice.fieldName:
            guard let notice = MigrationNotice(value.text), !notice.isExport, notice.result == nil else { break }
            storage.loading.withLock { $0.slotImports.append("\(notice.name) \(notice.ranges)") }
        case .fact(let name, let value) where name.text == OpenSlots.fieldName:
            storage.loading.withLock { $0.openSlots = value.text }
        case .fact(let name, let value) where name.text == Record.name:
            if let rule = value.withBytes({ PlacementRule(record: $0) }) { return try place(by: rule) }
            if storage.core.isClusterEnabled { try add(record: value) }
        case .fact(let name, let value) where name.text == StandbyRecord.name: try add(standbyRecord: value)
        case .slotImport(let job, let slots):
            let ranges = slots.map { "\($0.lowerBound)-\($0.upperBound)" }.joined(separator: " ")
            storage.loading.withLock { $0.slotImports.append("\(job.text) \(ranges)") }
        case .skippedModule(let name, _):
            storage.loading.withLock { $0.hasUnloggedChanges = true }
            if skippedModules.insert(name).inserted {
                storage.log.warning("Skipping all data of the module type '\(name)'")
            }
        default: break
        }
    }

    /// Adopts the rule of the file, before its first key. Beside present keys that contradict it, their rule stays.
    private func place(by rule: PlacementRule) throws(RDBFileError) {
        guard !exchange(&hasPlacement, with: true) else { return }
        let cell = storage.core.partitions.placementCell
        guard !isStaged else { return cell.stagedRule = rule }
        guard rule != cell.rule else { return }
        try tasks.run(on: 0) { executor in
            executor.withPartitions(executor.core.partitions.all) {
                if executor.occupiedDatabase(against: rule.placement) == nil { executor.adopt(rule) }
            }
        }
        tasks.wait()
    }

    private func add(standbyRecord bytes: [UInt8]) throws(RDBFileError) {
        guard let record = try? bytes.withBytes({ try StandbyRecord($0) }) else { throw .invalidTransaction }
        // A later change of the source may need a key whose time has passed.
        keepsExpired = keepsExpired || record.role != .leading
        guard !isStaged else { return storage.loading.withLock { $0.stagedStandbyRecord = record } }
        try tasks.run(on: 0) { executor in
            executor.withPartitions(executor.core.partitions.all) { executor.standby.adopt(record) }
        }
        tasks.wait()
    }

    private func add(record bytes: [UInt8]) throws(RDBFileError) {
        guard let record = try? bytes.withBytes(Record.init) else { throw .invalidTransaction }
        guard isStaged else { return storage.core.transactions.apply(record, at: Clock.steadyMilliseconds()) }
        storage.loading.withLock { $0.stagedRecords.append(record) }
    }

    private func add(_ data: ModuleData) throws(RDBFileError) {
        try tasks.run(on: 0) { [storage, isStaged] (executor) throws(RDBFileError) in
            var problems: [String] = []
            executor.withPartitions(storage.core.partitions.all) {
                for state in storage.core.featureStates where type(of: state).moduleNames.contains(data.name) {
                    problems += state.load(data, isStaged: isStaged, executor.call)
                }
            }
            for problem in problems {
                guard storage.configuration.current.skipsModuleData else { throw .invalidModuleData(problem) }
                storage.log.warning("Skipping data of the module type '\(data.name)': \(problem)")
            }
        }
    }

    private func add(library source: [UInt8]) throws(RDBFileError) {
        try tasks.run(on: 0) { [isStaged] (executor) throws(RDBFileError) in
            if let refusal = executor.libraries.restoreLibrary(source, isStaged: isStaged) {
                throw .invalidLibrary(refusal)
            }
        }
    }

    private func add(_ key: RDBKey) throws(RDBFileError) {
        pause()
        if !hasPlacement { try place(by: .initial) }
        if !keepsExpired, let expiry = key.expiry, expiry < Clock.unixMilliseconds() {
            return storage.loading.withLock { $0.noteExpired(key, limit: backlogByteCount) }
        }
        let partitions = storage.core.partitions
        let database = key.database + (isStaged ? partitions.databaseCount : 0)
        // With a single partition, the hash of the key is not needed.
        let partition =
            partitions.count == 1
            ? 0 : partitions.partition(ofSlot: key.withName { partitions.key($0, in: database).slot })
        if !window.contains(key.offset) {
            try passAll()
            window = key.offset..<key.offset + Self.windowByteCount
        }
        batches[partition].keys.append(key)
        batches[partition].byteCount += key.byteCount + Self.keyByteCount
        if batches[partition].byteCount >= Self.batchByteCount { try pass(partition) }
    }

    private func passAll() throws(RDBFileError) { for partition in batches.indices { try pass(partition) } }

    private func pass(_ partition: Int) throws(RDBFileError) {
        let keys = batches[partition].keys
        batches[partition] = PartitionKeys()
        guard !keys.isEmpty else { return }
        try tasks.run(on: partition % storage.core.workerCount) {
            [storage, isStaged, expected] (executor) throws(RDBFileError) in
            try storage.store(keys, in: partition, expected, isStaged: isStaged, executor)
        }
    }

    /// Waits until all keys are stored.
    func finish() throws(RDBFileError) {
        try passAll()
        try tasks.finish()
    }

    /// Waits for the batches that the workers have got, so that they store no keys after a failed loading has ended.
    package func waitForWorkers() { tasks.wait() }

    /// Waits as `key-load-delay` says.
    private func pause() {
        let delay = storage.loadDelay.load(ordering: .relaxed)
        guard delay != 0 else { return }
        delayedKeyCount += 1
        if delay > 0 {
            usleep(UInt32(delay))
        } else if delayedKeyCount % -delay == 0 {
            usleep(1)
        }
    }
}

extension Storage {
    /// As in Redis, only the names of the first empty keys are logged.
    private static let loggedEmptyKeys = 10

    /// Stores keys of a file in their partition. Thread: a worker's.
    fileprivate func store(
        _ keys: [RDBKey],
        in partition: Int,
        _ expected: (database: Int, keyCount: Int),
        isStaged: Bool,
        _ executor: Executor
    ) throws(RDBFileError) {
        var failure: RDBFileError?
        var tally = LoadingTally()
        let names = KeyBatch()
        let usableCount = executor.settings.databaseCounts.usable
        executor.withPartitions(.only(partition)) {
            let keyspace = executor.call.keyspace(ofSlot: partition)
            // A key that has expired must be found, so that it is not stored twice.
            let mode = keyspace.lazyExpiry
            keyspace.lazyExpiry = .ignore
            defer { keyspace.lazyExpiry = mode }
            if expected.database < keyspace.databaseCount {
                let database = isStaged ? keyspace.staged(expected.database) : expected.database
                keyspace.expect(expected.keyCount, in: database)
            }
            do throws(RDBFileError) {
                for (index, key) in keys.enumerated() {
                    if index % KeyBatch.capacity == 0 {
                        prefetch(keys[index...].prefix(KeyBatch.capacity), names, keyspace, isStaged: isStaged)
                    }
                    switch try load(key, into: keyspace, databaseCount: usableCount, isStaged: isStaged) {
                    case nil: break
                    case .done: tally.keyCount += 1
                    case .duplicate: tally.duplicateCount += 1
                    case .empty:
                        tally.emptyCount += 1
                        reportEmpty(key, tally.emptyCount)
                    }
                }
            } catch {
                failure = error
            }
        }
        // The file may be larger than the memory.
        while executor.settings.hasColdValues, !lifecycle.hasEnded, case let outcome = executor.cooler.makeRoom(),
            outcome.makesRoom
        {
            if outcome == .waiting { usleep(200) }
        }
        loading.withLock { $0.keys.add(tally) }
        if let failure { throw failure }
    }

    /// Returns nil if the value of a module cannot be loaded, and `rdb-skip-module-data` is on.
    private func load(_ key: RDBKey, into keyspace: Keyspace, databaseCount: Int, isStaged: Bool) throws(RDBFileError)
        -> RDBKey.Loading?
    {
        do {
            return try key.load(into: keyspace, databaseCount: databaseCount, isStaged: isStaged, isLastUse: true)
        } catch {
            guard case .data(let reason) = error.reason, key.isOfModule, configuration.current.skipsModuleData else {
                throw error
            }
            loading.withLock { $0.hasUnloggedChanges = true }
            log.warning("Skipping the key \(log.userData(key.withName { $0.text })): \(reason) of its value")
            return nil
        }
    }

    /// Prefetches the buckets of the next keys, so that the waits for memory overlap. All keys of a batch usually have the
    /// same database.
    private func prefetch(_ keys: ArraySlice<RDBKey>, _ names: KeyBatch, _ keyspace: Keyspace, isStaged: Bool) {
        guard let database = keys.first?.database, database < keyspace.databaseCount else { return }
        names.removeAll()
        for key in keys { if let name = key.nameInBlock { _ = names.append(name) } }
        core.partitions.prepare(names, in: isStaged ? keyspace.staged(database) : database, areHeld: true)
    }

    private func reportEmpty(_ key: RDBKey, _ count: Int) {
        guard loading.withLock({ $0.keys.emptyCount }) + count <= Self.loggedEmptyKeys else { return }
        log.notice("skipping empty key: \(log.userData(key.withName { $0.text }))")
    }
}
