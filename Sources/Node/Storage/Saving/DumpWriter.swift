// Encodes the keys of a node as an RDB file, or as commands that create them again.

internal import ApusCluster
package import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
package import ApusKeyspace
internal import ApusLogFormat
internal import ApusPersistence
package import ApusProtocol
internal import ApusSystem
internal import ApusTransactions
internal import Synchronization

/// The auxiliary fields (`facts`) and other metadata of an RDB file. They are collected when the snapshot begins.
struct DumpHeader: Sendable {
    struct Sizes { let keyCount, volatileCount: Int }

    /// The name of the auxiliary fields that tell replicas which keys to hide.
    static let slotImport = "slot-import"
    /// The AUX field that only files of Apus have.
    static let apusVersion = "apus-ver"
    /// The AUX field for `Storage.mayReplicateRedis`. It follows the version.
    static let redisHistory = "apus-redis-history"
    /// The AUX field for the version of a rule that spreads all databases. Unlike a record, 1.2 ignores it.
    static let placementVersion = "apus-placement-version"

    /// The AUX field of an RDB file whose later changes are in an append-only file, and in the archive of a cluster.
    static let besideLog = "apus-beside-log"

    let facts: [(name: String, value: String)]
    let version: RDBVersion
    fileprivate(set) var compresses: Bool
    let hasChecksum: Bool
    /// The sizes of each database.
    let sizes: [Sizes]
    /// The source of each library of functions.
    fileprivate(set) var libraries: [[UInt8]]
    /// The placement, and the open transactions across shards.
    let records: [[UInt8]]
    let settingsRecord: [UInt8]?
    var standbyRecord: [UInt8]?
    var positionRecord: [UInt8]?
    fileprivate(set) var states: [(type: any FeatureState.Type, saved: SavedState)]

    /// - Parameter call: a call that has locked all partitions.
    init(
        _ call: Call,
        _ storage: Storage,
        _ configuration: Configuration,
        for reader: DumpReader = .file,
        isBase: Bool = false,
        hasPosition: Bool = true
    ) {
        let keyspaces = call.keyspaces
        let used = keyspaces.reduce(0) { $0 + $1.usedBytes }
        var facts = [
            ("redis-ver", Product.dumpWriterVersion), ("redis-bits", "64"), ("ctime", "\(call.now / 1000)"),
            ("used-mem", "\(used)"), (Self.apusVersion, Product.version),
        ]
        if configuration.cold.isOn, configuration.maxMemory > 0 {
            facts.append((ReplaySettings.memoryLimitName, "\(configuration.maxMemory)"))
        }
        if storage.mayReplicateRedis.load(ordering: .relaxed) { facts.append((Self.redisHistory, "1")) }
        // After a restart, replicas can continue from here.
        let log = storage.changeLog
        let history = hasPosition && log.hasExactEnd(for: call.executor) ? log.resumePosition.history : nil
        // The offset of a base follows in the append-only file.
        let position = log.position
        let record = PositionRecord(
            shard: position.shard,
            timeline: position.timeline,
            history: isBase ? log.filedID : history
        )
        if !record.isEmpty { positionRecord = record.encoded }
        if let history, !isBase {
            facts += [
                ("repl-stream-db", "\(log.selectedDatabase)"), ("repl-id", history),
                ("repl-offset", "\(log.endOffset)"),
            ]
        }
        if !isBase, hasPosition, configuration.isAppendOnly, configuration.isClusterEnabled,
            !configuration.archive.url.isEmpty
        {
            facts.append((Self.besideLog, "1"))
        }
        if log.hasUnloggedChanges { facts.append((LogRecord.unloggedChangeName, "1")) }
        if !isBase { facts += storage.host.slotImports.map { (Self.slotImport, $0) } }
        let rule = storage.core.partitions.placementCell.rule
        if rule.placement == .spread, rule.version > 0 { facts.append((Self.placementVersion, "\(rule.version)")) }
        self.facts = facts + [("aof-base", isBase ? "1" : "0")]
        sizes = (0..<call.databaseCount).map { database in
            Sizes(
                keyCount: keyspaces.reduce(0) { $0 + $1.count(in: database) },
                volatileCount: keyspaces.reduce(0) { $0 + $1.volatileCount(in: database) }
            )
        }
        libraries = storage.core.scripts.librarySources
        records = (rule.placement == .spread ? [] : [rule.record]) + storage.core.transactions.records.map(\.encoded)
        settingsRecord = log.settingsRecord
        if case let record = storage.core.standbyRecord, record.role != .absent { standbyRecord = record.encoded }
        states = storage.core.featureStates.compactMap { state in state.save().map { (type(of: state), $0) } }
        version = reader.version(configuration, for: DumpContents(call))
        (compresses, hasChecksum) = (configuration.dumpCompression != .no, configuration.hasDumpChecksum)
    }
}

