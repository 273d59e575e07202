// Checks whether a cluster can take the data of a backup or a source. Nothing is changed here.

internal import ApusCluster
internal import ApusLink
internal import ApusProtocol

extension CopyTarget {
    /// Throws if the cluster lacks a database, a right or the room.
    ///
    /// - Parameter sourceByteCount: the memory of keys and indexes in a running source.
    /// - Returns: a sentence that compares the sizes.
    func require(_ inventory: Inventory, sourceByteCount: Int? = nil) throws -> String {
        // Only building an index shows its size.
        let hasIndexes = !inventory.definitions.indexes.isEmpty
        let indexBytes =
            hasIndexes ? sourceByteCount.map { max(0, $0 - inventory.byteCount) } ?? inventory.byteCount : 0
        try require(databases: inventory.databases)
        if !inventory.libraries.isEmpty { try rights.requireOnAll([["FUNCTION", "LOAD", "REPLACE", ""]]) }
        try require(inventory.definitions)
        let replacedShare = flushes ? 0 : try presentShare(of: inventory.samples.values)
        var totalRoom: Int? = 0
        for owner in survey.owners {
            try require(payloadOf: inventory.largestPayloadByteCount, on: owner)
            let limit = owner.info.number("maxmemory")
            let policy = owner.info["maxmemory_policy"]
            let evicts = policy.hasPrefix("allkeys") || policy.hasPrefix("volatile") && !inventory.hasPermanentKey
            guard limit > 0, !(evicts && options.allowsEvictions) else {
                totalRoom = nil
                continue
            }
            let keyBytes = inventory.byteCount(on: owner) + indexBytes / slotCount * owner.line.slots.count
            // Tables grow in steps, and the requests wait in buffers.
            let needed = keyBytes + keyBytes / 20 + 2 * inventory.largestPayloadByteCount + min(keyBytes, 1 << 20)
            let used = owner.info.number("used_memory") - owner.info.number("mem_not_counted_for_evict")
            let freed = min(owner.info.dataByteCount, flushes ? .max : Int(Double(keyBytes) * replacedShare))
            let room = max(0, limit - used + freed)
            guard needed <= room else {
                throw AdminError(
                    "The keys for \(owner.address) need about \(byteText(needed)), and it has room for \(byteText(room)) "
                        + "below its maxmemory. Raise that limit, or add shards."
                        + (evicts ? " For a cache, pass --allow-evictions." : "") + " Nothing was changed."
                )
            }
            totalRoom = totalRoom.map { $0 + room }
        }
        return "The data need about \(byteText(inventory.byteCount + indexBytes))"
            + (totalRoom.map { ", and the cluster has room for \(byteText($0))." } ?? ".")
            + (hasIndexes && sourceByteCount == nil
                ? " The indexes count as much as the keys, but may need several times that." : "")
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
        for name in ["proto-max-bulk-len", "client-query-buffer-limit"] {
            let settings = try cluster.connection(to: owner).attempt("CONFIG", "GET", name).fields
            guard let limit = settings[name]?.integer, byteCount > limit else { continue }
            throw AdminError(
                "The largest value has \(byteCount) bytes, and \(name) of \(owner.address) allows \(limit)."
            )
        }
    }

    /// The share of these keys that the cluster has already.
    private func presentShare(of keys: some Collection<Key>) throws -> Double {
        guard survey.keyCount > 0, !keys.isEmpty, isAtRisk else { return 0 }
        let sample = Array(keys.prefix(1000))
        let replies = try KeyWriter(entry: cluster.entry, cluster.access).read(sample) { [["EXISTS", $0]] }
        return Double(replies.count { $0[0].integer == 1 }) / Double(sample.count)
    }
}
