// Brings the keys of the closed slots back.

internal import ApusArchive
internal import ApusCluster
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusLink
internal import ApusProtocol

extension RecoveryRun {
    private var copyOptions: CopyOptions {
        CopyOptions(flushes: false, verifies: true, allowsEvictions: options.allowsEvictions, skipsModuleData: false)
    }

    /// Refuses before any node is given up. It leaves out the indexes, for which the restore makes a check of its own.
    func requireRoom(for backups: [String], _ reporter: any Reporter) throws {
        let limited = plan.shards.filter {
            $0.primary.info.number("maxmemory") > 0 && !(options.allowsEvictions && $0.primary.evictsKeys)
        }
        guard !limited.isEmpty, !backups.isEmpty else { return }
        let files = try zip(backups, states).flatMap { backup, state in
            try BackupManifest(in: backup).shards.filter { $0.slotSet?.overlaps(state.slots) == true }.map {
                try SnapshotFile("\(backup)/\($0.file)", of: $0, copyOptions, Selection(slots: state.slots))
            }
        }
        let total = files.reduce(0) { $0 + $1.byteCount }
        let inventory = try SourceInventory(
            of: files,
            under: definitions?.placement ?? plan.damage.survey.placement,
            hasColdValues: limited.contains(where: \.primary.info.hasColdValues),
            ProgressCounter(title: "Measuring the keys", total: total, unit: "bytes", reporter)
        )
        let moved = plan.shards.reduce(into: SlotSet()) { $0.formUnion($1.movedSlots) }
        for shard in limited {
            var (node, slots) = (shard.primary, shard.newSlots)
            let own = shard.former?.slots ?? SlotSet()
            slots.formUnion(own.intersection(plan.lostSlots).subtracting(moved))
            slots.formUnion(shard.movedSlots)
            if let limit = definitions?.settings["maxmemory"] { node.info.values["maxmemory"] = limit }
            guard node.info.number("maxmemory") > 0, inventory.byteCount(of: slots) > 0 else { continue }
            let isEmptied = own.subtracting(plan.lostSlots).isEmpty && !own.overlaps(journal.partialSlots)
            let (needed, room) =
                node.info.hasColdValues
                ? inventory.cold.compare(slots, with: node, packs: true, extraBytes: 0, freedShare: isEmptied ? 1 : 0)
                : (inventory.byteCount(of: slots), node.info.freeByteCount + (isEmptied ? node.info.dataByteCount : 0))
            guard needed > room else { continue }
            throw AdminError(
                "\(node.address) has no room for \(byteText(needed)) of lost keys, so nothing was changed. Start new nodes, or raise maxmemory."
                    + (node.evictsKeys ? " For a cache, pass --allow-evictions, and other keys give way." : "")
            )
        }
    }

    /// The newest state comes first. An older one, from before a loss, adds only the keys that are still missing.
    func restoreKeys(from backups: [String], _ reporter: any Reporter) throws {
        var access = cluster.access
        access.entersRecovery = true
        let target = RemoteCluster(entry: plan.shards[0].primary.address, access)
        let survey = try target.survey()
        for owner in survey.owners {
            let slots = plan.lostSlots.intersection(owner.line.slots)
            try empty(slots.subtracting(journal.partialSlots), on: target.connection(to: owner))
        }
        try copyFunctions()
        let restores = zip(backups, states).sorted { $0.1.logicalTime > $1.1.logicalTime }
        for (index, (backup, state)) in restores.enumerated() {
            // No other shard is left with the functions, indexes and dictionaries.
            let isWhole = plan.lostSlots.count == slotCount && index == 0
            var selection = Selection(slots: isWhole ? nil : state.slots, hasUsers: createsMissingUsers)
            let present = state.precedesLoss ? state.slots : state.slots.intersection(journal.partialSlots)
            for owner in survey.owners where present.overlaps(owner.line.slots) {
                selection.keptKeys.formUnion(
                    try keys(of: present.intersection(owner.line.slots), on: target.connection(to: owner))
                )
            }
            do {
                let reporter = StepReporter(reporter)
                let change = try target.restoring(from: [backup], copyOptions, selecting: selection, reporter)
                let omissions = change.remarks.filter { $0.hasPrefix(SourceInventory.omissionHeading) }
                omissions.forEach(reporter.note)
                if state.precedesLoss, state.logicalTime > 0, !omissions.isEmpty {
                    reporter.note(
                        "`apus archive extract` with `--to \(ArchiveTime.logical(state.logicalTime))` has their former values."
                    )
                }
                try change.run(reporter)
            } catch let error as AdminError {
                throw AdminError(
                    "\(error)".pieces(around: "Nothing was changed.").joined(separator: "The lost slots stay closed.")
                )
            }
        }
        if let definitions { try cluster.shareLibraries(of: definitions) }
        for node in try copiesWithoutOriginal(in: target.survey()) {
            try target.connection(to: node).call("CLUSTER", "RECOVERY", "ADOPT")
        }
        guard survey.isRefusedByArchive || plan.damage.survey.isRefusedByArchive, !backups.isEmpty else { return }
        // The slots are still closed, so the archive gets no time at which the new nodes have stood empty.
        try target.adoptArchive(on: survey.witnesses)
    }

