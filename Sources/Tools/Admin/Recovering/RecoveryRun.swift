// Carries out a recovery. After an interruption at any step, the journal and a new survey give a plan for the rest.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusLink
internal import ApusProtocol
internal import ApusTransactions

struct RecoveryRun: Sendable {
    private static let patienceSeconds = 60

    var cluster: RemoteCluster
    let options: RecoveryOptions
    let plan: RecoveryPlan
    let restore: RestorePlan
    let facts: RecoveryFacts
    /// The journal of an interrupted run, as the plan has found it.
    let begun: RecoveryJournal?
    /// Whether new nodes stand in for a lost cluster, and no run has begun.
    let isNew: Bool
    let source: (any RecoverySource)?
    /// Those of each state.
    let transactions: [LostTransactions]
    /// Set if the nodes get the definitions of a lost cluster.
    let definitions: DefinitionPlan?
    /// The primaries whose last transactions the archive may lack.
    let unarchivedNodes: [Survey.Node]

    var states: [SourceState] { restore.states }

    var journal: RecoveryJournal {
        var journal = RecoveryJournal()
        (journal.slots, journal.partialSlots, journal.time) = (restore.slots, restore.partialSlots, restore.time)
        let forgotten = (begun?.nodes ?? []).filter { plan.damage.survey[$0] == nil }
        journal.nodes = Set(forgotten + plan.damage.dead.map(\.id)).sorted()
        return journal
    }

    /// Whether the operator has given up the keys of a new cluster.
    var keepsNoKey: Bool { isNew && options.flushes }
    /// A backup may be old, so it changes no user. A cluster that lives has deleted the users that it lacks.
    var createsMissingUsers: Bool {
        journal.time == 0 && journal.nodes.isEmpty && facts.losses.isEmpty && !options.keepsConfiguration
    }

    @Sendable func run(_ reporter: any Reporter) throws { try extract(after: [], reporter) }

    /// No node is given up before the data that replace it have been read.
    private func extract(after backups: [String], _ reporter: any Reporter) throws {
        guard let source, backups.count < states.count else { return try fenceAndRun(from: backups, reporter) }
        try source.withBackup(of: states[backups.count], transactions[backups.count]) {
            try extract(after: backups + [$0], reporter)
        }
    }

    /// The nodes obey only the run with the greatest number. So an earlier one changes nothing after the second check.
    private func fenceAndRun(from backups: [String], _ reporter: any Reporter) throws {
        if begun == nil { try requireRoom(for: backups, reporter) }
        let nodes = try requirePlannedDamage().witnesses
        var (fenced, access) = (self, cluster.access)
        // Two runs may begin at the same moment.
        access.recoveryRun = try RecoveryFacts(of: nodes, in: cluster).run + .random(in: 1...1 << 20)
        fenced.cluster = cluster.with(access)
        do {
            for node in nodes { _ = try fenced.cluster.connection(to: node) }
            try fenced.run(from: backups, after: fenced.requirePlannedDamage(), reporter)
        } catch  where (try? RecoveryFacts(of: cluster.survey().witnesses, in: cluster).run) ?? 0 > access.recoveryRun {
            reporter.expect(.unfinished("`apus cluster check` shows whether that run has finished."))
            throw AdminError("A later run of this command has taken the recovery over, so this one ends.")
        }
    }

    private func run(from backups: [String], after survey: Survey, _ reporter: any Reporter) throws {
        if isNew, let placement = definitions?.placement {
            for owner in survey.owners where keepsNoKey { try cluster.connection(to: owner).call("FLUSHALL") }
            try cluster.place(placement)
        }
        reporter.expect(
            .unfinished("The recovery is not complete. When the cause is gone, the same command goes on with it.")
        )
        try publish("\(journal)")
        if let definitions { try cluster.adopt(definitions, reporter) }
        try rebuildShards(from: survey, reporter)
        if !plan.lostSlots.isEmpty { try restoreKeys(from: backups, reporter) }
        if let loss = try endLosses().first {
            throw AdminError(
                "The shard of \(loss.slots.summary) has restarted without its data since the plan was made."
            )
        }
        // A second run takes a journal without slots as proof that the data are back.
        try publish("\(RecoveryJournal())")
        let failure =
            try options.discardsLostSlots
            ? nil : cluster.awaitArchive(forSeconds: states.isEmpty && begun == nil ? 5 : 30, reporter)
        try publish("")
        guard let failure else { return }
        // Without restored keys, the nodes have no more to lose than before.
        guard !states.isEmpty || begun != nil else { return reporter.note("Warning: \(failure)") }
        reporter.expect(ArchiveWait.aftermath)
        throw AdminError(failure)
    }