extension Configuration {
    /// Returns a writer for the base of an append-only file, which is an RDB file or consists of commands.
    func baseWriter(_ header: DumpHeader, _ output: @escaping (Bytes) -> Void) -> any DataWriter {
        hasRDBBase ? DumpWriter(header, output) : CommandsWriter(header, at: secondsForLog, output)
    }
}

extension Storage {
    /// Writes an RDB file with some of the keys. All partitions must be locked.
    ///
    /// - Parameter hasDefinitions: whether it also has the libraries and indexes.
    package func dump(
        _ call: Call,
        hasDefinitions: Bool,
        to output: @escaping (Bytes) -> Void,
        where isChosen: (Entry, _ database: Int) -> Bool
    ) {
        var header = DumpHeader(call, self, configuration.current, hasPosition: false)
        (header.standbyRecord, header.positionRecord) = (nil, nil)
        if !hasDefinitions { (header.libraries, header.states) = ([], []) }
        header.compresses = header.compresses && isWorthCompressing(call, header.version)
        var writer = DumpWriter(header, output)
        writer.writeEverything(call, where: isChosen)
        writer.finish()
    }

    /// False if a sample of the keys has no large value and hardly shrinks. The attempts take a third of the encoding.
    private func isWorthCompressing(_ call: Call, _ version: RDBVersion) -> Bool {
        var sample: [(entry: Entry, keyspace: Keyspace)] = []
        for keyspace in call.keyspaces {
            for database in 0..<call.databaseCount {
                for _ in 0..<keyspace.count(in: database) / 512 {
                    if let entry = keyspace.randomKey(in: database) { sample.append((entry, keyspace)) }
                }
            }
        }
        guard sample.count >= 100, sample.allSatisfy({ !$0.entry.isCold && !$0.keyspace.takesLongToCopy($0.entry) })
        else {
            return true
        }
        func byteCount(compresses: Bool) -> Int {
            var count = 0
            var encoder = RDBFileEncoder(
                version: version,
                compresses: compresses,
                hasChecksum: false,
                facts: [],
                output: { count += $0.count }
            )
            encoder.select(database: 0)
            for (entry, keyspace) in sample { encoder.write(entry, in: keyspace) }
            encoder.finish()
            return count
        }
        return byteCount(compresses: true) < byteCount(compresses: false) / 20 * 19
    }
}

/// Writes keys to a file. Thread: one at a time.
protocol DataWriter {
    mutating func write(_ entry: Entry, in keyspace: Keyspace, of database: Int)
    /// Begins a large value. Its elements follow in parts.
    mutating func begin(_ value: CopiedValue)
    mutating func write(_ part: CopiedPart, of value: CopiedValue)
    mutating func end(_ value: CopiedValue)
    /// Completes the file. Nothing may be written after it.
    mutating func finish()
}

extension DataWriter {
    /// Writes all keys of a call that has all partitions locked.
    mutating func writeEverything(_ call: Call, where isChosen: (Entry, Int) -> Bool = { _, _ in true }) {
        for database in 0..<call.databaseCount {
            for keyspace in call.keyspaces {
                keyspace.forEachValue(in: database, includingHidden: true) {
                    if isChosen($0, database) { write($0, in: keyspace, of: database) }
                }
            }
        }
    }
}

/// Turns keys into the commands that create them again.
protocol CommandEncoder {
    mutating func begin(database: Int)
    mutating func write(_ entry: Entry, in keyspace: Keyspace)
    mutating func begin(_ value: CopiedValue)
    mutating func write(_ part: CopiedPart, of value: CopiedValue)
    mutating func end(_ value: CopiedValue)
    mutating func finish()
}

