// Checks the slots of CLUSTER MIGRATION IMPORT on both nodes, in the order of Redis 8.8.

/// The owner of the slots that this node is asked to import.
public struct SlotSource: Sendable {
    public enum Kind: Sendable {
        case apus
        case redis(InternalSecret)
        /// Valkey, or Redis before version 8.
        case other
    }

    public let id: NodeID
    public let kind: Kind
    /// The address or name of the node. The two ports are those for clients.
    public let host: String
    public let port: Int
    public let tlsPort: Int
}

extension ClusterState {
    /// Returns the node from which this one can import the slots.
    ///
    /// - Parameter moving: the slots that are being moved to this node already.
    public func source(of ranges: SlotRanges, moving: SlotSet) throws(ClusterError) -> SlotSource {
        let owner = try taskOwner(of: ranges, moving: moving)
        guard owner != .myself else { throw .taskForOwnSlots }
        try checkMayOwnSlots(.myself)
        let (node, endpoint) = (nodes[owner], nodes[owner].endpoint)
        return SlotSource(
            id: node.id,
            kind: node.hasIdentity ? .apus : node.internalSecret.map(SlotSource.Kind.redis) ?? .other,
            host: endpoint.ip,
            port: Int(endpoint.port),
            tlsPort: Int(endpoint.tlsPort)
        )
    }

    /// Checks the request of `target` for slots of this node.
    ///
    /// - Parameter moving: the slots that are being moved from this node already.
    public func exportRequest(
        for ranges: SlotRanges,
        to target: NodeID,
        moving: SlotSet
    ) throws(ClusterError) -> SlotExportRequest {
        guard try taskOwner(of: ranges, moving: SlotSet()) == .myself else { throw .taskForForeignSlots }
        guard let index = nodes.index(of: target), nodes[index].isPrimary else { throw .taskTargetNotPrimary(target) }
        return try exportRequests(["SLOTSRANGE"] + ranges.words + ["NODE", "\(target)"], moving: moving)[0]
    }

    public func isMember(_ id: NodeID) -> Bool { nodes.index(of: id) != nil }

    private func taskOwner(of ranges: SlotRanges, moving: SlotSet) throws(ClusterError) -> NodeIndex {
        guard myself.isPrimary else { throw .taskOnReplica }
        guard slots.importing.isEmpty, slots.migrating.isEmpty else { throw .taskWithOpenSlots }
        var common: NodeIndex?
        for range in ranges.ranges {
            guard !range.contains(where: moving.contains) else { throw .overlappingTask(range) }
            for slot in range {
                guard let owner = slots.owner(of: slot) else { throw .taskSlotWithoutOwner(slot) }
                guard common == nil || common == owner else { throw .taskWithSeveralSources }
                common = owner
            }
        }
        return common ?? .myself
    }
}
