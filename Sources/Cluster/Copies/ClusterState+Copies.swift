// Counts the true copies of a shard, and tells whether another node may be stopped (docs/internals/copies.md).

/// A node's own part in the copies of its shard.
struct CopyStatus: Sendable {
    /// The value of `isInStep` that the members were told last.
    var hasAnnouncedStep = false
    /// The shard in which this node has been ready. It then stays ready when other nodes fail.
    var completedShard: ShardID?
    /// The last change of the configuration before which there was no write quorum.
    var lackedQuorumAt: Instant?
}

extension ClusterState {
    /// The replicas whose confirmations count for the write quorum: members that could be elected. Those with
    /// `cluster-replica-no-failover` count only if the others are too few, as an administrator then elects one.
    func witnesses(of primary: NodeIndex) -> [NodeIndex] {
        let replicas = nodes.replicas(of: primary).filter { !nodes[$0].isReplaced }
        let candidates = replicas.filter { !nodes[$0].flags.contains(.noFailover) }
        return candidates.count >= configuration.replicaWriteQuorum ? candidates : replicas
    }

    /// Whether this replica follows the changes of the process that is its primary now.
    var isInStep: Bool {
        guard let primary = myself.replicaOf, replication.isSynchronized, let time = replication.upToDateAt else {
            return false
        }
        return time > now - configuration.replicaPingPeriod - .seconds(3)
            && time >= nodes[primary].presence.restartedAt ?? time
    }

    /// The nodes that are proven to have the data of a primary's shard. Each is a member, answers, and is that primary or
    /// has said that it is in step with it.
    func copies(ofShardOf primary: NodeIndex, among replicas: [NodeIndex]) -> [NodeIndex] {
        ([primary] + replicas).filter { index in
            guard index != .myself else { return index == primary ? !isYielding && lateCopies.isEmpty : isInStep }
            let node = nodes[index]
            guard node.flags.isDisjoint(with: [.failed, .suspected, .withoutAddress]), node.bytesReceived != nil,
                silentSince(index).map({ now - $0 < .seconds(1) }) ?? true
            else { return false }
            guard index != primary else { return !node.yields }
            return node.presence.run == nil ? node.replicationOffset > 0 : node.presence.status.contains(.isInStep)
        }
    }

    /// Tells the members when this replica gets or loses its copy, and notes when it has taken its place. Called at
    /// every tick.
    mutating func announceCopy() {
        if exchange(&copyStatus.hasAnnouncedStep, with: isInStep) != copyStatus.hasAnnouncedStep {
            for index in nodes.indices where nodes[index].presence.run != nil {
                if let link = nodes[index].outbound { sendHeartbeat(.pong, on: link, withGossip: false) }
            }
        }
        guard copyStatus.completedShard != myself.shard, let primary = primaryWithSlots, health == .ok else { return }
        if obstacle(toCompleting: primary) == nil { copyStatus.completedShard = myself.shard }
    }

    // MARK: Readiness

    private var primaryWithSlots: NodeIndex? {
        let primary = myself.replicaOf ?? .myself
        return nodes[primary].isVotingPrimary ? primary : nil
    }

    /// Why a rolling update must wait for this node; nil if it may stop the next one. No text has a colon.
    ///
    /// A node of a shard does not become unready because another one fails. A load balancer would else lose the nodes
    /// that clients need most.
    public var obstacleToReadiness: String? {
        guard !isForgotten else { return "The cluster has forgotten this node" }
        guard health == .ok else { return "The cluster is down" }
        guard let primary = primaryWithSlots else { return obstacleAsSpare }
        guard lateCopies.isEmpty else {
            return "A silent replica may have the only data of this shard. If it is gone, CLUSTER FORGET removes it"
        }
        return copyStatus.completedShard == myself.shard ? nil : obstacle(toCompleting: primary)
    }

    private func obstacle(toCompleting primary: NodeIndex) -> String? {
        let replicas = nodes.replicas(of: primary)
        let copies = copies(ofShardOf: primary, among: replicas)
        guard copies.contains(.myself) else { return "This node has no copy of its shard yet" }
        let wantsReplica = !replicas.isEmpty || configuration.autopilot.isOn && configuration.autopilot.replicaCount > 0
        guard copies.count > 1 || !wantsReplica else { return "This node has the only copy of its shard" }
        // The next node that stops may need this one as its successor, or its vote.
        let voters = nodes.indices.filter { $0 != .myself && nodes.isVoter($0) && !nodes[$0].isFailed }
        let isKnown = voters.allSatisfy { nodes[$0].hasKnownThisNode }
        let awaitsRoll = nodes.roll.namesVoters && voterFlags.contains(.wantsToVote) && !isVoter
        guard isKnown, !awaitsRoll, healthCheck.hasListenedSinceStart(at: now) else {
            return "This node does not take part in elections yet"
        }
        return nil
    }

    /// A node without a shard may be the replacement of one that a shard misses.
    private var obstacleAsSpare: String? {
        let replicas = Dictionary(grouping: nodes.indices.filter { nodes[$0].isReplica }) { nodes[$0].replicaOf }
        // Without an autopilot, most shards show whether one that has no known replica should have one.
        let isReplicated = 2 * replicas.count > nodes.shardCount
        let weak = nodes.indices.first { primary in
            guard nodes[primary].isVotingPrimary else { return false }
            let (known, settings) = (replicas[primary] ?? [], configuration.autopilot)
            let wanted = settings.isOn ? settings.replicaCount : isReplicated || !known.isEmpty ? 1 : 0
            return copies(ofShardOf: primary, among: known).count <= wanted
        }
        return weak.map { "This node is a spare, and the shard of node \(nodes[$0].id) lacks a copy" }
    }

    /// The fields of CLUSTER INFO.
    var copyFields: [(name: String, value: String)] {
        let count = primaryWithSlots.map { copies(ofShardOf: $0, among: nodes.replicas(of: $0)).count } ?? 0
        return [("cluster_shard_copies", "\(count)"), ("cluster_ready_obstacle", obstacleToReadiness ?? "none")]
    }
}
