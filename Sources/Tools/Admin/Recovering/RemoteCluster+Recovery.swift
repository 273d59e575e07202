// Plans `apus cluster recover`: looks at what is left, and says what each shard gets back (docs/recovery.md).

internal import ApusCluster
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusLink
internal import ApusProtocol
internal import ApusSystem
internal import ApusTransactions

package struct RecoveryOptions: Sendable {
    /// Returns nil if the nodes have no archive, and the operator has named no source. It is called only if needed.
    let openSource: @Sendable () throws -> (any RecoverySource)?
    /// Whether the operator has named the source.
    package var namesSource = false
    /// Whether the operator has named a moment of the archive.
    package var namesTime = false
    /// Whether lost slots go on empty.
    package var discardsLostSlots = false
    /// Whether a new cluster gives up the keys that it has got so far.
    package var flushes = false
    package var allowsEvictions = false
    /// Whether new nodes keep the users, settings and placement of their files.
    package var keepsConfiguration = false

    package init(openSource: @escaping @Sendable () throws -> (any RecoverySource)?) { self.openSource = openSource }
}

extension RemoteCluster {
    func recovering(_ options: RecoveryOptions, _ reporter: any Reporter) throws -> Change {
        var (found, facts) = try settledDamage(reporter)
        let begun = try journal(in: found.survey)
        let isNew =
            try begun == nil && found.dead.isEmpty && facts.losses.isEmpty && replacesLostCluster(found.survey, options)
        // The nodes may have found out only now whose archive they have.
        if isNew { (found, facts) = try settledDamage(reporter) }
        let survey = found.survey
        // No node may know of a loss any more, or they had version 1.3 then.
        let isAsked = options.namesTime && begun == nil && !isNew && facts.losses.isEmpty
        let losses = try isAsked ? options.openSource()?.losses(on: survey.nodes[0].id) ?? [] : facts.losses
        guard begun != nil || isNew || found.needsOperator || !losses.isEmpty else {
            return try nothingToRecover(found, options)
        }
        let gone = isNew ? SlotSet(0..<slotCount) : try lostSlots(found, after: begun, losses)
        let missing = losses.reduce(into: gone) { $0.formUnion($1.slots) }
        let source = try open(options, for: missing, found, after: begun)
        let ranks = ranks(in: source, isNeeded: !missing.isEmpty, reporter)
        var damage = Damage(survey, writeQuorum: found.writeQuorum, shardIDs: facts.shards, ranks: ranks)
        var restore = try RestorePlan(gone: gone, damage, after: begun, keepsTime: !options.namesTime, from: source)
        let archived = try lostDefinitions(in: source, restore, survey, options, after: begun, isNew: isNew)
        // The lost cluster may not have got over an earlier loss.
        let inherited = options.namesTime ? [] : archived?.table.dataLosses.filter { !facts.losses.contains($0) } ?? []
        for loss in inherited + losses { restore.add(loss, from: source) }
        if let reason = restore.deferredLosses.first?.reason, restore.slots.isEmpty, begun == nil, !damage.needsOperator
        {
            throw AdminError(reason)
        }
        let definitions = try options.keepsConfiguration ? nil : archived.map { try self.plan(for: $0, survey) }
        damage.writeQuorum = definitions?.settings["replica-write-quorum"].flatMap { Int($0) } ?? damage.writeQuorum
        let plan = RecoveryPlan(damage, lostSlots: restore.slots, partialSlots: restore.partialSlots)
        guard !plan.shards.isEmpty else { throw AdminError("No node can take the slots. Start new nodes first.") }
        let (transactions, unarchivedNodes) = try lostTransactions(of: plan, restore, in: source, reporter)
        let run = RecoveryRun(
            cluster: self,
            options: options,
            plan: plan,
            restore: restore,
            facts: facts,
            begun: begun,
            isNew: isNew,
            source: source,
            transactions: transactions,
            definitions: definitions,
            unarchivedNodes: unarchivedNodes
        )
        var change = Change(plan: run.steps, run.run)
        change.remarks = run.remarks + lostWrites(in: survey)
        return change
    }

