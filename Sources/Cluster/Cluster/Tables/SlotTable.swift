// The owner of each slot, and the slots that are being moved.

import ApusProtocol

/// The owners by slot. Each node also has a bitmap of its slots, and `ClusterCore.setOwner` changes both.
///
/// Invariant: a slot is in the bitmap of its owner and in no other.
package struct SlotTable: Sendable {
    private static let noOwner = UInt16.max

    /// The raw `NodeIndex` of each slot's owner, or `UInt16.max`.
    private(set) var owners = [UInt16](repeating: noOwner, count: slotCount)
    package private(set) var assignedCount = 0
    /// The slots that are being moved away from this node with CLUSTER SETSLOT, each with its target.
    package internal(set) var migrating: [Int: NodeIndex] = [:]
    /// The slots that are being moved to this node with CLUSTER SETSLOT, each with its source.
    package internal(set) var importing: [Int: NodeIndex] = [:]
    /// Open slots that the primary has named, until the nodes at their other ends are known here.
    var unresolved = OpenSlots()
    /// Imports that the primary has finished, until its claim arrives on the bus.
    var finishedImports = SlotSet()
    /// Slots that their owner does not claim any more. The next node that claims one gets it, whatever its epoch.
    var unclaimed = SlotSet()
    /// The slots that this node has allowed others to take (`Grants`).
    var grants: [NodeID: SlotSet] = [:]

    package func owner(of slot: Int) -> NodeIndex? {
        owners[slot] == SlotTable.noOwner ? nil : NodeIndex(rawValue: owners[slot])
    }

    /// The different owners of `slots`, in the order of their first slots.
    func owners(of slots: SlotSet) -> [NodeIndex] {
        var (found, last) = ([NodeIndex](), SlotTable.noOwner)
        for range in slots.ranges {
            for owner in owners[range] where owner != last && owner != SlotTable.noOwner {
                last = owner
                if !found.contains(NodeIndex(rawValue: owner)) { found.append(NodeIndex(rawValue: owner)) }
            }
        }
        return found
    }

    mutating func setOwner(of slots: SlotSet, to owner: NodeIndex?) {
        for range in slots.ranges {
            assignedCount += (owner == nil ? 0 : range.count) - owners[range].count { $0 != SlotTable.noOwner }
            owners.replaceSubrange(range, with: repeatElement(owner?.rawValue ?? SlotTable.noOwner, count: range.count))
        }
        unclaimed.subtract(slots)
        assert((0...slotCount).contains(assignedCount))
    }

    var hasOpenSlots: Bool { !migrating.isEmpty || !importing.isEmpty || !unresolved.isEmpty }

    mutating func close(_ slot: Int) {
        (migrating[slot], importing[slot]) = (nil, nil)
        (unresolved.migrating[slot], unresolved.importing[slot]) = (nil, nil)
        finishedImports.remove(slot)
    }

    mutating func closeAll() {
        (migrating, importing, unresolved, finishedImports) = ([:], [:], OpenSlots(), SlotSet())
    }

    func checkInvariants(_ nodes: NodeTable) {
        var owned = 0
        for index in nodes.indices {
            for range in nodes[index].slots.ranges {
                owned += range.count
                let isOwner = owners[range].allSatisfy { $0 == index.rawValue }
                precondition(isOwner, "a slot of \(range) is in the bitmap of another node than its owner")
            }
        }
        precondition(owned == assignedCount, "a slot is missing in the bitmap of its owner")
        for peer in [migrating.values, importing.values].joined() {
            precondition(nodes.contains(peer), "an open slot has an unknown peer")
        }
        for slot in unclaimed { precondition(owner(of: slot) != nil, "slot \(slot) is unclaimed but has no owner") }
    }
}
