// Hands slots over by the rules of Valkey, if some members cannot decide by a majority (`HandOver`).
//
// The target takes the slots with the greatest epoch that it knows or a new one, without a vote. The source has allowed
// this before (`grant`), and therefore accepts the target's claim even if the source's epoch has become greater in the
// meantime. Otherwise both nodes would claim the slots.

enum Grants {
    /// Lets this node accept a claim of `target` to these slots, whatever the epoch of the claim, until `endGrant`.
    static func grant(_ granted: SlotSet, to target: NodeID, _ core: inout ClusterCore) {
        core.slots.grants[target, default: SlotSet()].formUnion(granted)
    }

    /// Revokes a `grant`. If the target has not taken the slots, this node keeps them with a new epoch.
    ///
    /// The target may have taken the slots and crashed before it could tell any node. The new epoch is meant to outrank
    /// the target's claim after its restart.
    static func endGrant(of granted: SlotSet, to target: NodeID, _ core: inout ClusterCore) {
        guard let present = core.slots.grants[target], !present.intersection(granted).isEmpty else { return }
        let left = present.subtracting(granted)
        core.slots.grants[target] = left.isEmpty ? nil : left
        guard core.myself.isPrimary, !core.myself.slots.intersection(granted).isEmpty else { return }
        core.outrunUnknownEpoch()
        core.log(.notice, "This node keeps the slots \(granted), with epoch \(core.myself.configEpoch)")
        core.schedule(.pongBroadcast)
    }

    static func slots(grantedTo claimant: NodeIndex, _ core: ClusterCore) -> SlotSet {
        core.slots.grants[core.nodes[claimant].id] ?? SlotSet()
    }

    /// Makes this node the owner of slots whose keys it has got from `source`.
    static func take(_ taken: SlotSet, from source: NodeID, _ core: inout ClusterCore) throws(ClusterError) {
        guard core.myself.isPrimary else { throw .migrationOnReplica }
        guard !core.hasFailingNodesFile else { throw .cannotSave }
        guard let source = core.nodes.index(of: source), core.nodes[source].slots.intersection(taken) == taken else {
            throw .otherOwner
        }
        _ = core.bumpEpochWithoutConsensus()
        core.log(
            .notice,
            "This node takes the slots \(taken) from node \(core.nodes[source].id), "
                + "with epoch \(core.myself.configEpoch)"
        )
        core.take(taken)
        core.schedule([.durableSave, .pongBroadcast])
    }
}
