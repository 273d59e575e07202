// A node without ports and files, in which one shard is rebuilt. It stays loading, so no key expires.

internal import ApusArchive
internal import ApusCluster
internal import ApusColdValues
internal import ApusCommands
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusEngine
internal import ApusFeed
internal import ApusKeyspace
internal import ApusLogFormat
internal import ApusNodeCommands
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import ApusSystem
internal import ApusTransactions
internal import Glibc
internal import Synchronization

/// Memory: has the data of the shard until its end. Thread: one.
final class ScratchNode {
    private final class Host: NodeHost {
        let lastWarning = Mutex<String>("")
        var supervision: Supervision { .no }
        var heapByteCount: Int? { nil }
        var directory: String? { nil }
        func enterDirectory(_ path: String) -> String { path }
        func raiseFileLimit(to count: Int) {}
        func apply(_ directive: String, of configuration: Configuration) {}
        func warning(about directive: String) -> String? { nil }
        func configurationDidChange(_ configuration: Configuration) {}
        func roleDidChange(isReplica: Bool) {}
        func workerDidStart(_ pulse: Pulse) {}
        func nodeIsReady() {}

        /// A value of the tier is lost, and the workers answer no more.
        func nodeDidEnd(failure: String?) {
            guard let failure else { return }
            try? Array("The extraction has failed: \(failure)\n".utf8).withBytes {
                try Files.write($0, to: STDERR_FILENO)
            }
            _exit(1)
        }
    }

    /// Whether the data are those of a standby in the middle of a copy. The base tells, until the log has a record.
    lazy var hasPartialCopy = node.core.standbyRecord.role == .copying
    private let host = Host()
    private let node: Node
    private let replay: LogReplay
    private var settings = ReplaySettings()

    /// - Parameter memoryLimit: beyond it, values go to a file in `tierFolder`; 0 for none.
    init(databaseCount: Int, memoryLimit: Int = 0, tierFolder: String = "", dumpVersion: DumpVersion? = nil) throws {
        var configuration = Configuration()
        if let dumpVersion { configuration.leastDumpVersion = dumpVersion }
        if memoryLimit > 0 {
            (configuration.maxMemory, configuration.cold.tierFolder) = (memoryLimit, tierFolder)
            configuration.cold.tierByteLimit = max(1, (Files.freeByteCount(in: tierFolder) ?? 1 << 40) / 2)
        }
        (configuration.databases, configuration.savePoints) = (max(1, databaseCount), [])
        // The primary may have had higher limits than the usual ones.
        (configuration.protoMaxBulkLength, configuration.clientQueryBufferLimit) = (1 << 40, 1 << 40)
        configuration.dumpVersionCheck = .relaxed
        let log = Log { [host] level, text in if level == .warning { host.lastWarning.withLock { $0 = text } } }
        do {
            node = try Node.make(configuration, log: log, host: host)
            node.coldStorage.removeFile()  // The open file stays usable, and even a kill then frees its space.
            try node.startWorkers()
        } catch {
            throw ArchiveError(error.message)
        }
        replay = LogReplay(node.storage, file: "of the archive")
        // The objects have checksums of their own, and the primary has accepted each payload of RESTORE.
        node.storage.skipsChecksums.store(true, ordering: .relaxed)
        try replay.add { [storage = node.storage] in
            $0.readingRules = storage.readingRules(storage.configuration.current)
        }
    }

    deinit { node.dispose() }

    var commands: CommandTable { node.core.table }

    /// Loads the RDB file whose pieces `feed` appends. A key that exists already keeps its value.
    func load(_ feed: (DumpLoader) throws -> Void) throws {
        let keys = KeyLoader(node.storage, keepsExpired: true)
        defer { keys.waitForWorkers() }
        let loader = DumpLoader("A base of the archive", into: keys, node.storage, node.configuration.current)
        try feed(loader)
        try loader.finish()
    }

