// Applies the replication stream of an import's source to a cluster.
//
// A command on one key is passed on. Other keys become stale, and are copied again with DUMP: those of a command with
// several keys, which may lie in several shards, and those whose command has failed or met a key that had expired.
//
// A copy is newer than the stream. It is taken between two readings of the source's offset. Changes up to the first
// reading are in the copy and are skipped, changes after the second are passed on, and a change between the two makes
// the key stale again.

internal import ApusCluster
internal import ApusLink
internal import ApusLogFormat
internal import ApusPersistence
internal import ApusProtocol
internal import ApusSystem

struct ChangeForwarder {
    /// The offset of the end of the last command.
    private(set) var offset: Int
    /// The number of commands that clients have caused. Deletions do not count, because expiry causes them, too.
    private(set) var writeCount = 0
    /// The number of those that may have changed functions, indexes or compaction rules. Only a snapshot shows these.
    private(set) var definitionChangeCount = 0
    /// The keys of all commands. The caller empties the list.
    var changedKeys: [Key] = []

    private let source: RemoteCluster
    private let shard: ImportSource.Shard
    /// Whether the cluster may have evicted a key, so that no command can build on its value.
    private let mayBeEvicted: Bool
    private let writer: KeyWriter
    private var keyFinder: KeyFinder
    /// The selected database of the source.
    private var database = 0
    private var stale: Set<Key> = []
    /// The two readings of the offset for each copy that the stream has not passed yet.
    private var copies: [Key: (before: Int, after: Int)] = [:]
    /// Keys that only the cluster has. A command must not build on their values.
    private var extra: Set<Key>
    private var copiedAt: Int64 = 0

    /// A key that is changed all the time is not copied more often.
    private static let copyingIntervalMilliseconds: Int64 = 100

    init(from shard: ImportSource.Shard, to writer: KeyWriter, mayBeEvicted: Bool, offset: Int, extra: Set<Key>) {
        self.mayBeEvicted = mayBeEvicted
        (self.shard, self.writer, self.offset, self.extra) = (shard, writer, offset, extra)
        source = RemoteCluster(entry: shard.address, shard.access)
        keyFinder = KeyFinder(source)
    }

    var isExact: Bool { stale.isEmpty && writer.doubtfulKeys.isEmpty }
    var extraKeyCount: Int { extra.count }

    private var databases: DatabaseMap { shard.options.databases }
    /// Whether all keys of the target databases come from this stream.
    private var mayFlush: Bool { shard.slots.count == slotCount && extra.isEmpty }

    /// Has keys copied again that differ from their source.
    mutating func distrust(_ keys: [Key]) { stale.formUnion(keys) }

    mutating func forward(_ request: Request) throws {
        offset += request.byteCount
        let name = String(decoding: request.words.first ?? [], as: UTF8.self).uppercased()
        let verb = name.requestBytes.withBytes { LogVerb($0) }
        if verb == .select { database = request.number(at: 1) ?? 0 }
        // Older versions of Redis also send their scripts to replicas.
        guard verb == .change, name != "SCRIPT" else { return }
        switch name {
        case _ where !concernsCopy(name, request): return
        case "FUNCTION":
            definitionChangeCount += 1
            try forwardFunction(request)
        // With `ts-compaction-policy`, a new series gets rules.
        case "TS.CREATERULE", "TS.DELETERULE", "TS.ADD", "TS.INCRBY", "TS.DECRBY":
            definitionChangeCount += 1
            try forwardWrite(name, request)
        // Redis hides these two from COMMAND.
        case "BITCONVERT": try forwardWrite("APPEND", ["APPEND", request.words.last ?? [], ""])
        case "BITROAROP": try forwardWrite("BITOP", Request(words: ["BITOP".requestBytes] + request.words.dropFirst()))
        case "TS.MADD":
            for sample in Array(request.words.dropFirst()).chunks(of: 3) {
                try forwardWrite("TS.ADD", Request(words: ["TS.ADD".requestBytes] + sample))
            }
        case _ where Self.changesIndexes(name):
            definitionChangeCount += 1
            // Each primary repeats a change that the first has shared, and then finds it done.
            try writer.callAllPrimaries(request) { error in
                [.indexExists, .unknownIndex, .alias, .fieldExists].contains(ErrorKind(error))
            }
        case "FLUSHALL" where mayFlush, "FLUSHDB" where mayFlush:
            try forwardFlush(name, request)
            stale.formUnion(copies.keys)
        default: try forwardWrite(name, request)
        }
        if name != "DEL", name != "UNLINK" { writeCount += 1 }
    }

    /// Waits for the replies of the cluster, and copies stale keys.
    mutating func flush() throws {
        try writer.flush()
        stale.formUnion(exchange(&writer.doubtfulKeys, with: []))
        guard Clock.coarseMonotonicMilliseconds() >= copiedAt + Self.copyingIntervalMilliseconds else { return }
        copies = copies.filter { $0.value.after > offset }
        for (database, keys) in shard.share(of: exchange(&stale, with: [])) {
            for some in keys.chunks(of: 100) { try copy(some, in: database) }
        }
        try writer.flush()
        copiedAt = Clock.coarseMonotonicMilliseconds()
    }

