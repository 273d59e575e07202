// Gives the nodes that are left their roles, and takes the dead ones out.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusLink
internal import ApusProtocol

extension RecoveryRun {
    /// The primary keeps the lower quorum through restarts, and raises it when its replicas are back.
    func lowerQuorum(of shard: RecoveryPlan.Shard) throws {
        let (connection, count) = (try cluster.connection(to: shard.primary), shard.replicas.count)
        guard facts.nodes.contains(shard.primary.id) else {
            return _ = try connection.call("CONFIG", "SET", "replica-write-quorum", count)
        }
        try connection.call("CLUSTER", "RECOVERY", "NOTE", RecoveryRecord.quorumKey(of: shard.primary.id).name, count)
    }

    func promote(_ shard: RecoveryPlan.Shard, _ runner: StepRunner) throws {
        guard let former = shard.former, !former.hasPrimary else { return }
        let (id, connection) = (shard.primary.id, try cluster.connection(to: shard.primary))
        guard !shard.primary.isPrimary else { return _ = try connection.call("CLUSTER", "BUMPEPOCH") }
        if shard.primary.line.primary != former.owner.id {
            try runner.insist(on: ["CLUSTER", "REPLICATE", former.owner.id], at: shard.primary)
        }
        // An election also settles the undecided moves of the former primary.
        if former.outlook.hasVotes, try connection.attempt("CLUSTER", "FAILOVER", "FORCE").error == nil {
            _ = try poll(forSeconds: 8) { try runner.present(id).isPrimary }
        }
        if try !runner.present(id).isPrimary { try connection.call("CLUSTER", "FAILOVER", "TAKEOVER") }
        try waitUntilKnown(id)
    }

    /// Gives such a slot to its end that is left.
    func closeHalfMovedSlots() throws {
        for node in plan.shards.map(\.primary) {
            for slot in journal.partialSlots where node.line.importing[slot] ?? node.line.migrating[slot] != nil {
                let ending: [any RequestWord] = node.line.importing[slot] == nil ? ["STABLE"] : ["NODE", node.id]
                try cluster.connection(to: node).call(Request(["CLUSTER", "SETSLOT", slot] + ending))
                try waitUntilKnown(node.id)
            }
        }
    }

    func forgetDeadNodes(_ runner: StepRunner) throws {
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
    func outrankDeadNodes() throws {
        // OUTRANK ends a hand-over, after which a restarted primary would overwrite the better copies.
        try wait(until: "replicas have replaced the primaries that have restarted with less data") {
            let survey = try cluster.survey()
            let shardIDs = try RecoveryFacts(of: survey.witnesses, in: cluster).shards
            return !Damage(survey, writeQuorum: plan.damage.writeQuorum, shardIDs: shardIDs).shards.contains(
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
}