    /// The primaries that the archive refuses because they have lost their spool, or have an old copy of it. If their
    /// slots have log after the loss, the original still runs, and keeps the archive.
    func copiesWithoutOriginal(in survey: Survey) -> [Survey.Node] {
        guard let source, journal.time > 0, !options.namesTime, !options.namesSource else { return [] }
        return survey.owners.filter { node in
            guard node.info["archive_error"].hasPrefix("This node is a copy"),
                let loss = restore.losses.last(where: { $0.slots.overlaps(node.line.slots) }),
                let newest = try? source.states(of: loss.slots, until: 0)
            else { return false }
            return newest.allSatisfy { $0.logicalTime <= loss.logicalTime }
        }
    }

    private func keys(of slots: SlotSet, on connection: Connection) throws -> [Key] {
        defer { try? connection.select(0) }
        return try connection.info("keyspace").keyCounts.keys.flatMap { database in
            try connection.select(database)
            return try slots.flatMap { try connection.call("CLUSTER", "GETKEYSINSLOT", $0, Int(Int32.max)).elements }
                .compactMap(\.bytes).map { Key(database: database, name: $0) }
        }
    }

    /// Deletes the keys of an outdated copy, or of an interrupted restore.
    private func empty(_ slots: SlotSet, on connection: Connection) throws {
        for database in try connection.info("keyspace").keyCounts.keys where !slots.isEmpty {
            try connection.select(database)
            for var rest in Array(slots).chunks(of: 64).map(Array.init) {
                while !rest.isEmpty {
                    let found = try connection.callAll(rest.map { ["CLUSTER", "GETKEYSINSLOT", $0, 1000] }).map {
                        $0.elements.compactMap(\.bytes)
                    }
                    try connection.callAll(
                        found.filter { !$0.isEmpty }.map { Request(words: ["UNLINK".requestBytes] + $0) }
                    )
                    rest = zip(rest, found).filter { !$1.isEmpty }.map(\.0)
                }
            }
        }
        try connection.select(0)
    }

    /// A new shard gets the shared libraries by itself, but not those that were loaded on each primary.
    private func copyFunctions() throws {
        let isEmptied = { (shard: RecoveryPlan.Shard) in
            shard.former?.slots.subtracting(plan.lostSlots).isEmpty != false
        }
        guard
            let donor = (plan.shards.first { !isEmptied($0) } ?? plan.shards.first { $0.former?.isLost == false })?
                .primary
        else { return }
        let libraries = RemoteLibraries.sources(in: try cluster.connection(to: donor).call(RemoteLibraries.request))
        for shard in plan.shards where isEmptied(shard) {
            let connection = try cluster.connection(to: shard.primary)
            let present = RemoteLibraries.sources(in: try connection.call(RemoteLibraries.request))
            for (name, code) in libraries where present[name] == nil {
                try connection.call("FUNCTION", "LOAD", "REPLACE", code)
            }
        }
    }
}

/// Passes on what a step says, except what to do after a failure, which is the same for all steps.
private struct StepReporter: Reporter {
    private let outer: any Reporter

    init(_ outer: any Reporter) { self.outer = outer }

    func note(_ text: String) { outer.note(text) }
    func update(_ progress: Progress) { outer.update(progress) }
}

extension Survey.Node {
    fileprivate var evictsKeys: Bool { info["maxmemory_policy"] != "noeviction" }
}