    private func concernsCopy(_ name: String, _ request: Request) -> Bool {
        func isCopied(_ database: Int?) -> Bool { database.flatMap(databases.target) != nil }
        return switch name {
        case _ where databases.isWhole: true
        case "FLUSHALL": true
        // The programs of other databases may need a library that the source deletes.
        case "FUNCTION": !shard.isInTarget && ["FUNCTION LOAD", "FUNCTION RESTORE"].contains(request.title)
        case "SWAPDB": isCopied(request.number(at: 1)) || isCopied(request.number(at: 2))
        case _ where Self.changesIndexes(name): databases.keepsIndexes
        default: isCopied(database) || isCopied(Self.destination(name, request))
        }
    }

    private static func changesIndexes(_ name: String) -> Bool {
        (name.hasPrefix("FT.") || name.hasPrefix("_FT.")) && !name.hasPrefix("FT.SUG")
    }

    /// The database that MOVE or COPY names.
    private static func destination(_ name: String, _ request: Request) -> Int? {
        switch name {
        case "MOVE": request.number(at: 2)
        case "COPY": request.words.indices.dropFirst(3).compactMap { request.number(at: $0) }.last
        default: nil
        }
    }

    private func forwardFlush(_ name: String, _ request: Request) throws {
        if name == "FLUSHALL", !databases.isWhole {
            // Database 0 comes last, and stays selected for the indexes.
            for target in databases.targets.reversed() { try writer.callAllPrimaries(["FLUSHDB"], in: target) }
        } else if let target = databases.target(of: database) {
            try writer.callAllPrimaries(request, in: target)
        }
        if databases.keepsIndexes, name == "FLUSHALL" || database == 0 { try writer.dropIndexes() }
    }

    private mutating func forwardWrite(_ name: String, _ request: Request) throws {
        var named = try keyFinder.keys(of: request).map { (database: database, name: $0) }
        guard let last = named.last else {
            throw AdminError(
                "The source has run \(request.title), which an import cannot follow. Run it again with --flush."
            )
        }
        if let other = Self.destination(name, request) { named.append((other, last.name)) }
        let keys = named.compactMap { key in
            databases.target(of: key.database).map { Key(database: $0, name: key.name) }
        }
        changedKeys += keys
        for key in keys {
            if extra.remove(key) != nil { stale.insert(key) }
            if let copy = copies[key], offset <= copy.after {
                if offset > copy.before { stale.insert(key) }
            } else if name == "DEL" || name == "UNLINK" {
                try writer.write([name, key.name], to: key) { _ in true }
            } else if named.count > 1 || Self.mayHaveOtherResult(name, request) {
                stale.insert(key)
            } else if mayBeEvicted, !Self.replacesKey(name, request) {
                stale.insert(key)
            } else if !stale.contains(key) {
                try pass(name, request, to: key)
            }
        }
    }

    /// Whether the result depends on the clock or on chance, or Redis reads the command in another way than the cluster.
    private static func mayHaveOtherResult(_ name: String, _ request: Request) -> Bool {
        switch name {
        case "HPEXPIREAT", "HPERSIST", "SPEXPIREAT", "SPERSIST", "EVAL", "EVALSHA", "TS.INCRBY", "TS.DECRBY",
            "TOPK.ADD", "TOPK.INCRBY",
            "JSON.DEL", "JSON.FORGET":
            true
        case _ where name.hasPrefix("JSON.") && request.words.count > 2:
            request.words[2].drop { $0 != UInt8(ascii: "[") }.contains(where: "?-".utf8.contains)
        default: false
        }
    }

    private static func replacesKey(_ name: String, _ request: Request) -> Bool {
        name == "SET"
            && !request.words.dropFirst(3).contains { String(decoding: $0, as: UTF8.self).uppercased() == "KEEPTTL" }
    }

    /// The cluster expires keys by its own clock, so a key may be gone when the news of a later expiry arrives. A write
    /// may even have created it again, without an expiry.
    private func pass(_ name: String, _ request: Request, to key: Key) throws {
        switch name {
        case "PEXPIREAT":
            try writer.write(Request(words: request.words.prefix(3) + ["XX".requestBytes]), to: key) { $0.integer == 1 }
        case "PERSIST": try writer.write(request, to: key) { $0.integer == 1 }
        // The source passes on only writes whose condition has held.
        case "SET" where !request.words.dropFirst(3).contains("GET".requestBytes), "MSETEX", "HSETEX":
            try writer.write(request, to: key) { $0 != .null && $0 != .integer(0) }
        default: try writer.write(request, to: key) { _ in true }
        }
    }

    /// Each shard of a source has its own libraries, so the cluster may get a command several times.
    private func forwardFunction(_ request: Request) throws {
        switch request.title {
        case "FUNCTION LOAD": try writer.callAllPrimaries(["FUNCTION", "LOAD", "REPLACE", request.words.last ?? []])
        case "FUNCTION RESTORE" where request.words.count == 3 || !databases.isWhole:
            try writer.callAllPrimaries(Request(words: request.words.prefix(3) + ["REPLACE".requestBytes]))
        default: try writer.callAllPrimaries(request) { ErrorKind($0) == .library }
        }
    }

    private mutating func copy(_ keys: ArraySlice<Key>, in database: Int) throws {
        let (values, offsets) = try source.dump(keys, in: database, &keyFinder)
        if try keyFinder.knows("BLESS") {
            // RESTORE would keep a flag that the key has lost.
            for key in try writer.keysWithOtherFlag(among: values.compactMap { $0?.isBlessed == false ? $0 : nil }) {
                try writer.write(Request(words: Blessing.command(for: key.name, isOn: false)), to: key)
            }
        }
        for (key, stored) in zip(keys, values) {
            copies[key] = offsets
            if let stored { try writer.restore(stored) } else { try writer.write(["DEL", key.name], to: key) }
        }
    }
}
