// The sets of slots that queries need from one slot map.

internal import ApusCluster
internal import ApusProtocol

final class Ownership: Sendable {
    let map: SlotMap
    /// The slots of this node or of its primary.
    let own: SlotSet
    /// The slots that have an owner.
    let assigned: SlotSet
    /// The own slots whose keys MIGRATE moves one by one.
    let open: SlotSet

    init(_ map: SlotMap) {
        self.map = map
        own = SlotSet((0..<slotCount).lazy.filter(map.isMine))
        assigned = SlotSet((0..<slotCount).lazy.filter { map.owner(of: $0) != nil })
        open = SlotSet(map.migratingSlots).intersection(own)
    }

    var hasAllKeys: Bool { own.count == assigned.count && open.isEmpty }

    /// The slots among `others` for which this node gets the keys that their owner has given away.
    func received(among others: SlotSet) -> SlotSet {
        SlotSet(map.isPrimary ? others.filter { map.holds($0) && !open.contains($0) } : [])
    }
}
