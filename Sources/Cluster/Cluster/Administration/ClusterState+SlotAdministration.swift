// CLUSTER commands that assign slots, remove them, and move them from node to node.

/// The forms of CLUSTER SETSLOT. Nodes are given by the 40 digits of their id.
public enum SlotAction: Equatable, Sendable {
    case migrating(to: String)
    case importing(from: String)
    case stable
    /// `holdsKeys`: whether this node still has keys in the slot.
    case node(String, holdsKeys: Bool)
}

extension ClusterState {
    /// CLUSTER ADDSLOTS and ADDSLOTSRANGE. If one slot is refused, none is added.
    public mutating func addSlots(_ added: [Int], at now: Instant) throws(ClusterError) {
        core.now = now
        var seen = SlotSet()
        for slot in added {
            guard core.slots.owner(of: slot) == nil else { throw .slotBusy(slot) }
            guard !seen.contains(slot) else { throw .slotGivenTwice(slot) }
            seen.insert(slot)
        }
        try core.checkMayOwnSlots(.myself)
        for slot in added { core.slots.importing[slot] = nil }
        core.assignToMyself(seen)
        // nodes.conf is saved without waiting for fsync, because no epoch changes, and because redis-cli adds thousands
        // of slots one by one.
        core.schedule(.save)
    }

    /// CLUSTER DELSLOTS and DELSLOTSRANGE: the slots have no owner in this node's table any more.
    public mutating func deleteSlots(_ deleted: [Int], at now: Instant) throws(ClusterError) {
        core.now = now
        var seen = SlotSet()
        for slot in deleted {
            guard core.slots.owner(of: slot) != nil else { throw .slotUnassigned(slot) }
            guard !seen.contains(slot) else { throw .slotGivenTwice(slot) }
            seen.insert(slot)
        }
        core.setOwner(of: seen, to: nil)
        core.schedule(.save)
    }

    /// CLUSTER FLUSHSLOTS.
    public mutating func flushSlots(databaseIsEmpty: Bool, at now: Instant) throws(ClusterError) {
        core.now = now
        guard databaseIsEmpty else { throw .databaseNotEmpty }
        core.setOwner(of: core.myself.slots, to: nil)
        core.schedule(.save)
    }

    /// CLUSTER SETSLOT.
    public mutating func setSlot(_ slot: Int, _ action: SlotAction, at now: Instant) throws(ClusterError) {
        core.now = now
        guard core.myself.isPrimary else { throw .setSlotOnReplica }
        switch action {
        case .migrating(let target):
            guard core.slots.owner(of: slot) == .myself else { throw .notSlotOwner(slot) }
            let peer = try openSlotPeer(named: target)
            try core.checkMayOwnSlots(peer)
            core.slots.migrating[slot] = peer
            core.record(.moving, .myself, core.slots.migrating[slot], slots: SlotSet([slot]))
        case .importing(let source):
            guard core.slots.owner(of: slot) != .myself else { throw .alreadySlotOwner(slot) }
            try core.checkMayOwnSlots(.myself)
            core.slots.importing[slot] = try openSlotPeer(named: source)
        case .stable:
            if let target = core.slots.migrating[slot] { core.record(.stayed, .myself, target, slots: SlotSet([slot])) }
            core.slots.close(slot)
        case .node(let text, let holdsKeys):
            let owner = try core.node(named: text)
            guard core.nodes[owner].isPrimary else { throw .targetNotPrimary }
            // A move that has begun must end, because some of its keys have moved.
            if core.slots.migrating[slot] == nil, core.slots.importing[slot] == nil { try core.checkMayOwnSlots(owner) }
            assign(slot, to: owner, holdsKeys: holdsKeys)
            guard core.slots.owner(of: slot) == owner else { throw .slotHoldsKeys(slot) }
        }
        // nodes.conf is written now and synced at the next tick, because moving a slot would otherwise wait for the
        // disk several times. If `assign` has taken a new epoch, it has requested an immediate sync.
        core.schedule([.save, .slotMap])
    }

    private func openSlotPeer(named text: String) throws(ClusterError) -> NodeIndex {
        guard let id = NodeID(text), let index = core.nodes.index(of: id) else { throw .unknownSlotPeer(text) }
        guard index != .myself else { throw .targetIsMyself }
        guard core.nodes[index].isPrimary else { throw .targetNotPrimary }
        return index
    }

    /// Makes `owner` the owner of the slot. Does nothing if this node would give away a slot in which it still has
    /// keys.
    private mutating func assign(_ slot: Int, to owner: NodeIndex, holdsKeys: Bool) {
        let isGivenAway = core.slots.owner(of: slot) == .myself && owner != .myself
        guard !(isGivenAway && holdsKeys) else { return }
        if !holdsKeys { core.slots.migrating[slot] = nil }
        if owner == .myself, let source = core.slots.importing[slot] {
            core.record(.moved, source, .myself, slots: SlotSet([slot]))
            // Other nodes accept this node as the new owner only if its epoch is greater than that of the old owner.
            // The broadcast tells them of the change at once.
            if core.bumpEpochWithoutConsensus() {
                core.log(
                    .notice,
                    "This node has taken epoch \(core.epochs.current), because slot \(slot) was moved to it"
                )
            }
            core.slots.importing[slot] = nil
            core.schedule(.pongBroadcast)
            core.take(SlotSet([slot]))
        } else if owner == .myself {
            core.assignToMyself(SlotSet([slot]))
        } else {
            core.setOwner(of: slot, to: owner)
        }
    }
}