    /// Returns a warning for each shard that may have lost writes when it elected a new primary by itself.
    private func lostWrites(in survey: Survey) -> [String] {
        survey.nodes.flatMap { NodeCheck($0, self, survey).findings }.filter { $0.kind == .lostWrites }.map(\.text)
    }

    /// - Parameter isNeeded: whether keys must come from the source. A later question then reports its failure.
    private func ranks(in source: (any RecoverySource)?, isNeeded: Bool, _ reporter: any Reporter) -> ShardCopy.Ranks {
        do { return try source?.ranks() ?? [:] } catch {
            if !isNeeded {
                reporter.note("Warning: the archive may have newer data than the nodes, but cannot be read. \(error)")
            }
            return [:]
        }
    }

    /// Returns the definitions of the cluster that these nodes replace; nil if they replace none.
    private func lostDefinitions(
        in source: (any RecoverySource)?,
        _ restore: RestorePlan,
        _ survey: Survey,
        _ options: RecoveryOptions,
        after begun: RecoveryJournal?,
        isNew: Bool
    ) throws -> ClusterDefinitions? {
        let goesOn = begun?.slots.count == slotCount && (begun?.nodes.isEmpty == true || survey.isRefusedByArchive)
        guard let source, isNew || goesOn else { return nil }
        if isNew, survey.isRefusedByArchive, try source.grows(withinSeconds: 2 + archiveIntervalSeconds()) {
            throw AdminError(
                "The former cluster still writes into \(source.title), so it is not lost. Nothing was changed."
            )
        }
        return try restore.states.max { $0.logicalTime < $1.logicalTime }.flatMap {
            try source.definitions(of: $0, isForeign: survey.isRefusedByArchive || options.namesSource)
        }
    }

    private func nothingToRecover(_ damage: Damage, _ options: RecoveryOptions) throws -> Change {
        guard damage.dead.isEmpty else {
            throw AdminError(
                "The cluster \(damage.isElecting ? "can heal itself by a failover" : "serves all slots") without \(damage.dead.names), so "
                    + "nothing was changed. Start these nodes again, or take them out with `apus cluster remove`."
            )
        }
        // An earlier run may have ended before the archive had its result.
        var change = Change(plan: []) { [self] reporter in
            guard !options.discardsLostSlots, let failure = try awaitArchive(forSeconds: 30, reporter) else { return }
            reporter.expect(ArchiveWait.aftermath)
            throw AdminError(failure)
        }
        if damage.survey.keyCount == 0 {
            change.remarks = [
                "The cluster has no keys. To restore them, name an earlier time with --to, or --from FOLDER."
            ]
        } else if options.namesTime || options.namesSource {
            change.remarks = ["No slot is lost, so no keys are restored. `apus cluster restore` loads earlier ones."]
        }
        change.remarks += lostWrites(in: damage.survey)
        return change
    }

    /// Returns nil if the missing slots go on empty, or if there are none and no source is at hand.
    private func open(_ options: RecoveryOptions, for missing: SlotSet, _ damage: Damage, after begun: RecoveryJournal?)
        throws -> (any RecoverySource)?
    {
        guard !options.discardsLostSlots else { return nil }
        guard begun?.slots.isEmpty != false || begun?.time != 0 || options.namesSource else {
            throw AdminError("This recovery has begun with --from FOLDER or --without-data. Pass that option again.")
        }
        var missing = missing
        missing.formUnion(damage.halfMovedSlots(among: missing))
        // Shards with a copy need no source, so one that cannot be opened must not stop them.
        guard !missing.isEmpty else { return damage.shards.allSatisfy(\.hasPrimary) ? nil : try? options.openSource() }
        guard let source = try options.openSource() else {
            throw AdminError(
                "No node has the data of \(missing.summary), and the cluster has no archive. Name a backup with --from FOLDER, "
                    + "or pass --without-data to go on without these keys. Nothing was changed."
            )
        }
        return source
    }

