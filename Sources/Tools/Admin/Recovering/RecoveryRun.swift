// Carries out a recovery. After an interruption at any step, the journal and a new survey give a plan for the rest.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusLink
internal import ApusProtocol
internal import ApusTransactions

struct RecoveryRun: Sendable {
    private static let patienceSeconds = 60

    let cluster: RemoteCluster
    let plan: RecoveryPlan
    let journal: RecoveryJournal
    /// That of an interrupted run, as the plan has found it.
    let begun: RecoveryJournal?
    let source: (any RecoverySource)?
    /// The oldest first; none if no slot is lost, or if they go on empty.
    let states: [SourceState]
    /// Those of each state.
    let transactions: [LostTransactions]
    let allowsEvictions: Bool
    /// Whether the operator has given up the keys of a new cluster.
    let keepsNoKey: Bool

    @Sendable func run(_ reporter: any Reporter) throws {
        reporter.expect(.unfinished("Run the same command again to complete the recovery."))
        try extract(after: [], reporter)
    }

    /// No node is given up before the data that replace it have been read.
    private func extract(after backups: [String], _ reporter: any Reporter) throws {
        guard let source, backups.count < states.count else { return try run(from: backups, reporter) }
        try source.withBackup(of: states[backups.count], transactions[backups.count]) {
            try extract(after: backups + [$0], reporter)
        }
    }

    private func run(from backups: [String], _ reporter: any Reporter) throws {
        let survey = try requirePlannedDamage()
        if begun == nil, !allowsEvictions { try requireRoom(for: backups) }
        var runner = StepRunner(
            cluster,
            nodes: Dictionary(survey.nodes.map { ($0.id, $0) }) { $1 },
            steps: [],
            reporter
        )
        try publish("\(journal)")
        for shard in plan.shards { try promote(shard, runner) }
        for shard in plan.thinShards {
            try cluster.connection(to: shard.primary).call(
                "CONFIG",
                "SET",
                "replica-write-quorum",
                shard.replicas.count
            )
        }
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
        try wait(until: "the open transactions have ended") { try sendDecisions() == 0 }
        for shard in plan.shards where !shard.movedSlots.isEmpty {
            try cluster.moving(shard.movedSlots, to: "\(shard.primary.id)").run(reporter)
        }
        if !plan.lostSlots.isEmpty { try restore(from: backups, reporter) }
        // A second run takes a journal without slots as proof that the data are back.
        try publish("\(RecoveryJournal())")
        try publish("")
    }

    /// The operator may have read the plan for minutes, and an extraction takes its time, too.
    private func requirePlannedDamage() throws -> Survey {
        let survey = try cluster.survey()
        for former in plan.damage.survey.nodes {
            guard let node = survey[former.id],
                node.isUp != former.isUp || node.line.slots != former.line.slots && node.isUp
            else { continue }
            throw AdminError(
                "\(node.address) has \(node.isUp == former.isUp ? "other slots" : node.isUp ? "returned" : "failed") since the plan was made."
            )
        }
        let former = plan.damage.survey
        let isNewCluster = begun == nil && plan.damage.dead.isEmpty && plan.lostSlots.count == slotCount
        guard try cluster.journal(in: survey) == begun, !isNewCluster || keepsNoKey || survey.keyCount == 0
        else { throw AdminError("The cluster has got keys or another recovery since the plan was made.") }
        guard !isNewCluster || survey.isRefusedByArchive == former.isRefusedByArchive else {
            throw AdminError(
                "Since the plan was made, the cluster has found out whose archive it has, or another recovery has run. Run the command again."
            )
        }
        return survey
    }

