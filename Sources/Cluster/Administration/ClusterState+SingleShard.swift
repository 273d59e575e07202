// The rules of `cluster-allow-cross-slot`: when commands may use several slots, and which changes are refused for that.

extension ClusterState {
    /// The primaries that own slots.
    var slotOwners: [NodeIndex] { nodes.indices.filter { !nodes[$0].slots.isEmpty } }

    /// Why the cluster cannot serve commands on several slots, even with the directive; nil if it can.
    var crossSlotObstacle: String? {
        if case let count = nodes.shardCount, count > 1 { return "the cluster has \(count) shards" }
        guard slots.migrating.isEmpty, slots.importing.isEmpty, offers.slots.isEmpty else {
            return "slots are moving to another shard"
        }
        guard let stranger = nodes.indices.first(where: { nodes[$0].handOverFlags == [] }) else { return nil }
        return "it needs members that are all Apus, and \(address(of: stranger)) is another server"
    }

    /// Throws if slots for `node` would add a shard that `cluster-allow-cross-slot` forbids. Slots may still move between
    /// shards that exist all the same, so that an administrator can merge them.
    func checkMayOwnSlots(_ node: NodeIndex) throws(ClusterError) {
        if configuration.allowsCrossSlot, nodes[node].slots.isEmpty, slots.assignedCount > 0 { throw .secondShard }
    }
}