    /// Lets the shards that are left upload their last transactions, and also returns the primaries that have not.
    private func lostTransactions(
        of plan: RecoveryPlan,
        _ restore: RestorePlan,
        in source: (any RecoverySource)?,
        _ reporter: any Reporter
    ) throws -> ([LostTransactions], unarchived: [Survey.Node]) {
        let shards = plan.shards.filter { $0.former?.slots.subtracting(restore.slots).isEmpty == false }
        let open = try shards.flatMap { try records(of: $0.primary) }
        guard let source, !restore.states.isEmpty else {
            return ([LostTransactions(of: restore.slots, open: open)], [])
        }
        var (wait, unarchived) = (ArchiveWait(self), [Survey.Node]())
        if restore.time != 0 {
            let living = shards.filter { $0.former?.hasPrimary == true }.map(\.primary)
            let (late, unknown) = try wait.run(forSeconds: 3, isPatient: false, reporter) { living }
            unarchived = late + unknown + shards.filter { $0.former?.hasPrimary == false }.compactMap(\.former?.owner)
        }
        return (try restore.states.map { try source.transactions(of: $0, open: open) }, unarchived)
    }

    /// The value of a directive on the entry node.
    package func setting(_ name: String) throws -> String { try connection(to: entry).setting(name) }

    /// The intents and decisions of a node.
    func records(of node: Survey.Node) throws -> [Record] {
        try connection(to: node).call("CLUSTER", "RECOVERY", "RECORDS").elements.compactMap {
            try $0.bytes?.withBytes { try Record($0) }
        }
    }

    /// Waits until the members have noticed the failures, and have had the time for their own failovers.
    private func settledDamage(_ reporter: any Reporter) throws -> (Damage, RecoveryFacts) {
        var survey = try self.survey()
        let quorums = try survey.witnesses.map { node in
            guard try !connection(to: node).call("CONFIG", "GET", RecoveryJournal.directive).elements.isEmpty else {
                throw AdminError("\(node.address) is no Apus with this command. Upgrade the nodes that are left.")
            }
            return Int(try connection(to: node).setting("replica-write-quorum")) ?? 0
        }
        let timeout = min(max(0, Int(try setting("cluster-node-timeout")) ?? 0), 600_000)
        func assess() throws -> (Damage, RecoveryFacts) {
            let facts = try RecoveryFacts(of: survey.witnesses, in: self)
            return (Damage(survey, writeQuorum: quorums.max() ?? 0, shardIDs: facts.shards), facts)
        }
        var (damage, facts) = try assess()
        var isSettled: Bool { damage.signOfLife == nil && !damage.isElecting && !facts.hasBlankPrimary }
        if !isSettled {
            reporter.note("Waiting until the nodes have noticed the failures, and have tried their own failovers.")
            _ = try poll(forSeconds: 3 + 2 * timeout / 1000) {
                survey = try self.survey()
                (damage, facts) = try assess()
                return isSettled && survey.dissenters.isEmpty
            }
        }
        if let sign = damage.signOfLife { throw AdminError("\(sign) Nothing was changed.") }
        return (damage, facts)
    }

    /// Returns nil unless a recovery has begun.
    func journal(in survey: Survey) throws -> RecoveryJournal? {
        let journals = try survey.witnesses.map {
            ($0, RecoveryJournal(try connection(to: $0).setting(RecoveryJournal.directive)))
        }
        guard var journal = journals.compactMap(\.1).max(by: { $0.slots.count < $1.slots.count }) else { return nil }
        let isDone = journals.contains { $0.1?.slots.isEmpty == true }
        for (node, own) in journals where own == nil && node.info.keyCount > 0 {
            // A node that has lost the journal in a restart may have taken writes since.
            journal.partialSlots.formUnion(node.line.slots.intersection(journal.slots))
        }
        return isDone ? RecoveryJournal() : journal
    }