    /// Refuses early if even the files are larger than the room. The restore makes the exact check.
    private func requireRoom(for backups: [String]) throws {
        var bytesBySlot = [Int](repeating: 0, count: slotCount)
        for (backup, state) in zip(backups, states) {
            for file in try BackupManifest(in: backup).shards {
                let held: SlotSet = file.slotSet ?? SlotSet()
                let filled: SlotSet = state.logicalTime > 0 ? held.intersection(state.slots) : held
                let share = file.bytes / max(1, filled.count)
                for slot in filled { bytesBySlot[Int(slot)] += share }
            }
        }
        for shard in plan.shards where shard.primary.info.number("maxmemory") > 0 {
            let needed: Int = shard.newSlots.reduce(0) { $0 + bytesBySlot[Int($1)] }
            guard needed > max(0, shard.primary.info.freeByteCount) else { continue }
            throw AdminError(
                "\(shard.primary.address) has no room for \(byteText(needed)) of lost keys, so nothing was changed. Start new nodes, or raise maxmemory."
            )
        }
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

    // MARK: Roles

    private func promote(_ shard: RecoveryPlan.Shard, _ runner: StepRunner) throws {
        guard let former = shard.former, !former.hasPrimary else { return }
        let (id, connection) = (shard.primary.id, try cluster.connection(to: shard.primary))
        guard !shard.primary.isPrimary else { return _ = try connection.call("CLUSTER", "BUMPEPOCH") }
        // An election also settles the undecided moves of the former primary.
        if former.outlook.hasVotes, try connection.attempt("CLUSTER", "FAILOVER", "FORCE").error == nil {
            _ = try poll(forSeconds: 8) { try runner.present(id).isPrimary }
        }
        if try !runner.present(id).isPrimary { try connection.call("CLUSTER", "FAILOVER", "TAKEOVER") }
        try waitUntilKnown(id)
    }

    /// Gives such a slot to its end that is left.
    private func closeHalfMovedSlots() throws {
        for node in plan.shards.map(\.primary) {
            for slot in journal.partialSlots where node.line.importing[slot] ?? node.line.migrating[slot] != nil {
                let ending: [any RequestWord] = node.line.importing[slot] == nil ? ["STABLE"] : ["NODE", node.id]
                try cluster.connection(to: node).call(Request(["CLUSTER", "SETSLOT", slot] + ending))
                try waitUntilKnown(node.id)
            }
        }
    }

    private func forgetDeadNodes(_ runner: StepRunner) throws {
        let survey = try cluster.survey()
        if let returned = journal.nodes.compactMap({ survey[$0] }).first(where: \.isUp) {
            throw AdminError("\(returned.address) has returned since the plan was made.")
        }
        for node in survey.witnesses {
            if let primary = node.line.primary, journal.nodes.contains(primary) {
                let heir = plan.shards.first { $0.replicas.contains { $0.id == node.id } } ?? plan.shards[0]
                try runner.insist(on: ["CLUSTER", "REPLICATE", heir.primary.id], at: node)
            }
            for id in journal.nodes {
                try runner.insist(on: ["CLUSTER", "FORGET", id, "EVERYWHERE"], at: node) {
                    ErrorKind($0) == .unknownNode
                }
            }
        }
    }

    /// Nodes that return then find better claims to all their slots.
    private func outrankDeadNodes() throws {
        // OUTRANK ends a hand-over, after which a restarted primary would overwrite the better copies.
        try wait(until: "replicas have replaced the primaries that have restarted with less data") {
            !Damage(try cluster.survey(), writeQuorum: plan.damage.writeQuorum).shards.contains(
                where: \.awaitsSuccessor
            )
        }
        for owner in try cluster.survey().owners {
            guard !plan.damage.hasMajority || owner.line.slots.overlaps(plan.lostSlots) || owner.handOverObstacle != nil
            else { continue }
            try cluster.connection(to: owner).call("CLUSTER", "RECOVERY", "OUTRANK")
            try waitUntilKnown(owner.id)
        }
    }

    /// Waits until all nodes know the epoch of a primary, so that the next one takes another.
    private func waitUntilKnown(_ id: NodeID) throws {
        try wait(until: "all nodes know the new primary") {
            let survey = try cluster.survey()
            guard let own = survey[id]?.line, own.primary == nil else { return false }
            return survey.witnesses.allSatisfy {
                $0.view.allSatisfy { $0.id != id || $0.epoch == own.epoch && $0.slots == own.slots }
            }
        }
    }

    // MARK: Data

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

    private func restore(from backups: [String], _ reporter: any Reporter) throws {
        var access = cluster.access
        access.entersRecovery = true
        let target = RemoteCluster(entry: plan.shards[0].primary.address, access)
        let survey = try target.survey()
        var kept: Set<Key> = []
        for owner in survey.owners {
            let (connection, slots) = (try target.connection(to: owner), plan.lostSlots.intersection(owner.line.slots))
            try empty(slots.subtracting(journal.partialSlots), on: connection)
            kept.formUnion(try keys(of: slots.intersection(journal.partialSlots), on: connection))
        }
        try copyFunctions()
        let options = CopyOptions(
            flushes: false,
            verifies: true,
            allowsEvictions: allowsEvictions,
            skipsModuleData: false
        )
        for (backup, state) in zip(backups, states) {
            // A new cluster gets its users, functions and indexes from the newest state.
            var selection = Selection(
                slots: plan.lostSlots.count == slotCount && backup == backups.last ? nil : state.slots
            )
            selection.keptKeys = kept
            do {
                try target.restoring(from: [backup], options, selecting: selection, reporter).run(reporter)
            } catch let error as AdminError {
                throw AdminError(
                    "\(error)".pieces(around: "Nothing was changed.").joined(separator: "The lost slots stay closed.")
                )
            }
        }
        guard survey.isRefusedByArchive, !backups.isEmpty else { return }
        for node in survey.witnesses { try target.connection(to: node).call("CLUSTER", "RECOVERY", "ADOPT") }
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
        guard let donor = plan.shards.first(where: { $0.former?.isLost == false })?.primary else { return }
        let libraries = RemoteLibraries.sources(in: try cluster.connection(to: donor).call(RemoteLibraries.request))
        for shard in plan.shards where shard.former?.slots.subtracting(plan.lostSlots).isEmpty != false {
            let connection = try cluster.connection(to: shard.primary)
            let present = RemoteLibraries.sources(in: try connection.call(RemoteLibraries.request))
            for (name, code) in libraries where present[name] == nil {
                try connection.call("FUNCTION", "LOAD", "REPLACE", code)
            }
        }
    }

    private func wait(until goal: String, _ isReached: () throws -> Bool) throws {
        guard try poll(forSeconds: Self.patienceSeconds, isReached) else {
            throw AdminError("The tool has waited in vain until \(goal).")
        }
    }
}
