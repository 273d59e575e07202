// Turns the slot maps of a node into its claims, and remembers its donors for the readers of version 1.3.

package import ApusArchive
package import ApusCluster
internal import ApusProtocol

package struct ClaimTracker: Sendable {
    /// The node owns these slots, but their data are not back yet.
    package var recoveringSlots = SlotSet()
    /// See `Note.node`.
    private var node: UInt64 = 0
    /// Why the cluster cannot have an archive.
    package private(set) var obstacle: String?
    /// Whether the last map has given the node its slots as the replica of their owner, and not by a move.
    private var isPromoted = false
    private var wasReplica = false
    private var mapped = Claim()
    /// Nil outside a cluster.
    private var map: SlotMap?
    /// Whether the node has served clients or followed a primary since it last had to doubt its data.
    private var hasRejoined = false
    private var hasServed = false
    /// For each slot, the last node that was known to own it; empty while the archive is off.
    private var lastOwners: [UInt64] = []

    package init(isClustered: Bool) { if !isClustered { mapped = Claim(owning: SlotSet(0..<slotCount)) } }

    package var claim: Claim {
        guard !recoveringSlots.isEmpty else { return mapped }
        var claim = mapped
        claim.owned.subtract(recoveringSlots)
        return claim.isEmpty ? Claim() : claim
    }

    package func holdings(donors: Set<UInt64> = []) -> Holdings {
        var holdings = Holdings(claim: claim, shardSlots: mapped.owned, recoveringSlots: recoveringSlots)
        (holdings.node, holdings.donors, holdings.isPromoted) = (node, donors, isPromoted)
        guard let map else { return holdings }
        (holdings.isPrimary, holdings.shard, holdings.journal) = (map.isPrimary, map.shard, map.journal)
        holdings.shardSlots = SlotSet((0..<slotCount).lazy.filter(map.isMine))
        return holdings
    }

    /// Returns the nodes from which the new claim has slots.
    package mutating func adopt(_ map: SlotMap, epoch: UInt64, isArchiving: Bool) -> Set<UInt64> {
        let hasOlderGateway = map.gatewayObstacle == nil && map.members.contains { $0.lacks(.logicalClock) }
        // A primary that has restarted with older data waits to be replaced. These data were never those of its shard.
        // Its files may even be from its time as a replica, so it can begin to wait after it has followed a primary.
        hasRejoined = map.health == .ok || !map.isPrimary || hasRejoined && !map.isYielding
        let former = exchange(&mapped, with: hasOlderGateway || !hasRejoined ? Claim() : Claim(map, epoch: epoch))
        isPromoted = exchange(&wasReplica, with: !map.isPrimary) && !mapped.isEmpty
        if map.health == .ok, !claim.isEmpty { hasServed = true }
        let lacksSlots =
            (map.health == .ok || hasServed && !claim.isEmpty) && (0..<slotCount).contains { map.owner(of: $0) == nil }
        obstacle =
            hasOlderGateway
            ? "A member has a version before 1.2, which does not pass on the logical clock."
            : lacksSlots ? "No time can be restored while a slot has no owner." : nil
        (node, self.map) = (map.ownID?.prefix ?? 0, map)
        guard isArchiving else {
            lastOwners = []
            return []
        }
        if lastOwners.isEmpty { lastOwners = Array(repeating: node, count: slotCount) }
        var donors = Set(mapped.owned.subtracting(former.owned).lazy.map { [lastOwners] in lastOwners[$0] })
        // A replica has the keys itself. Readers must not wait for its primary, which may have died before its first note.
        if isPromoted { donors.insert(node) }
        var last: (index: NodeIndex, node: UInt64)?
        for slot in 0..<slotCount {
            guard let owner = map.owner(of: slot) else { continue }
            if last?.index != owner { last = (owner, map.endpoint(of: owner)?.id.prefix ?? node) }
            lastOwners[slot] = last?.node ?? node
        }
        return donors
    }
}

extension Claim {
    fileprivate init(_ map: SlotMap, epoch: UInt64) {
        self.init()
        guard map.isPrimary, !map.isForgotten else { return }
        for slot in 0..<slotCount {
            if map.owner(of: slot) != .myself {
                if map.importSource(of: slot) != nil { importing.insert(slot) }
            } else if map.waitsForHandOver(slot) {
                offered.insert(slot)
            } else if map.migrationTarget(of: slot) != nil {
                migrating.insert(slot)
            } else {
                owned.insert(slot)
            }
        }
        if !isEmpty { self.epoch = epoch }
    }
}