    /// The slots that no node has. Those of a loss have a node, with the keys since then.
    private func lostSlots(_ damage: Damage, after begun: RecoveryJournal?, _ losses: [DataLoss]) throws -> SlotSet {
        var lost = begun?.slots ?? SlotSet()
        for loss in losses { lost.subtract(loss.slots.intersection(begun?.partialSlots ?? SlotSet())) }
        // A node that has returned before it was forgotten has better data than the source.
        for shard in damage.shards where shard.leader.map({ begun?.nodes.contains($0.id) == true }) == true {
            lost.subtract(shard.slots)
        }
        for shard in damage.shards where shard.isLost { lost.formUnion(shard.slots) }
        let uncovered = damage.survey.uncoveredSlots.subtracting(lost)
        for node in damage.survey.witnesses where node.isPrimary && node.info.keyCount > 0 && !uncovered.isEmpty {
            guard
                try connection(to: node).callAll(uncovered.map { ["CLUSTER", "COUNTKEYSINSLOT", $0] }).allSatisfy({
                    $0.integer == 0
                })
            else {
                throw AdminError(
                    "\(node.address) has keys of the slots without an owner, so they are not lost. Run `apus cluster check --fix`."
                )
            }
        }
        lost.formUnion(uncovered)
        return lost
    }

    /// Whether the cluster consists of new nodes that stand in for a lost one.
    private func replacesLostCluster(_ survey: Survey, _ options: RecoveryOptions) throws -> Bool {
        guard !survey.owners.isEmpty else {
            throw AdminError(
                "\(entry) is in no cluster with slots. If old nodes are left, name one of them. Otherwise let the new nodes form a "
                    + "cluster first, by the autopilot or `apus cluster create`."
            )
        }
        var survey = survey
        // A new cluster needs a moment to find out whose archive it has.
        _ = try poll(forSeconds: 20) {
            survey = try self.survey()
            guard survey.keyCount > 0 || !survey.uncoveredSlots.isEmpty || survey.archiveFailure == nil else {
                return false
            }
            return survey.isRefusedByArchive || !survey.owners.allSatisfy { $0.info["archive_status"] == "starting" }
        }
        if survey.keyCount == 0, survey.uncoveredSlots.isEmpty, let failure = survey.archiveFailure,
            !options.namesSource
        {
            throw AdminError(
                "The cluster has no keys, and cannot find out whose archive it has. \(failure) Nothing was changed. Run the "
                    + "command again when the nodes reach their store, or name a backup with --from FOLDER."
            )
        }
        guard survey.keyCount > 0 else { return survey.isRefusedByArchive || options.namesSource || options.namesTime }
        guard survey.isRefusedByArchive else {
            guard options.flushes else { return false }
            throw AdminError(
                "This cluster serves all slots and has keys. `apus cluster restore --flush` replaces them. Nothing was changed."
            )
        }
        guard !options.flushes else { return true }
        throw AdminError(
            "This cluster stands in for that of its archive, but has \(counted(survey.keyCount, "key")) already. Pass --flush to give them up. Nothing was changed."
        )
    }

    func archiveIntervalSeconds() throws -> Int {
        Int(min(60, (ArchiveSettings.milliseconds(try setting("archive-interval")) ?? 0) / 1000))
    }
}

extension Survey {
    var isRefusedByArchive: Bool {
        nodes.contains { $0.info["archive_error"].hasPrefix("The archive belongs to another") }
    }

    /// Why no primary can use the archive, if that is not its owner.
    var archiveFailure: String? {
        let errors = owners.map { $0.info["archive_error"] }
        return isRefusedByArchive || errors.contains("") ? nil : errors.first
    }
}

extension Survey.Node {
    /// When this replica has last heard from its primary at the latest, in Unix milliseconds; nil if it does not know.
    var linkEnd: Int64? {
        Int32(info[isLinked ? "master_last_io_seconds_ago" : "master_link_down_since_seconds"]).flatMap {
            $0 < 0 ? nil : Clock.unixMilliseconds() - 1000 * Int64($0)
        }
    }
}

extension Connection {
    func setting(_ name: String) throws -> String { try call("CONFIG", "GET", name).fields[name]?.text ?? "" }
}
