// Checks whether a cluster can take the data of a backup or a source. Nothing is changed here.

internal import ApusCluster
internal import ApusLink
internal import ApusProtocol

extension CopyTarget {
    /// Throws if the cluster lacks a database, a right or the room.
    ///
    /// - Parameter indexBytes: the memory of the indexes on each primary; nil if it is not known.
    /// - Returns: a sentence that compares the sizes.
    mutating func require(_ inventory: SourceInventory, indexBytes: [NodeID: Int]?) throws -> String {
        try require(databases: inventory.databases)
        if !inventory.libraries.isEmpty { try rights.requireOnAll([["FUNCTION", "LOAD", "REPLACE", ""]]) }
        try require(inventory.definitions)
        try requireNoOtherVersion(of: inventory.libraries)
        let replacedShare =
            flushes && options.databases.isWhole || !isAtRisk ? 0 : try presentShare(of: inventory.samples.values)
        let hasIndexes = !inventory.definitions.indexes.isEmpty
        var (totalRoom, isFull) = (Int?.some(0), false)
        for owner in survey.owners {
            try require(payloadOf: inventory.largestPayloadByteCount, on: owner)
            let limit = owner.info.number("maxmemory")
            let policy = owner.info["maxmemory_policy"]
            let evicts = policy.hasPrefix("allkeys") || policy.hasPrefix("volatile") && !inventory.hasPermanentKey
            guard limit > 0, !(evicts && mayLoseKeys) else {
                totalRoom = nil
                continue
            }
            let keyBytes = inventory.byteCount(on: owner) + (indexBytes?[owner.id] ?? 0)
            guard keyBytes > 0 else { continue }
            // Tables grow in steps, and the requests wait in buffers.
            var needed = keyBytes + keyBytes / 20 + 2 * inventory.largestPayloadByteCount + min(keyBytes, 1 << 20)
            let isEmptied = flushes && options.databases.keyCount(inTarget: owner.info) == owner.info.keyCount
            let givesWay = options.allowsEvictions && !mayLoseKeys && policy != "noeviction"
            let freed = min(
                owner.info.dataByteCount,
                isEmptied || givesWay ? .max : Int(Double(keyBytes) * replacedShare)
            )
            var room = max(0, owner.info.freeByteCount + freed)
            if owner.info.hasColdValues {
                let setting = try cluster.connection(to: owner).attempt("CONFIG", "GET", "value-compression").fields[
                    "value-compression"
                ]
                (needed, room) = inventory.cold.compare(
                    owner.line.slots,
                    with: owner,
                    packs: setting.map { $0.text == "yes" }
                        ?? (owner.info.number("packed_values") > 0 || owner.info.number("tier_limit_bytes") == 0),
                    extraBytes: indexBytes?[owner.id] ?? 0,
                    freedShare: Double(freed) / Double(max(1, owner.info.dataByteCount))
                )
            }
            guard needed <= room else {
                throw AdminError(
                    "The keys \(hasIndexes ? "and indexes " : "")for \(owner.address) need about \(byteText(needed)), "
                        + "and it has room for \(byteText(room)) below its maxmemory. Raise that limit, or add shards."
                        + (evicts && !givesWay ? " For a cache, pass --allow-evictions." : "") + " Nothing was changed."
                )
            }
            totalRoom = totalRoom.map { $0 + room }
            isFull = isFull || owner.info.freeByteCount < 0
        }
        overflowingDatabases = try requireRoomInDatabases(for: inventory)
        let indexTotal = indexBytes?.values.reduce(0, +)
        var text = "The data need about \(byteText(inventory.byteCount + (indexTotal ?? 0)))"
        if hasIndexes { text += indexTotal.map { ", with \(byteText($0)) for indexes" } ?? " without their indexes" }
        text += totalRoom.map { ", and the cluster has room for \(byteText($0))." } ?? "."
        guard hasIndexes, isFull, deletesKeys else { return text }
        return text + " A primary is above its maxmemory, so it cannot try the indexes before its keys are deleted."
    }

    /// Estimates the memory of a running source's indexes on each primary, from the memory that its keys do not explain.
    func indexBytes(of inventory: SourceInventory, sourceByteCount: Int) -> [NodeID: Int] {
        let total = inventory.definitions.indexes.isEmpty ? 0 : max(0, sourceByteCount - inventory.byteCount)
        return Dictionary(survey.owners.map { ($0.id, total / slotCount * $0.line.slots.count) }) { $1 }
    }