    /// Applies the settings of the primary to the commands that follow.
    func adopt(_ new: ReplaySettings) throws {
        guard exchange(&settings, with: new).values != new.values else { return }
        var configuration = node.configuration.current
        let pairs = new.values.map { (Array($0.utf8), Array($1.utf8)) }
        do { try configuration.change(pairs, allowsProtected: false) { _, _, _ in } } catch {
            throw ArchiveError("The log was written with a setting that this version of Apus refuses: \(error)")
        }
        try replay.add { [configuration, store = node.coldStorage] executor in
            executor.settings = ExecutionSettings(configuration, executor.core.ticks)
            if store.isInUse { executor.cooler.adopt(store) }
            executor.withPartitions(executor.core.partitions.all) {
                for keyspace in executor.call.keyspaces { keyspace.apply(configuration) }
            }
        }
    }

    func run(_ command: Arguments) throws {
        do { try replay.add(command, isFromRedis: false) } catch {
            guard commands.command(recordedAs: command) == nil else { throw error }
            throw ArchiveError(
                "The log has the unknown command \(command[0].text). If Apus 1.2 has written it with `rename-command`, "
                    + "pass --rename-command ORIGINAL=\(command[0].text). Otherwise it needs a newer version of Apus."
            )
        }
    }

    func run(_ changes: [FeedChange]) throws {
        for change in changes {
            let selection = OwnedArguments(["SELECT", "\(change.database)"].map { Array($0.utf8) })
            for words in [selection, change.words] { try withExtendedLifetime(words) { try run(words.arguments) } }
        }
        try finishLog()
    }

    /// Waits until all commands have run.
    func finishLog() throws {
        try replay.finish()
        guard node.replication.failedChangeCount.load(ordering: .relaxed) > 0 else { return }
        throw ArchiveError("A change in the log cannot be repeated: \(host.lastWarning.withLock { $0 })")
    }

    func complete(_ intent: Intent, by decision: CommitDecision) throws {
        guard
            node.core.onFirstWorker({ [replay, settings] in
                ShardAccess($0).complete(intent, by: decision, as: replay.session, original: settings.original)
            })
        else {
            throw ArchiveError("The transaction \(intent.id) has a command that this version of Apus does not know.")
        }
    }

    /// Loads the libraries and the indexes of a cluster. A node without keys has no other data.
    func begin(with table: SharedTable) throws {
        for case let source? in table.values(of: .library).values {
            let words = OwnedArguments([Array("FUNCTION".utf8), Array("LOAD".utf8), source])
            try withExtendedLifetime(words) { try run(words.arguments) }
        }
        try finishLog()
        try adopt(table)
    }

    /// Creates and removes the indexes of a cluster, which are not in its log.
    func adopt(_ table: SharedTable) throws {
        let problems = withKeys { call in
            call.executor.core.featureStates.flatMap { $0.adopt(table.values(of: .definition), call) }
        }
        if let (name, reason) = problems.first {
            throw ArchiveError("The index \(name.text) cannot be restored: \(reason)")
        }
    }

    /// Writes the keys of some slots as an RDB file, and returns their number.
    func dump(
        _ slots: SlotSet,
        without departed: [ImportedWrites] = [],
        aliveAt wallTime: Int64,
        hasDefinitions: Bool,
        to output: @escaping @Sendable (Bytes) -> Void
    ) -> Int {
        withKeys { [storage = node.storage] call in
            var (keyCount, hasAll) = (0, slots.count == slotCount && departed.isEmpty)
            func isWanted(_ key: Bytes, in database: Int) -> Bool {
                let slot = call.executor.placement.slot(of: key, in: database)
                return slots.contains(slot) && !departed.contains { $0.contains(key, in: database, slot: slot) }
            }
            storage.dump(call, hasDefinitions: hasDefinitions, to: output) { entry, database in
                let isChosen = entry.expiry ?? .max >= wallTime && (hasAll || isWanted(entry.key, in: database))
                if isChosen { keyCount += 1 }
                return isChosen
            }
            return keyCount
        }
    }

    private func withKeys<Result: Sendable>(_ body: @escaping @Sendable (Call) -> Result) -> Result {
        node.core.onFirstWorker { executor in
            var results: [Result] = []
            executor.withPartitions(executor.core.partitions.all) { results.append(body(executor.call)) }
            return results[0]
        }
    }
}
