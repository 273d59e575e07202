// Compares a simulated cluster with the goal of its autopilot.

internal import ApusCluster
internal import ApusCoordination
internal import ApusProtocol
internal import ApusSimulator

extension PilotedCluster {
    /// The first difference from the goal; nil if the cluster has reached it.
    ///
    /// - Parameter draining: the nodes that should have left.
    func distanceToGoal(replicaCount: Int, draining: [Int]) -> String? {
        let (members, cluster) = (present.filter { !draining.contains($0) }, data.simulation)
        if let number = draining.first(where: { cluster[$0].nodes.count > 1 }) { return "node \(number) has not left" }
        let owners = members.filter { !cluster[$0].myself.slots.isEmpty }
        guard owners.count == members.count / (replicaCount + 1), !isMigrating else {
            return "\(members.count) nodes have \(owners.count) shards"
        }
        for number in members {
            let (state, status) = (cluster[number], cluster[number].autopilotStatus(at: cluster.time(of: number)))
            guard state.nodes.count == members.count, state.health == .ok, !state.hasUndecidedHandOvers,
                status.state == .idle
            else {
                let fields = state.infoText.split(separator: "\r\n")
                    .filter { $0.hasPrefix("cluster_handover") || $0.hasPrefix("cluster_state") }
                return "node \(number) knows \(state.nodes.count) nodes, is \(status), and has \(fields)"
            }
        }
        for owner in owners {
            let copies = data.replicas(of: owner).filter {
                data.processes[$0].confirmedCount >= data.processes[$0].catchUpCount
            }
            guard copies.count >= replicaCount else { return "node \(owner) has \(copies.count) replicas" }
            let share = Double(cluster[owner].myself.slots.count * owners.count) / Double(slotCount)
            guard heavySlotCount > 0 || abs(share - 1) <= 0.2 else { return "node \(owner) has \(share) of its share" }
        }
        return nil
    }
}
