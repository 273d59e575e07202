// Keeps the open slots (MIGRATING, IMPORTING) of a shard through failovers on either side of a move.
//
// Replicas get CLUSTER SETSLOT in the replication stream, and all open slots in or after a snapshot. They learn the owner of
// a slot only from the bus, because voters compare the claim of a candidate with that of its primary.

import ApusProtocol

extension ClusterState {
    /// Applies a CLUSTER SETSLOT that the primary has run.
    public mutating func followSetSlot(_ slot: Int, _ action: SlotAction, at now: Instant) {
        self.now = now
        guard hasOtherMembers else { return }  // This node was reset meanwhile.
        let primary = myself.replicaOf ?? .myself
        switch action {
        case .migrating(let target): slots.unresolved.migrating[slot] = NodeID(target)
        case .importing(let source): slots.unresolved.importing[slot] = NodeID(source)
        case .stable: slots.close(slot)
        case .node(let text, let holdsKeys):
            // Until the claim of the new owner arrives, the open state sends clients to the right node.
            let isOwned = slots.owner(of: slot) == primary
            if NodeID(text) != nodes[primary].id {
                if !isOwned { (slots.migrating[slot], slots.unresolved.migrating[slot]) = (nil, nil) }
            } else if !isOwned {
                slots.finishedImports.insert(slot)
            } else if !holdsKeys || slots.migrating[slot] == nil {
                slots.close(slot)
            }
        }
        (deferred.save, deferred.slotMap) = (true, true)
    }

    /// Replaces the open slots by those in a snapshot of the primary.
    public mutating func adopt(_ openSlots: OpenSlots) {
        guard myself.isReplica, !openSlots.isEmpty || slots.hasOpenSlots else { return }
        slots.closeAll()
        slots.unresolved = openSlots
        (deferred.save, deferred.slotMap) = (true, true)
    }

    /// Points the open slots to the present primary of the other shard. Called before a new slot map is published.
    mutating func resolveOpenSlots() {
        guard slots.hasOpenSlots else { return }
        let former = (slots.migrating, slots.importing)
        for (slot, id) in slots.unresolved.migrating { slots.migrating[slot] = nodes.index(of: id) }
        for (slot, id) in slots.unresolved.importing { slots.importing[slot] = nodes.index(of: id) }
        slots.unresolved.migrating = slots.unresolved.migrating.filter { slots.migrating[$0.key] == nil }
        slots.unresolved.importing = slots.unresolved.importing.filter { slots.importing[$0.key] == nil }
        slots.migrating = slots.migrating.mapValues(leader(ofShardOf:))
        slots.importing = slots.importing.mapValues(leader(ofShardOf:))
        slots.finishedImports = SlotSet(slots.finishedImports.filter { slots.importing[$0] != nil })
        if former != (slots.migrating, slots.importing) { deferred.save = true }
    }

    private func leader(ofShardOf index: NodeIndex) -> NodeIndex {
        let leader = nodes[index].replicaOf ?? successor(of: index) ?? index
        return nodes[leader].isPrimary && nodes[leader].shard != myself.shard ? leader : index
    }

    /// Takes the slots whose import the former primary has finished but not announced. Called after a promotion.
    mutating func inheritOpenSlots() {
        for slot in slots.finishedImports where slots.importing[slot] != nil { setOwner(of: slot, to: .myself) }
        let own = myself.slots
        slots.migrating = slots.migrating.filter { own.contains($0.key) }
        slots.importing = slots.importing.filter { !own.contains($0.key) }
    }
}