    /// Afterwards each slot has a primary that takes writes.
    private func rebuildShards(from survey: Survey, _ reporter: any Reporter) throws {
        var runner = StepRunner(
            cluster,
            nodes: Dictionary(survey.nodes.map { ($0.id, $0) }) { $1 },
            steps: [],
            reporter
        )
        for shard in plan.shards { try promote(shard, runner) }
        for shard in plan.thinShards { try lowerQuorum(of: shard) }
        for shard in plan.shards {
            for replica in shard.newReplicas { try runner.run(.replicate(replica.id, primary: shard.primary.id)) }
        }
        for replica in plan.shards.flatMap(\.newReplicas) { try runner.waitForLink(of: replica.id) }
        // A participant aborts its intent when the home is forgotten.
        try sendDecisions()
        try closeHalfMovedSlots()
        try forgetDeadNodes(runner)
        for shard in plan.shards where !shard.newSlots.isEmpty {
            try runner.run(.assign(shard.newSlots, to: shard.primary.id))
        }
        if !journal.nodes.isEmpty { try outrankDeadNodes() }
        // A replica may have replaced a primary that had restarted.
        let owners = Set(try cluster.survey().owners.map(\.id))
        try runner.settle(awaiting: plan.shards.flatMap(\.replicas).map(\.id).filter { !owners.contains($0) })
        for shard in plan.thinShards where facts.nodes.contains(shard.primary.id) {
            try wait(until: "\(shard.primary.address) takes writes") {
                try !runner.present(shard.primary.id).reports(.tooFewReplicas) || !hasOnlyQuorum(shard)
            }
        }
        try wait(until: "the open transactions have ended") { try sendDecisions() == 0 }
        for shard in plan.shards where !shard.movedSlots.isEmpty {
            try cluster.moving(shard.movedSlots, to: "\(shard.primary.id)").run(reporter)
        }
    }

    /// A recovery does not change `min-replicas-to-write`.
    private func hasOnlyQuorum(_ shard: RecoveryPlan.Shard) throws -> Bool {
        try cluster.connection(to: shard.primary).setting("min-replicas-to-write") == "0"
    }

    /// The operator may have read the plan for minutes, and an extraction takes its time, too.
    private func requirePlannedDamage() throws -> Survey {
        let (survey, former) = (try cluster.survey(), plan.damage.survey)
        func change(_ text: String) -> AdminError {
            AdminError("\(text) since the plan was made. Nothing was changed. Run the command again for a new plan.")
        }
        for old in former.nodes {
            guard let node = survey[old.id], node.isUp != old.isUp || node.line.slots != old.line.slots && node.isUp
            else { continue }
            throw change(
                "\(node.title) has \(node.isUp == old.isUp ? "got other slots" : node.isUp ? "returned" : "failed")"
            )
        }
        let losses = try RecoveryFacts(of: survey.witnesses, in: cluster).losses
        guard try cluster.journal(in: survey) == begun, !isNew || keepsNoKey || survey.keyCount == 0,
            losses == facts.losses
        else { throw change("The cluster has got keys, a loss or another recovery") }
        guard !isNew || survey.isRefusedByArchive == former.isRefusedByArchive || survey.archiveFailure != nil else {
            throw change("The cluster has found out whose archive it has, or another recovery has run")
        }
        return survey
    }

    /// Sets the journal on all nodes. Where they share settings, it outlasts their restarts, and reaches new nodes.
    private func publish(_ text: String) throws {
        let nodes = try cluster.survey().witnesses
        let reply = try cluster.connection(to: plan.shards[0].primary).attempt(
            "CLUSTER",
            "EVERYWHERE",
            "CONFIG",
            "SET",
            RecoveryJournal.directive,
            text
        )
        for node in nodes {
            let connection = try cluster.connection(to: node)
            if reply.error != nil { try connection.call("CONFIG", "SET", RecoveryJournal.directive, text) }
            try wait(until: "\(node.address) knows of the recovery") {
                try connection.setting(RecoveryJournal.directive) == text
            }
        }
    }

    /// Returns the number of intents that still wait for a lost home.
    @discardableResult
    private func sendDecisions() throws -> Int {
        guard !plan.lostSlots.isEmpty else { return 0 }
        var count = 0
        for owner in try cluster.survey().owners where owner.isUp {
            let records = try cluster.records(of: owner)
            let decided = Set(records.compactMap { if case .decision(let decision) = $0 { decision.id } else { nil } })
            for case .intent(let intent) in records
            where transactions.contains(where: { $0.orphans[intent.id] != nil })
                || plan.lostSlots.contains(intent.participant.slot)
            {
                count += 1
                guard let decision = transactions.compactMap({ $0.decisions[intent.id] }).first,
                    !decided.contains(intent.id)
                else { continue }
                try cluster.connection(to: owner).call(
                    "CLUSTER",
                    "RECOVERY",
                    "DECIDE",
                    Record.decision(decision).encoded
                )
            }
        }
        return count
    }

    /// Also ends the loss of a node that has begun to serve during the run, if the run has restored all its slots.
    ///
    /// - Returns: the other losses that the plan has not known.
    private func endLosses() throws -> [DataLoss] {
        let nodes = try cluster.survey().witnesses
        let present = try RecoveryFacts(of: nodes, in: cluster)
        let restored = restore.slots.subtracting(restore.partialSlots)
        let new = present.losses.filter { !facts.losses.contains($0) }
        for loss in restore.losses + new.filter({ $0.slots.subtracting(restored).isEmpty }) {
            for node in nodes where present.nodes.contains(node.id) {
                try cluster.connection(to: node).call("CLUSTER", "RECOVERY", "NOTE", loss.key.name)
            }
        }
        return new.filter { !$0.slots.subtracting(restored).isEmpty }
    }

    func wait(until goal: String, _ isReached: () throws -> Bool) throws {
        guard try poll(forSeconds: Self.patienceSeconds, isReached) else {
            throw AdminError("The tool has waited in vain until \(goal).")
        }
    }
}
