// Plans `apus cluster recover`: looks at what is left, and says what each shard gets back (docs/recovery.md).

internal import ApusCluster
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusLink
internal import ApusProtocol
internal import ApusSystem
internal import ApusTransactions

package struct RecoveryOptions {
    /// Returns nil if the nodes have no archive, and the operator has named no source. It is called only if needed.
    let openSource: () throws -> (any RecoverySource)?
    /// Whether the operator has named the source.
    package var namesSource = false
    /// Whether the operator has named a moment of the archive.
    package var namesTime = false
    /// Whether lost slots go on empty.
    package var discardsLostSlots = false
    /// Whether a new cluster gives up the keys that it has got so far.
    package var flushes = false
    package var allowsEvictions = false

    package init(openSource: @escaping () throws -> (any RecoverySource)?) { self.openSource = openSource }
}

extension RemoteCluster {
    package func recovering(_ options: RecoveryOptions, _ reporter: any Reporter) throws -> Change {
        let damage = try settledDamage(reporter)
        let (survey, begun) = (damage.survey, try journal(in: damage.survey))
        let isNew = try begun == nil && damage.dead.isEmpty && replacesLostCluster(survey, options)
        guard begun != nil || isNew || damage.needsOperator else {
            guard damage.dead.isEmpty else {
                throw AdminError(
                    "The cluster \(damage.isElecting ? "can heal itself by a failover" : "serves all slots") without \(damage.dead.names), so "
                        + "nothing was changed. Start these nodes again, or take them out with `apus cluster remove`."
                )
            }
            var change = Change(plan: []) { _ in }
            if survey.keyCount == 0 {
                change.remarks = [
                    "The cluster has no keys. To restore them, name an earlier time with --to, or --from FOLDER."
                ]
            } else if options.namesTime || options.namesSource {
                change.remarks = [
                    "No slot is lost, so no keys are restored. `apus cluster restore` loads earlier ones."
                ]
            }
            return change
        }
        guard begun?.slots.isEmpty != false || begun?.time != 0 || options.namesSource || options.discardsLostSlots
        else {
            throw AdminError("This recovery has begun with --from FOLDER or --without-data. Pass that option again.")
        }
        var lost = isNew ? SlotSet(0..<slotCount) : try lostSlots(damage, after: begun)
        // Shards with a copy need no source, so one that cannot be opened must not stop them.
        let needsSource = !lost.isEmpty || damage.shards.contains { !$0.hasPrimary }
        let source =
            options.discardsLostSlots || !needsSource
            ? nil : lost.isEmpty ? try? options.openSource() : try options.openSource()
        if let source {
            for shard in damage.shards where isBehind(shard, source) { lost.formUnion(shard.slots) }
        }
        guard lost.isEmpty || source != nil || options.discardsLostSlots else {
            throw AdminError(
                "No node has the data of \(lost.summary), and the cluster has no archive. Name a backup with --from FOLDER, "
                    + "or pass --without-data to go on with empty slots. Nothing was changed."
            )
        }
        var journal = RecoveryJournal()
        journal.partialSlots = damage.halfMovedSlots(among: lost)
        journal.partialSlots.formUnion(begun?.partialSlots.intersection(lost) ?? SlotSet())
        lost.formUnion(journal.partialSlots)
        let states =
            try lost.isEmpty ? [] : source?.states(of: lost, until: begun?.slots == lost ? begun?.time ?? 0 : 0) ?? []
        if isNew, survey.isRefusedByArchive, let source, try source.grows(withinSeconds: 2 + archiveIntervalSeconds()) {
            throw AdminError(
                "The former cluster still writes into \(source.title), so it is not lost. Nothing was changed."
            )
        }
        let plan = RecoveryPlan(damage, lostSlots: lost, partialSlots: journal.partialSlots)
        guard !plan.shards.isEmpty else { throw AdminError("No node can take the slots. Start new nodes first.") }
        let open = try plan.shards.filter { $0.former?.slots.subtracting(lost).isEmpty == false }.flatMap {
            try records(of: $0.primary)
        }
        let transactions =
            try states.isEmpty
            ? [LostTransactions(of: lost, open: open)]
            : states.compactMap { try source?.transactions(of: $0, open: open) }
        (journal.slots, journal.time) = (lost, states.last?.logicalTime ?? 0)
        journal.nodes = Set((begun?.nodes ?? []).filter { survey[$0] == nil } + damage.dead.map(\.id)).sorted()
        let run = RecoveryRun(
            cluster: self,
            plan: plan,
            journal: journal,
            begun: begun,
            source: source,
            states: states,
            transactions: transactions,
            allowsEvictions: options.allowsEvictions,
            keepsNoKey: isNew && options.flushes
        )
        var change = Change(plan: run.steps, run.run)
        change.remarks = run.remarks
        return change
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
    private func settledDamage(_ reporter: any Reporter) throws -> Damage {
        var survey = try self.survey()
        let quorums = try survey.witnesses.map { node in
            guard try !connection(to: node).call("CONFIG", "GET", RecoveryJournal.directive).elements.isEmpty else {
                throw AdminError("\(node.address) is no Apus with this command. Upgrade the nodes that are left.")
            }
            return Int(try connection(to: node).setting("replica-write-quorum")) ?? 0
        }
        let timeout = min(max(0, Int(try setting("cluster-node-timeout")) ?? 0), 600_000)
        var damage = Damage(survey, writeQuorum: quorums.max() ?? 0)
        if damage.signOfLife != nil || damage.isElecting {
            reporter.note("Waiting until the nodes have noticed the failures, and have tried their own failovers.")
            _ = try poll(forSeconds: 3 + 2 * timeout / 1000) {
                survey = try self.survey()
                damage = Damage(survey, writeQuorum: damage.writeQuorum)
                return damage.signOfLife == nil && !damage.isElecting && survey.dissenters.isEmpty
            }
        }
        if let sign = damage.signOfLife { throw AdminError("\(sign) Nothing was changed.") }
        return damage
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

    private func lostSlots(_ damage: Damage, after begun: RecoveryJournal?) throws -> SlotSet {
        var lost = begun?.slots ?? SlotSet()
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

    /// Whether the source has newer data of a shard than its best copy.
    private func isBehind(_ shard: Damage.Shard, _ source: any RecoverySource) -> Bool {
        guard !shard.hasPrimary, !shard.isLost, let copy = shard.leader,
            let state = (try? source.states(of: shard.slots, until: 0))?.first
        else { return false }
        return state.offset > copy.offset && state.unixMilliseconds > (copy.linkEnd ?? 0) + 2000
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
        _ = try poll(forSeconds: 15) {
            survey = try self.survey()
            return survey.isRefusedByArchive || !survey.owners.allSatisfy { $0.info["archive_status"] == "starting" }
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

    private func archiveIntervalSeconds() throws -> Int {
        Int(min(60, (ArchiveSettings.milliseconds(try setting("archive-interval")) ?? 0) / 1000))
    }
}

extension Survey {
    var isRefusedByArchive: Bool {
        nodes.contains { $0.info["archive_error"].hasPrefix("The archive belongs to another") }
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
