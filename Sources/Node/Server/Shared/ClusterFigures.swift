// The state of the cluster in numbers, which the cluster's thread publishes for the metrics.

package import ApusCluster

package struct ClusterFigures: Sendable {
    /// Nodes of one kind, and the slots that they own.
    package struct Tally: Sendable {
        package private(set) var nodeCount = 0
        package private(set) var slotCount = 0

        fileprivate mutating func add(slotCount: Int) {
            nodeCount += 1
            self.slotCount += slotCount
        }
    }

    package private(set) var known = Tally()
    package private(set) var voting = Tally()
    package private(set) var suspected = Tally()
    package private(set) var failed = Tally()
    package let ownSlotCount: Int
    package let currentEpoch: UInt64
    /// The config epoch of this node, or of its primary.
    package let ownEpoch: UInt64
    package let statistics: ClusterStatistics
    package let outlook: ShardOutlook
    package let fitness: Fitness
    package let membersWithOtherSecretCount: Int
    package let startOfPossibleLoss: Instant?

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
        fitness = state.fitness
        membersWithOtherSecretCount = state.membersWithOtherSecretCount
        startOfPossibleLoss = state.startOfPossibleLoss
    }

    package var healthySlotCount: Int { known.slotCount - suspected.slotCount - failed.slotCount }
}
