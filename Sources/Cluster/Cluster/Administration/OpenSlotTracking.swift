// Keeps the open slots (MIGRATING, IMPORTING) of a shard through failovers on either side of a move.
//
// Replicas get CLUSTER SETSLOT in the replication stream, and all open slots in or after a snapshot. They learn the owner of
// a slot only from the bus, because voters compare the claim of a candidate with that of its primary.

enum OpenSlotTracking {
    /// Applies a CLUSTER SETSLOT that the primary has run.
    static func followSetSlot(_ slot: Int, _ action: SlotAction, _ core: inout ClusterCore) {
        guard core.hasOtherMembers else { return }  // This node was reset meanwhile.
        let primary = core.myself.replicaOf ?? .myself
        switch action {
        case .migrating(let target): core.slots.unresolved.migrating[slot] = NodeID(target)
        case .importing(let source): core.slots.unresolved.importing[slot] = NodeID(source)
        case .stable: core.slots.close(slot)
        case .node(let text, let holdsKeys):
            // Until the claim of the new owner arrives, the open state sends clients to the right node.
            let isOwned = core.slots.owner(of: slot) == primary
            if NodeID(text) != core.nodes[primary].id {
                if !isOwned {
                    core.slots.migrating[slot] = nil
                    core.slots.unresolved.migrating[slot] = nil
                }
            } else if !isOwned {
                core.slots.finishedImports.insert(slot)
            } else if !holdsKeys || core.slots.migrating[slot] == nil {
                core.slots.close(slot)
            }
        }
        core.schedule([.save, .slotMap])
    }

    /// Replaces the open slots by those in a snapshot of the primary.
    static func adopt(_ openSlots: OpenSlots, _ core: inout ClusterCore) {
        guard core.myself.isReplica, !openSlots.isEmpty || core.slots.hasOpenSlots else { return }
        core.slots.closeAll()
        core.slots.unresolved = openSlots
        core.schedule([.save, .slotMap])
    }

    /// Points the open slots to the present primary of the other shard. Called before a new slot map is published.
    static func resolve(_ core: inout ClusterCore) {
        guard core.slots.hasOpenSlots else { return }
        let former = (core.slots.migrating, core.slots.importing)
        for (slot, id) in core.slots.unresolved.migrating { core.slots.migrating[slot] = core.nodes.index(of: id) }
        for (slot, id) in core.slots.unresolved.importing { core.slots.importing[slot] = core.nodes.index(of: id) }
        core.slots.unresolved.migrating = core.slots.unresolved.migrating.filter { core.slots.migrating[$0.key] == nil }
        core.slots.unresolved.importing = core.slots.unresolved.importing.filter { core.slots.importing[$0.key] == nil }
        core.slots.migrating = core.slots.migrating.mapValues { leader(ofShardOf: $0, core) }
        core.slots.importing = core.slots.importing.mapValues { leader(ofShardOf: $0, core) }
        core.slots.finishedImports = SlotSet(core.slots.finishedImports.filter { core.slots.importing[$0] != nil })
        if former != (core.slots.migrating, core.slots.importing) { core.schedule(.save) }
    }

    private static func leader(ofShardOf index: NodeIndex, _ core: ClusterCore) -> NodeIndex {
        let leader = core.nodes[index].replicaOf ?? core.successor(of: index) ?? index
        return core.nodes[leader].isPrimary && core.nodes[leader].shard != core.myself.shard ? leader : index
    }

    /// Takes the slots whose import the former primary has finished but not announced. Called after a promotion.
    static func inherit(_ core: inout ClusterCore) {
        let finished = SlotSet(core.slots.finishedImports.filter { core.slots.importing[$0] != nil })
        core.take(finished)
        let own = core.myself.slots
        core.slots.migrating = core.slots.migrating.filter { own.contains($0.key) }
        core.slots.importing = core.slots.importing.filter { !own.contains($0.key) }
    }

    /// Updates the MIGRATING or IMPORTING state of a slot that has a new owner. The state is cleared unless the new
    /// owner belongs to the source shard of the migration.
    static func settle(_ slot: Int, takenBy claimant: NodeIndex, _ core: inout ClusterCore) {
        if core.slots.migrating[slot] != nil, core.nodes[claimant].shard != core.myself.shard {
            core.slots.migrating[slot] = nil
        }
        guard let source = core.slots.importing[slot], source != claimant else { return }
        core.slots.importing[slot] = core.nodes[claimant].shard == core.nodes[source].shard ? claimant : nil
    }
}
