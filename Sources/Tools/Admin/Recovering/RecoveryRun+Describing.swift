// The sentences with which an operator decides about a recovery.

internal import ApusArchive
internal import ApusCluster
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusProtocol
internal import ApusSystem

extension RecoveryRun {
    var steps: [String] {
        var steps = definitions?.steps ?? []
        for shard in plan.shards {
            let name = shard.primary.address
            if let former = shard.former, !former.hasPrimary {
                steps.append(
                    shard.primary.isPrimary
                        ? "Let \(name) go on without its silent replicas."
                        : "Make \(name) the primary in place of \(former.owner.title)."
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
        steps += copiesWithoutOriginal(in: plan.damage.survey).map { "Let \($0.address) continue the archive." }
        if states.isEmpty, !restore.losses.isEmpty {
            steps.append("Give up the keys of \(restore.lossSlots.summary) from before the restart of their shard.")
        }
        return steps + [
            "Wait until the cluster serves all slots\(journal.time > 0 ? ", and its archive has them" : "")."
        ]
    }

    var remarks: [String] {
        var remarks = plan.damage.shards.flatMap { shard in
            let kept = shard.slots.subtracting(plan.lostSlots)
            return ((kept.isEmpty ? [] : ["\(kept.summary): \(origin(of: shard))"]) + origins(ofLost: shard.slots)).map
            { "The shard of \(shard.owner.title), \($0)" }
        }
        remarks += origins(ofLost: plan.damage.survey.uncoveredSlots).map { "Without an owner, \($0)" }
        if states.contains(where: \.precedesLoss) {
            remarks.append(
                "A shard has served \(restore.lossSlots.summary) without its former keys. A key that was written since then keeps "
                    + "its new value, and one that was deleted since then comes back."
            )
        }
        if case let halves = journal.partialSlots.subtracting(restore.lossSlots), !halves.isEmpty {
            remarks.append(
                "A living node has some keys of \(halves.summary). They stay, and only the missing ones are restored."
            )
        }
        if journal.time == 0, !plan.lostSlots.isEmpty, plan.lostSlots.count < slotCount {
            remarks.append(
                "Without an archive, the earlier transactions across shards that lose a part cannot be named."
            )
        }
        remarks += restore.deferredLosses.map {
            "Warning: \($0.loss.slots.summary) have lost keys at \(WallTime($0.loss.unixMilliseconds)), which only a later run can bring back. \($0.reason)"
        }
        if !unarchivedNodes.isEmpty {
            remarks.append(
                "The list of transactions that lose a part may be incomplete, because the archive may lack the last log of \(unarchivedNodes.names)."
            )
        }
        remarks += Set(states.compactMap(\.shortfall)).sorted().map { "Warning: \($0)" }
        if journal.time > 0, !plan.lostSlots.isEmpty {
            remarks.append("The nodes report a failing archive until their next audit after the recovery.")
        }
        if !plan.thinShards.isEmpty {
            remarks.append(
                "Too few nodes are left for the write quorum, so another failure can lose acknowledged writes. "
                    + (plan.thinShards.allSatisfy { facts.nodes.contains($0.primary.id) }
                        ? "Add nodes. The quorum rises by itself when a shard has its replicas again."
                        : "Add nodes, and then run \(settingCall("replica-write-quorum", plan.damage.writeQuorum)).")
            )
        }
        return remarks + transactions.flatMap(\.remarks) + (definitions?.remarks ?? [])
    }

    private func origins(ofLost slots: SlotSet) -> [String] {
        guard slots.overlaps(plan.lostSlots) else { return [] }
        guard let source else { return ["\(slots.intersection(plan.lostSlots).summary): all keys are lost."] }
        return states.filter { $0.slots.overlaps(slots) }.map {
            "\($0.slots.intersection(slots).summary): the data come from \(source.title)\(age(of: $0)). "
                + "Writes after \(WallTime($0.unixMilliseconds))\($0.precedesLoss ? " and before the restart" : "") are lost."
        }
    }

    private func age(of state: SourceState) -> String {
        Clock.unixMilliseconds() - 60_000 > state.unixMilliseconds
            ? ", and are \(ageText(of: state.unixMilliseconds)) old" : ""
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
