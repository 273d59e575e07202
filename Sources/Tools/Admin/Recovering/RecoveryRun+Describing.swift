// The sentences with which an operator decides about a recovery.

internal import ApusArchive
internal import ApusCluster
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusProtocol

extension RecoveryRun {
    var steps: [String] {
        var steps: [String] = []
        for shard in plan.shards {
            let name = shard.primary.address
            if let former = shard.former, !former.hasPrimary {
                steps.append(
                    shard.primary.isPrimary
                        ? "Let \(name) go on without its silent replicas."
                        : "Make \(name) the primary in place of \(former.owner.address)."
                )
            }
            steps += shard.newReplicas.map { "Make \($0.address) a replica of \(name), for its write quorum." }
        }
        steps += plan.thinShards.map { "Lower replica-write-quorum to \($0.replicas.count) on \($0.primary.address)." }
        steps += transactions.flatMap(\.plan)
        if !plan.damage.dead.isEmpty { steps.append("Let all nodes forget \(listed(plan.damage.dead.map(\.title))).") }
        steps += plan.shards.filter { !$0.newSlots.isEmpty }.map {
            "Give \($0.newSlots.summary) to \($0.primary.address)."
        }
        steps += plan.shards.filter { !$0.movedSlots.isEmpty }.map {
            "Move \($0.movedSlots.summary) to \($0.primary.address)."
        }
        if keepsNoKey {
            steps.append("Delete the \(counted(plan.damage.survey.keyCount, "key")) that the cluster has now.")
        }
        if let source, !states.isEmpty {
            steps.append("Restore \(plan.lostSlots.summary) from \(source.title). They refuse clients until then.")
        }
        if !states.isEmpty, plan.damage.survey.isRefusedByArchive {
            steps.append("Let the cluster continue its archive.")
        }
        return steps + ["Wait until the cluster serves all slots."]
    }

    var remarks: [String] {
        var remarks = plan.damage.shards.flatMap { shard in
            let kept = shard.slots.subtracting(plan.lostSlots)
            return ((kept.isEmpty ? [] : ["\(kept.summary): \(origin(of: shard))"]) + origins(ofLost: shard.slots)).map
            { "The shard of \(shard.owner.title), \($0)" }
        }
        remarks += origins(ofLost: plan.damage.survey.uncoveredSlots).map { "Without an owner, \($0)" }
        if !journal.partialSlots.isEmpty {
            remarks.append(
                "A living node has some keys of \(journal.partialSlots.summary). They stay, and only the missing ones are restored."
            )
        }
        if journal.time == 0, !plan.lostSlots.isEmpty, plan.lostSlots.count < slotCount {
            remarks.append(
                "Without an archive, the earlier transactions across shards that lose a part cannot be named."
            )
        }
        if journal.time > 0, !plan.lostSlots.isEmpty {
            remarks.append("The nodes report a failing archive until their next audit after the recovery.")
        }
        if !plan.thinShards.isEmpty {
            remarks.append(
                "Too few nodes are left for the write quorum, so another failure can lose acknowledged writes. Add nodes, and then run "
                    + "`apus cluster call --node \(cluster.entry) CONFIG SET replica-write-quorum \(plan.damage.writeQuorum)`."
            )
        }
        return remarks + transactions.flatMap(\.remarks)
    }

    private func origins(ofLost slots: SlotSet) -> [String] {
        guard slots.overlaps(plan.lostSlots) else { return [] }
        guard let source else { return ["\(slots.intersection(plan.lostSlots).summary): all keys are lost."] }
        return states.filter { $0.slots.overlaps(slots) }.map {
            "\($0.slots.intersection(slots).summary): the data come from \(source.title). Writes after \(WallTime($0.unixMilliseconds)) are lost."
        }
    }

    private func origin(of shard: Damage.Shard) -> String {
        guard !shard.hasPrimary, let copy = shard.leader else { return "it keeps all its writes." }
        // A link to a machine that is gone stays open for a while, so the last answer on the bus may be earlier.
        let pongs = copy.view.filter { $0.id == shard.owner.id && $0.lastPong > 0 }.map(\.lastPong)
        let end =
            copy.linkEnd.map { "after about \(WallTime(pongs.reduce($0 - 1000, min)))" }
            ?? "that its files lacked at its start"
        return "the data come from \(copy.address). Writes \(end) may be lost."
    }
}

extension Survey.Node {
    /// A node loses its address when another one answers there.
    fileprivate var title: String { address.host.isEmpty || address.port == 0 ? "\(id)" : "\(address)" }
}
