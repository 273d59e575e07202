// The owners of slots, and the epoch of this node's claim to its own.

internal import ApusProtocol

extension ClusterCore {
    package var isUnformed: Bool { slots.assignedCount == 0 }
    /// Whether this node waits for a cluster, and so keeps asking its seeds although it knows other nodes.
    package var awaitsFormation: Bool { configuration.autopilot.isOn && isUnformed && !autopilotRecord.hasLeft }
    /// The primaries that own slots.
    var slotOwners: [NodeIndex] { nodes.indices.filter { !nodes[$0].slots.isEmpty } }

    /// The slots that a successor of this primary takes. By the rules of Redis, these include the slots that the
    /// primary has handed over to a node that was not heard yet.
    func inheritance(of primary: NodeIndex) -> SlotSet {
        slots.unclaimed.isEmpty || !decidesByMajority
            ? nodes[primary].slots : nodes[primary].slots.subtracting(slots.unclaimed)
    }

    /// The node that has replaced a primary without slots in its shard; nil if there is none.
    func successor(of primary: NodeIndex) -> NodeIndex? {
        guard nodes[primary].slots.isEmpty else { return nil }
        return nodes.indices.first {
            nodes[$0].shard == nodes[primary].shard && nodes[$0].isVotingPrimary
                && nodes[$0].configEpoch > nodes[primary].configEpoch
        }
    }

    /// Throws if slots for `node` would add a shard that `cluster-allow-cross-slot` forbids. Slots may still move between
    /// shards that exist all the same, so that an administrator can merge them.
    func checkMayOwnSlots(_ node: NodeIndex) throws(ClusterError) {
        if configuration.allowsCrossSlot, nodes[node].slots.isEmpty, slots.assignedCount > 0 { throw .secondShard }
        if node != .myself, nodes[node].reported.featureLevel?.supports(.placement) != true, placement != .spread {
            throw .ownerLacksPlacement
        }
    }

    /// Changes the owner of slots, in `slots` and in the bitmaps of the nodes. Nil: the slots have no owner.
    package mutating func setOwner(of moved: SlotSet, to owner: NodeIndex?) {
        guard !moved.isEmpty else { return }
        if let owner, nodes[owner].slots.isEmpty, nodes.indices.contains(where: { nodes[$0].isReplica }) {
            nodes[owner].flags.insert(.attractsReplicas)
        }
        for former in slots.owners(of: moved) { nodes[former].slots.subtract(moved) }
        slots.setOwner(of: moved, to: owner)
        if let owner { nodes[owner].slots.formUnion(moved) }
        schedule([.slotMap, .healthCheck])
    }

    package mutating func setOwner(of slot: Int, to owner: NodeIndex?) {
        setOwner(of: SlotSet(CollectionOfOne(slot)), to: owner)
    }

    // MARK: Epochs without a vote

    /// Takes a new epoch without a vote, so that this node's claims are the newest.
    ///
    /// - Returns: false if no new epoch is needed, because only this node has the greatest one.
    mutating func bumpEpochWithoutConsensus() -> Bool {
        let newest = nodes.indices.reduce(epochs.current) { max($0, nodes[$1].configEpoch) }
        let isShared = nodes.indices.contains {
            $0 != .myself && nodes[$0].isPrimary && nodes[$0].configEpoch == newest
        }
        guard myself.configEpoch == 0 || myself.configEpoch != newest || isShared else { return false }
        epochs.current = newest
        takeNewEpoch()
        return true
    }

    /// Gives this node the greatest known epoch plus two. One epoch is skipped, because another node may have taken it
    /// without telling anyone.
    mutating func outrunUnknownEpoch() {
        epochs.current = nodes.indices.reduce(epochs.current) { max($0, nodes[$1].configEpoch) }
        if epochs.current < .max { epochs.current += 1 }
        takeNewEpoch()
    }

    mutating func takeNewEpoch() {
        // The epoch saturates instead of overflowing. Only a faulty or hostile peer can raise it that far.
        if epochs.current < .max { epochs.current += 1 }
        nodes[.myself].configEpoch = epochs.current
        schedule(.durableSave)
    }
}
