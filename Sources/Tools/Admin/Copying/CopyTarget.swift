// The cluster that a restore or an import writes into, and what happens to the keys that it has.

internal import ApusCluster
internal import ApusLink
internal import ApusPersistence
internal import ApusProtocol
internal import Glibc

struct CopyTarget: Sendable {
    let survey: Survey
    private(set) var cluster: RemoteCluster
    let options: CopyOptions
    let rights: TargetRights
    let indexKeeper: IndexKeeper
    /// The databases that will evict keys at their own limit. `require` finds them.
    var overflowingDatabases: Set<Int> = []

    init(_ cluster: RemoteCluster, _ options: CopyOptions) throws {
        self.cluster = cluster
        self.options = options
        indexKeeper = IndexKeeper(cluster)
        survey = try Self.wholeSurvey(of: cluster)
        rights = try TargetRights(on: survey.owners.map(\.address), cluster.access, options)
        try require(databases: Set(options.databases.targets))
        guard dropsIndexes, try !cluster.connection(to: survey.owners[0]).attempt("FT._LIST").elements.isEmpty else {
            return
        }
        try rights.requireOnAll([["FT._DROPINDEXIFX", "\0"]])
    }

    /// The same target for another thread, which must not share a connection with this one.
    var withOwnConnections: CopyTarget {
        var copy = self
        copy.cluster = RemoteCluster(entry: cluster.entry, cluster.access)
        return copy
    }

    var flushes: Bool { options.flushes }
    var verifies: Bool { verifiesOtherDatabases && overflowingDatabases.isEmpty }
    /// Whether the keys outside of `overflowingDatabases` can be compared.
    var verifiesOtherDatabases: Bool { options.verifies && rights.mayVerify && !isCache }
    /// Whether copied keys may be evicted. For protected databases, only other keys give way.
    var mayLoseKeys: Bool { isCache || !overflowingDatabases.isEmpty }
    private var isCache: Bool {
        let isProtected = survey.owners.allSatisfy { options.databases.targets.allSatisfy($0.protects) }
        return options.allowsEvictions && (options.databases.isWhole || !isProtected)
    }
    var deletesKeys: Bool { flushes && keyCount(in: survey) > 0 }
    private var dropsIndexes: Bool { flushes && options.databases.source(of: 0) != nil }

    var hasMemoryLimit: Bool { survey.owners.contains { $0.info.number("maxmemory") > 0 } }
    /// Whether a copy deletes keys, or could evict some.
    var isAtRisk: Bool { deletesKeys || hasMemoryLimit || hasDatabaseLimit }

    var plan: [String] {
        guard deletesKeys else { return [] }
        guard options.databases.isWhole else {
            return ["Delete all keys of \(options.databases.targetText) (\(keyCount(in: survey)))."]
        }
        let byteCount = survey.owners.reduce(0) { $0 + $1.info.dataByteCount }
        return ["Delete all keys of the cluster (\(keyCount(in: survey))), which take \(byteText(byteCount))."]
    }

    var remarks: [String] {
        let place = options.databases.isWhole ? "" : " in \(options.databases.targetText)"
        let kept =
            "The cluster has \(counted(keyCount(in: survey), "key"))\(place). Those with the same name are replaced, and the others stay; --flush deletes them."
        let evicting = overflowingDatabases.sorted().map {
            "Database \($0) exceeds its database-maxmemory with these keys, and evicts some."
        }
        return (flushes || keyCount(in: survey) == 0 ? [] : [kept]) + evicting
            + (rights.mayVerify
                ? [] : ["This user may not read keys with DUMP, so the copied values cannot be verified."])
    }

    /// Counts the keys of the databases that the copy writes into.
    func keyCount(in survey: Survey) -> Int {
        survey.owners.reduce(0) { $0 + options.databases.keyCount(inTarget: $1.info) }
    }

    /// Makes the checks that need writes, and then deletes the keys if that was asked for.
    ///
    /// - Returns: a watch for all that happens to the cluster from now on.
    func prepare(for inventory: SourceInventory?, _ reporter: any Reporter) throws -> TargetWatch {
        reporter.expect(.unfinished("No key was changed."))
        // The cluster may have changed while the plan was shown.
        var survey = try Self.wholeSurvey(of: cluster)
        if let inventory {
            for owner in survey.owners { try tryWrites(of: inventory, on: owner) }
            try tryCreating(inventory.definitions, in: survey)
            try load(inventory.libraries, into: survey)
        }
        reporter.expect(
            .unfinished(
                (flushes ? "The former keys are deleted, and the cluster" : "The cluster")
                    + " may have only a part of the data. Run the same command again."
            )
        )
        // A slot that moves meanwhile can bring its keys to a primary that is empty already.
        var flushed: Survey?
        while flushes, flushed?.hasSameOwners(as: survey) != true {
            for owner in survey.owners { try flush(cluster.connection(to: owner)) }
            (flushed, survey) = (survey, try Self.wholeSurvey(of: cluster))
        }
        if dropsIndexes { try cluster.dropIndexes(on: survey.owners) }
        if let inventory { try adopt(inventory.definitions, replacesUnknown: true) }
        return TargetWatch(cluster, since: survey, allowingEvictions: options.allowsEvictions || mayLoseKeys)
    }

