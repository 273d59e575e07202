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
        self.now = now
        var seen = SlotSet()
        for slot in added {
            guard slots.owner(of: slot) == nil else { throw .slotBusy(slot) }
            guard !seen.contains(slot) else { throw .slotGivenTwice(slot) }
            seen.insert(slot)
        }
        try checkMayOwnSlots(.myself)
        for slot in added {
            slots.importing[slot] = nil
            setOwner(of: slot, to: .myself)
        }
        // nodes.conf is saved without waiting for fsync, because no epoch changes, and because redis-cli adds thousands
        // of slots one by one.
        deferred.save = true
    }

    /// CLUSTER DELSLOTS and DELSLOTSRANGE: the slots have no owner in this node's table any more.
    public mutating func deleteSlots(_ deleted: [Int], at now: Instant) throws(ClusterError) {
        self.now = now
        var seen = SlotSet()
        for slot in deleted {
            guard slots.owner(of: slot) != nil else { throw .slotUnassigned(slot) }
            guard !seen.contains(slot) else { throw .slotGivenTwice(slot) }
            seen.insert(slot)
        }
        for slot in deleted { setOwner(of: slot, to: nil) }
        deferred.save = true
    }

    /// CLUSTER FLUSHSLOTS.
    public mutating func flushSlots(databaseIsEmpty: Bool, at now: Instant) throws(ClusterError) {
        self.now = now
        guard databaseIsEmpty else { throw .databaseNotEmpty }
        for slot in myself.slots { setOwner(of: slot, to: nil) }
        deferred.save = true
    }

    /// CLUSTER SETSLOT.
    public mutating func setSlot(_ slot: Int, _ action: SlotAction, at now: Instant) throws(ClusterError) {
        self.now = now
        guard myself.isPrimary else { throw .setSlotOnReplica }
        switch action {
        case .migrating(let target):
            guard slots.owner(of: slot) == .myself else { throw .notSlotOwner(slot) }
            let peer = try openSlotPeer(named: target)
            try checkMayOwnSlots(peer)
            slots.migrating[slot] = peer
            record(.moving, .myself, slots.migrating[slot], slots: SlotSet([slot]))
        case .importing(let source):
            guard slots.owner(of: slot) != .myself else { throw .alreadySlotOwner(slot) }
            try checkMayOwnSlots(.myself)
            slots.importing[slot] = try openSlotPeer(named: source)
        case .stable:
            if let target = slots.migrating[slot] { record(.stayed, .myself, target, slots: SlotSet([slot])) }
            slots.close(slot)
        case .node(let text, let holdsKeys):
            let owner = try node(named: text)
            guard nodes[owner].isPrimary else { throw .targetNotPrimary }
            // A move that has begun must end, because some of its keys have moved.
            if slots.migrating[slot] == nil, slots.importing[slot] == nil { try checkMayOwnSlots(owner) }
            assign(slot, to: owner, holdsKeys: holdsKeys)
            guard slots.owner(of: slot) == owner else { throw .slotHoldsKeys(slot) }
        }
        // nodes.conf is written now and synced at the next tick, because moving a slot would otherwise wait for the
        // disk several times. If `assign` has taken a new epoch, it has requested an immediate sync.
        deferred.save = true
        deferred.slotMap = true
    }

    private func openSlotPeer(named text: String) throws(ClusterError) -> NodeIndex {
        guard let id = NodeID(text), let index = nodes.index(of: id) else { throw .unknownSlotPeer(text) }
        guard index != .myself else { throw .targetIsMyself }
        guard nodes[index].isPrimary else { throw .targetNotPrimary }
        return index
    }

    /// Makes `owner` the owner of the slot. Does nothing if this node would give away a slot in which it still has
    /// keys.
    private mutating func assign(_ slot: Int, to owner: NodeIndex, holdsKeys: Bool) {
        let isGivenAway = slots.owner(of: slot) == .myself && owner != .myself
        guard !(isGivenAway && holdsKeys) else { return }
        if !holdsKeys { slots.migrating[slot] = nil }
        if owner == .myself, let source = slots.importing[slot] {
            record(.moved, source, .myself, slots: SlotSet([slot]))
            // Other nodes accept this node as the new owner only if its epoch is greater than that of the old owner.
            // The broadcast tells them of the change at once.
            if bumpEpochWithoutConsensus() {
                log(.notice, "This node has taken epoch \(currentEpoch), because slot \(slot) was moved to it")
            }
            slots.importing[slot] = nil
            deferred.pongBroadcast = true
        }
        setOwner(of: slot, to: owner)
    }
}
