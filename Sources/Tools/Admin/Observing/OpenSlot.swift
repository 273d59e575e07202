// A slot whose move key by key was interrupted, and the node that should get it.

internal import ApusCluster

struct OpenSlot: Sendable {
    let slot: Int
    let owner: NodeID?
    /// The node that owns the slot when it is closed: the target of the move if one is known, else the owner.
    let heir: NodeID
    /// The primaries that have marked the slot.
    let marked: [NodeID]
}

extension Survey {
    var openSlots: [OpenSlot] {
        let primaries = nodes.filter { $0.isUp && $0.isPrimary }
        return Set(primaries.flatMap { Array($0.line.migrating.keys) + $0.line.importing.keys }).sorted().map { slot in
            let marked = primaries.filter { $0.line.migrating[slot] != nil || $0.line.importing[slot] != nil }
            let owner = owners.filter { $0.line.slots.contains(slot) }.max { $0.line.epoch < $1.line.epoch }
            // The target may have lost its mark in a restart or a failover, and still have some of the keys.
            let target = owner?.line.migrating[slot].flatMap { self[$0] }.map { $0.line.primary ?? $0.id }
            let importer = marked.first { $0.line.importing[slot] != nil }
            let heir = target ?? (importer ?? owner ?? marked[0]).id
            return OpenSlot(slot: slot, owner: owner?.id, heir: heir, marked: marked.map(\.id))
        }
    }

    /// Returns what the operator can do if the slot cannot be closed because its heir is down; otherwise nil.
    func remedy(forStuck open: OpenSlot) -> String? {
        guard self[open.heir]?.isUp == false else { return nil }
        let marked = open.marked.compactMap { self[$0]?.address.clientCall("CLUSTER", "SETSLOT", open.slot, "STABLE") }
        return "\(name(of: open.heir)) may have keys of the slot, and does not answer. Start it again. To give those "
            + "keys up, run \(marked.joined(separator: " and "))."
    }
}