    /// Reads the files again, and measures the indexes for each primary. Returns nil if no limit depends on that.
    func indexBytes(of inventory: SourceInventory, in files: [SnapshotFile], _ newTally: () -> ProgressCounter) throws
        -> [NodeID: Int]?
    {
        guard hasMemoryLimit, !inventory.definitions.indexes.isEmpty else { return nil }
        var sample = IndexSample(of: inventory.definitions.indexes, for: survey)
        let tally = newTally()
        for file in files { try file.read(into: &sample, onPiece: tally.add) }
        return sample.byteCounts()
    }

    /// Throws unless all primaries have the databases.
    func require(databases: Set<Int>) throws {
        guard let last = databases.max() else { return }
        for owner in survey.owners {
            let connection = try cluster.connection(to: owner)
            try connection.select(forCopy: last)
            try connection.select(0)
        }
    }

    /// All databases share the libraries, so the programs of another database may need the present version.
    private func requireNoOtherVersion(of libraries: Set<[UInt8]>) throws {
        guard !options.databases.isWhole, !options.replacesFunctions, !libraries.isEmpty else { return }
        let replies = try survey.owners.flatMap { try cluster.connection(to: $0).pipeline([RemoteLibraries.request]) }
        let others = Set(replies.flatMap { RemoteLibraries.sources(in: $0).values }).subtracting(libraries).map(heading)
        guard let taken = libraries.map(heading).first(where: others.contains) else { return }
        throw AdminError(
            "The cluster has another version of the function library \"\(taken)\", which all databases share. "
                + "Rename it in the source, or pass --replace-functions. Nothing was changed."
        )
    }

    private func require(_ definitions: Definitions) throws {
        try definitions.requireAgreement()
        guard !definitions.isEmpty else { return }
        // These fail or change nothing, even if they run.
        let probes: [Request] = [
            ["FT._CREATEIFNX", "", "NEVER", "", ""], ["FT.SYNUPDATE", "\0", "", ""], ["FT.ALIASUPDATE", "", "\0"],
            ["FT.DICTADD", "", ""], ["FT._ALTERIFNX", "", "NEVER", "", ""],
        ]
        let names = Set((definitions.indexes.flatMap(\.commands) + definitions.dictionaries).map { $0.words[0] })
        try rights.requireOnAll(probes.filter { names.contains($0.words[0]) } + [["FT._DROPINDEXIFX", "\0"]])
    }

    private func require(payloadOf byteCount: Int, on owner: Survey.Node) throws {
        for (name, limit) in try cluster.connection(to: owner).payloadLimits() where byteCount > limit {
            throw AdminError(
                "The largest value has \(byteCount) bytes, and \(name) of \(owner.address) allows \(limit)."
            )
        }
    }

    /// Warns if a restore can undo writes that are newer than its backup.
    func warnings(aboutReplacing inventory: SourceInventory, takenAt unixMilliseconds: Int64) throws -> [String] {
        // Other servers do not tell when they have last changed.
        let changed = survey.owners.filter { owner in
            Int64(owner.info["last_change_time_ms"]) ?? .max > unixMilliseconds
                && options.databases.keyCount(inTarget: owner.info) > 0
        }
        let samples = inventory.samples.filter { slot, _ in changed.contains { $0.line.slots.contains(slot) } }
        guard !flushes, try presentShare(of: samples.values) > 0 else { return [] }
        return [
            "Warning: \(changed.names) may have taken writes since the backup. The restore replaces keys there, which undoes "
                + "their writes, and brings deleted keys back. To bring back only a lost shard, run `apus cluster recover`, or pass --slots."
        ]
    }

    /// The share of these keys that the cluster has already.
    func presentShare(of keys: some Collection<Key>) throws -> Double {
        guard keyCount(in: survey) > 0, !keys.isEmpty else { return 0 }
        let sample = Array(keys.prefix(1000))
        let replies = try KeyWriter(entry: cluster.entry, cluster.access).read(sample) { [["EXISTS", $0]] }
        return Double(replies.count { $0[0].integer == 1 }) / Double(sample.count)
    }
}

extension Connection {
    /// The directives that limit the size of a value in RESTORE, as far as the user may read them.
    func payloadLimits() throws -> [(name: String, byteCount: Int)] {
        try ["proto-max-bulk-len", "client-query-buffer-limit"].compactMap { name in
            try attempt("CONFIG", "GET", name).fields[name]?.integer.map { (name, $0) }
        }
    }
}
