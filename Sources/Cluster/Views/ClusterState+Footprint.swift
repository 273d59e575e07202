// Counts what a node keeps in memory. The simulator compares the counts with limits.

/// The sizes of a node's main tables and buffers.
public struct ClusterFootprint: Equatable, Sendable {
    public var nodes = 0
    /// The number of nodes in handshake. Any peer can add one by sending a MEET.
    public var handshakes = 0
    public var links = 0
    public var failureReports = 0
    public var forgotten = 0
    /// The bytes of incomplete packets.
    public var unreadBytes = 0
}

extension ClusterState {
    /// The number of slots with a known owner.
    public var assignedSlotCount: Int { slots.assignedCount }

    /// The slots that are MIGRATING or IMPORTING on this node, ascending.
    public var openSlots: [Int] { (Array(slots.migrating.keys) + slots.importing.keys).sorted() }

    /// - Complexity: O(*n*) in nodes and links.
    public var footprint: ClusterFootprint {
        var footprint = ClusterFootprint()
        footprint.nodes = nodes.count
        for index in nodes.indices {
            if nodes[index].isInHandshake { footprint.handshakes += 1 }
            footprint.failureReports += nodes[index].failureReports.count
        }
        footprint.links = links.links.count
        footprint.unreadBytes = links.links.reduce(0) { $0 + $1.inbox.byteCount }
        footprint.forgotten = removedNodes.blockedCount
        return footprint
    }
}
