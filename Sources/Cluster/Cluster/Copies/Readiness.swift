// Counts the true copies of a shard, and tells whether another node may be stopped (docs/internals/copies.md).

internal import ApusProtocol

struct Readiness: Sendable {
    /// The value of `isInStep` that the members were told last.
    private var hasAnnouncedStep = false
    /// The shard in which this node has been ready. It then stays ready when other nodes fail.
    private var completedShard: ShardID?

    /// The nodes that are proven to have the data of a primary's shard. Each is a member, answers, and is that primary or
    /// has said that it is in step with it.
    static func copies(
        ofShardOf primary: NodeIndex,
        among replicas: [NodeIndex],
        _ restart: Restart,
        _ core: ClusterCore
    ) -> [NodeIndex] {
        ([primary] + replicas).filter { index in
            guard index != .myself else {
                return index == primary ? !core.isYielding && restart.lateCopies.isEmpty : core.isInStep
            }
            let node = core.nodes[index]
            guard node.flags.isDisjoint(with: [.failed, .suspected, .withoutAddress]), node.bytesReceived != nil,
                core.silentSince(index).map({ core.now - $0 < .seconds(1) }) ?? true
            else { return false }
            guard index != primary else { return !node.yields }
            return node.presence.run == nil ? node.replicationOffset > 0 : node.presence.status.contains(.isInStep)
        }
    }

    /// Tells the members when this replica gets or loses its copy, and notes when it has taken its place. Called at
    /// every tick.
    mutating func tick(_ restart: Restart, _ reentry: Reentry, _ core: inout ClusterCore) {
        if exchange(&hasAnnouncedStep, with: core.isInStep) != hasAnnouncedStep {
            for index in core.nodes.indices where core.nodes[index].presence.run != nil {
                if let link = core.nodes[index].outbound { core.sendHeartbeat(.pong, on: link, withGossip: false) }
            }
        }
        guard completedShard != core.myself.shard, let primary = primaryWithSlots(core), core.health == .ok else {
            return
        }
        if obstacle(toCompleting: primary, restart, reentry, core) == nil { completedShard = core.myself.shard }
    }

    private func primaryWithSlots(_ core: ClusterCore) -> NodeIndex? {
        let primary = core.myself.replicaOf ?? .myself
        return core.nodes[primary].isVotingPrimary ? primary : nil
    }

    /// Why a rolling update must wait for this node; nil if it may stop the next one. No text has a colon.
    ///
    /// A node of a shard does not become unready because another one fails. A load balancer would else lose the nodes
    /// that clients need most.
    func obstacleToReadiness(_ restart: Restart, _ reentry: Reentry, _ core: ClusterCore) -> String? {
        guard !reentry.isForgotten else { return "The cluster has forgotten this node" }
        guard core.health == .ok else { return "The cluster is down" }
        guard let primary = primaryWithSlots(core) else { return obstacleAsSpare(restart, core) }
        guard restart.lateCopies.isEmpty else {
            return "A silent replica may have the only data of this shard. If it is gone, run `apus cluster recover`"
        }
        return completedShard == core.myself.shard ? nil : obstacle(toCompleting: primary, restart, reentry, core)
    }

    private func obstacle(toCompleting primary: NodeIndex, _ restart: Restart, _ reentry: Reentry, _ core: ClusterCore)
        -> String?
    {
        let replicas = core.nodes.replicas(of: primary)
        let copies = Self.copies(ofShardOf: primary, among: replicas, restart, core)
        guard copies.contains(.myself) else { return "This node has no copy of its shard yet" }
        let wantsReplica =
            !replicas.isEmpty || core.configuration.autopilot.isOn && core.configuration.autopilot.replicaCount > 0
        guard copies.count > 1 || !wantsReplica else { return "This node has the only copy of its shard" }
        // The next node that stops may need this one as its successor, or its vote.
        let voters = core.nodes.indices.filter { $0 != .myself && core.nodes.isVoter($0) && !core.nodes[$0].isFailed }
        let isKnown = voters.allSatisfy { reentry.hasKnownThisNode[$0] }
        let awaitsRoll = core.nodes.roll.namesVoters && core.voterFlags.contains(.wantsToVote) && !core.isVoter
        guard isKnown, !awaitsRoll, core.healthCheck.hasListenedSinceStart(at: core.now) else {
            return "This node does not take part in elections yet"
        }
        return nil
    }

    /// A node without a shard may be the replacement of one that a shard misses.
    private func obstacleAsSpare(_ restart: Restart, _ core: ClusterCore) -> String? {
        let replicas = Dictionary(grouping: core.nodes.indices.filter { core.nodes[$0].isReplica }) {
            core.nodes[$0].replicaOf
        }
        // A new node learns the slots of a primary only from that primary, so it sees no shard whose primary is dead.
        let hasOrphan = replicas.keys.contains { $0.map { !core.nodes[$0].isVotingPrimary } ?? true }
        if core.slots.assignedCount < slotCount, hasOrphan || core.configuration.autopilot.isOn {
            return "This node is a spare, and has not heard the owners of all slots"
        }
        // Without an autopilot, most shards show whether one that has no known replica should have one.
        let isReplicated = 2 * replicas.count > core.nodes.shardCount
        let weak = core.nodes.indices.first { primary in
            guard core.nodes[primary].isVotingPrimary else { return false }
            let (known, settings) = (replicas[primary] ?? [], core.configuration.autopilot)
            let wanted = settings.isOn ? settings.replicaCount : isReplicated || !known.isEmpty ? 1 : 0
            return Self.copies(ofShardOf: primary, among: known, restart, core).count <= wanted
        }
        return weak.map { "This node is a spare, and the shard of node \(core.nodes[$0].id) lacks a copy" }
    }

    /// The fields of CLUSTER INFO.
    func fields(_ restart: Restart, _ reentry: Reentry, _ core: ClusterCore) -> [(name: String, value: String)] {
        let copies = primaryWithSlots(core).map {
            Self.copies(ofShardOf: $0, among: core.nodes.replicas(of: $0), restart, core)
        }
        return [
            ("cluster_shard_copies", "\(copies?.count ?? 0)"),
            ("cluster_ready_obstacle", obstacleToReadiness(restart, reentry, core) ?? "none"),
        ]
    }
}