extension AOFBaseEncoder: CommandEncoder {}
extension SlotEncoder: CommandEncoder {}

/// Writes commands that create the keys again.
struct CommandsWriter<Encoder: CommandEncoder>: DataWriter {
    private var encoder: Encoder
    private var database: Int?

    /// Writes the base of an append-only file without `aof-use-rdb-preamble`.
    ///
    /// - Parameter seconds: the Unix time to note first; nil without `aof-timestamp-enabled`.
    init(_ header: DumpHeader, at seconds: Int64?, _ output: @escaping (Bytes) -> Void)
    where Encoder == AOFBaseEncoder {
        if let seconds { Array("#TS:\(seconds)\r\n".utf8).withBytes { output($0) } }
        encoder = AOFBaseEncoder(logOffset: 0, serverVersion: Product.version, output: output)
        for source in header.libraries { source.withBytes { encoder.write(library: $0) } }
        for record in header.records { record.withBytes { encoder.write(record: $0) } }
        header.standbyRecord?.withBytes { encoder.write(record: $0) }
        header.positionRecord?.withBytes { encoder.write(record: $0) }
        for (type, saved) in header.states {
            // A feature can read what it has just saved.
            for words in (try? type.commands(creating: saved.data)) ?? [] { encoder.write(command: words) }
        }
    }

    /// Writes the keys of moving slots for another node.
    init(for target: SlotEncoder.Target, _ output: @escaping (Bytes) -> Void) where Encoder == SlotEncoder {
        encoder = SlotEncoder(for: target, output: output)
    }

    mutating func write(_ entry: Entry, in keyspace: Keyspace, of database: Int) {
        select(database)
        encoder.write(entry, in: keyspace)
    }

    private mutating func select(_ database: Int) {
        if database != self.database { encoder.begin(database: database) }
        self.database = database
    }

    mutating func begin(_ value: CopiedValue) {
        select(value.database)
        encoder.begin(value)
    }

    mutating func write(_ part: CopiedPart, of value: CopiedValue) { encoder.write(part, of: value) }
    mutating func end(_ value: CopiedValue) { encoder.end(value) }

    mutating func finish() { encoder.finish() }
}

/// Writes an RDB file.
struct DumpWriter: DataWriter {
    private var encoder: RDBFileEncoder
    private let header: DumpHeader
    private var database: Int?
    private var begunDatabases: Set<Int> = []

    init(_ header: DumpHeader, _ output: @escaping (Bytes) -> Void) {
        self.header = header
        encoder = RDBFileEncoder(
            version: header.version,
            compresses: header.compresses,
            hasChecksum: header.hasChecksum,
            facts: header.facts,
            output: output
        )
        header.standbyRecord?.withBytes { encoder.write(fact: StandbyRecord.name, $0) }
        header.positionRecord?.withBytes { encoder.write(fact: PositionRecord.name, $0) }
        header.settingsRecord?.withBytes { encoder.write(fact: ReplaySettings.recordName, $0) }
        for record in header.records { record.withBytes { encoder.write(fact: Record.name, $0) } }
        for source in header.libraries { source.withBytes { encoder.write(library: $0) } }
        for (_, saved) in header.states {
            encoder.write(saved.data)
            for cache in saved.caches { cache().withBytes { encoder.write(fact: RDBFileEncoder.cacheFact, $0) } }
        }
    }

    mutating func write(_ entry: Entry, in keyspace: Keyspace, of database: Int) {
        select(database)
        encoder.write(entry, in: keyspace)
    }

    private mutating func select(_ database: Int) {
        guard database != self.database else { return }
        if begunDatabases.insert(database).inserted {
            let sizes = header.sizes[database]
            encoder.begin(database: database, keyCount: sizes.keyCount, volatileCount: sizes.volatileCount)
        } else {
            encoder.select(database: database)
        }
        self.database = database
    }

    mutating func begin(_ value: CopiedValue) {
        select(value.database)
        encoder.begin(value)
    }

    mutating func write(_ part: CopiedPart, of value: CopiedValue) { encoder.write(part, of: value) }
    mutating func end(_ value: CopiedValue) { encoder.end(value) }

    mutating func finish() { encoder.finish() }
}
