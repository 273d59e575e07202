// The sets of slots that follow from one slot map, for queries on all keys of a shard.

internal import ApusProtocol

package struct SlotOwnership: Sendable {
    /// The slots of this node or of its primary.
    package let own: SlotSet
    /// The slots that have an owner.
    package let assigned: SlotSet
    /// The own slots whose keys MIGRATE moves one by one.
    package let open: SlotSet

    init(_ map: SlotMap) {
        own = SlotSet((0..<slotCount).lazy.filter(map.isMine))
        assigned = SlotSet((0..<slotCount).lazy.filter { map.owner(of: $0) != nil })
        open = SlotSet(map.migratingSlots).intersection(own)
    }

    package var hasAllKeys: Bool { own.count == assigned.count && open.isEmpty }
}

extension SlotMap {
    /// The slots among `others` for which this node gets the keys that their owner has given away.
    package func receivedSlots(among others: SlotSet) -> SlotSet {
        SlotSet(isPrimary ? others.subtracting(ownership.open).filter(holds) : [])
    }
}
