// The state of the cluster in numbers, which the cluster's thread publishes for the metrics.

internal import ApusCluster

struct ClusterFigures: Sendable {
    /// Nodes of one kind, and the slots that they own.
    struct Tally: Sendable {
        private(set) var nodeCount = 0
        private(set) var slotCount = 0

        fileprivate mutating func add(slotCount: Int) {
            nodeCount += 1
            self.slotCount += slotCount
        }
    }

    private(set) var known = Tally()
    private(set) var voting = Tally()
    private(set) var suspected = Tally()
    private(set) var failed = Tally()
    let ownSlotCount: Int
    let currentEpoch: UInt64
    /// The config epoch of this node, or of its primary.
    let ownEpoch: UInt64
    let statistics: ClusterStatistics
    let outlook: ShardOutlook

    init(_ state: ClusterState) {
        for index in state.nodes.indices {
            let (flags, slotCount) = (state.nodes[index].flags, state.nodes[index].slots.count)
            known.add(slotCount: slotCount)
            if state.nodes[index].isVotingPrimary { voting.add(slotCount: slotCount) }
            if flags.contains(.suspected) { suspected.add(slotCount: slotCount) }
            if flags.contains(.failed) { failed.add(slotCount: slotCount) }
        }
        ownSlotCount = state.myself.slots.count
        currentEpoch = state.currentEpoch
        ownEpoch = state.nodes[state.myself.replicaOf ?? .myself].configEpoch
        statistics = state.statistics
        outlook = ShardOutlook(state)
    }

    var healthySlotCount: Int { known.slotCount - suspected.slotCount - failed.slotCount }
}