    static func wholeSurvey(of cluster: RemoteCluster) throws -> Survey {
        let survey = try cluster.steadySurvey()
        try survey.requireOwners()
        guard survey.uncoveredSlots.isEmpty, survey.openSlots.isEmpty else {
            throw AdminError(
                "Some slots are open or have no owner. New nodes need `apus cluster create`. Otherwise `apus cluster check` names the remedy."
            )
        }
        return survey
    }

    private func flush(_ primary: Connection) throws {
        if options.databases.isWhole { try primary.call("FLUSHALL") }
        for database in options.databases.targets {
            try primary.select(database)
            try primary.call("FLUSHDB")
        }
        try primary.select(0)
    }

    /// Stores and deletes a value of each type. This shows that the primary knows the types, and has its disk and its
    /// write quorum.
    private func tryWrites(of inventory: SourceInventory, on owner: Survey.Node) throws {
        let stem = "apus-probe-\(UInt64.random(in: 0 ... .max))-"
        let names = (0...).lazy.map { "\(stem)\($0)".requestBytes }
        guard let key = names.first(where: { owner.line.slots.contains($0.withBytes(hashSlot)) }) else { return }
        var restores = inventory.specimens.values.filter { $0.count < 1 << 20 }.map {
            ["RESTORE", key, 1000, $0, "REPLACE"] as Request
        }
        if inventory.hasBlessedKey { restores.append(Request(words: Blessing.command(for: key))) }
        var refusal: String?
        // A refusal may pass, for example while a new replica connects.
        _ = try poll(forSeconds: 6) {
            let replies: [Reply]
            do { replies = try cluster.connection(to: owner).pipeline(restores + [["DEL", key]]) } catch {
                throw AdminError("\(error) It may lack its write quorum.", cause: .connection)
            }
            // Room and rights have checks of their own, and the autopilot may have moved the slot.
            refusal = replies.compactMap(\.error).first {
                $0.contains("bless|set")
                    || $0 != Blessing.missingKeyError && ![.outOfMemory, .noPermission, .moved].contains(ErrorKind($0))
            }
            return refusal.map { !Redirection.allowsRetry(after: $0) } ?? true
        }
        if let refusal { throw AdminError("\(owner.address) would refuse the keys: \(refusal)") }
    }

    /// Loads the libraries before any key is changed, because a name of a function may be taken.
    private func load(_ libraries: Set<[UInt8]>, into survey: Survey) throws {
        guard !libraries.isEmpty else { return }
        if options.replacesFunctions, let first = survey.owners.first {
            // A node that shares no libraries refuses this, and keeps those of the next step.
            for source in libraries {
                _ = try cluster.connection(to: first).attempt(
                    "CLUSTER",
                    "EVERYWHERE",
                    "FUNCTION",
                    "LOAD",
                    "REPLACE",
                    source
                )
            }
        }
        for owner in survey.owners {
            for source in libraries { try cluster.connection(to: owner).call("FUNCTION", "LOAD", "REPLACE", source) }
        }
        // A node undoes the change of a shared library at its next tick.
        usleep(300_000)
        try requireLibraries(libraries, in: survey)
    }

    /// Throws unless each primary has a version of each library. The shards of a source may have had different ones.
    func requireLibraries(_ libraries: Set<[UInt8]>, in survey: Survey) throws {
        for owner in survey.owners where !libraries.isEmpty {
            let reply = try cluster.connection(to: owner).pipeline([RemoteLibraries.request])[0]
            guard reply.error == nil else { continue }
            let present = Set(RemoteLibraries.sources(in: reply).values.filter(libraries.contains).map(heading))
            guard let missing = libraries.map(heading).first(where: { !present.contains($0) }) else { continue }
            throw AdminError(
                "\(owner.address) has not kept the function library \"\(missing)\". If the cluster shares a library of "
                    + "that name, pass --replace-functions, or put its code into $CODE and run "
                    + "\(owner.address.clientCall("CLUSTER", "EVERYWHERE", "FUNCTION", "LOAD", "REPLACE", ShellVariable("CODE")))."
            )
        }
    }
}

func heading(ofLibrary source: [UInt8]) -> String {
    String(decoding: source.prefix { $0 != UInt8(ascii: "\n") }.prefix(200), as: UTF8.self)
}

extension InfoFields {
    var hasColdValues: Bool { self["cold_values_enabled"] == "1" }

    /// The memory that keys and values need if all are hot.
    var dataByteCount: Int { max(0, number("used_memory_dataset")) + max(0, number("cold_saved_bytes")) }

    /// The bytes of further keys that fit below `maxmemory`, in memory or as cold values. Negative above the limit.
    var freeByteCount: Int {
        number("maxmemory") - number("used_memory") + number("mem_not_counted_for_evict") + number("cold_room_bytes")
    }
}

extension Survey {
    /// For each slot, the place of its owner in `owners`.
    var ownerPlaces: [Int] {
        var places = [Int](repeating: 0, count: slotCount)
        for (place, owner) in owners.enumerated() { for slot in owner.line.slots { places[slot] = place } }
        return places
    }

    /// Whether no primary was replaced. Slots may have moved, which loses no key.
    func hasSamePrimaries(as other: Survey) -> Bool { owners.allSatisfy { other[$0.id]?.isPrimary != false } }

    /// Whether the same processes own the same slots in the same epochs.
    func hasSameOwners(as other: Survey) -> Bool {
        owners.elementsEqual(other.owners) {
            ($0.id, $0.line.slots, $0.line.epoch, $0.info["run_id"])
                == ($1.id, $1.line.slots, $1.line.epoch, $1.info["run_id"])
        }
    }
}
