// Chooses the node with all acknowledged writes, when a primary is dead or has restarted.
//
// With a quorum of N, a write is acknowledged when N replicas have it. So a replica has every acknowledged write if
// fewer than N other nodes of the shard may be ahead of it.

extension ClusterState {
    /// This node's position in the data of its shard.
    var position: DataPosition {
        guard myself.isPrimary, !isYielding else { return replication.position(at: replicationOffset) }
        return DataPosition(
            standing: .intact,
            history: replication.history,
            epoch: myself.configEpoch,
            offset: replicationOffset
        )
    }

    /// The config epoch of this node, or of its primary.
    public var shardEpoch: UInt64 { nodes[myself.replicaOf ?? .myself].configEpoch }

    /// The other nodes of this shard, except this node's primary. A former primary is among them even if it is not
    /// known as a replica yet, because it may have confirmed changes since.
    var shardMembers: [NodeIndex] {
        let primary = myself.replicaOf ?? .myself
        return nodes.indices.filter { index in
            guard index != .myself, index != primary, !nodes[index].isInHandshake else { return false }
            let leader = nodes[index].replicaOf ?? index
            return leader == primary || nodes[index].shard == myself.shard && nodes[leader].slots.isEmpty
        }
    }

    /// Sends the question of the survey, if it is due.
    mutating func ask(_ members: [NodeIndex]) {
        if !survey.isRunning { survey.begin() }
        guard survey.takeQuestion(at: now) else { return }
        for index in members { send(.positionQuestion(round: survey.round), to: index) }
    }

    // MARK: On a replica

    /// Whether this replica has all writes that its dead or yielding primary has acknowledged. Asks the other nodes.
    mutating func hasAllAcknowledgedWrites(of primary: NodeIndex) -> Bool {
        let (own, members, yields) = (position, shardMembers, nodes[primary].yields)
        guard configuration.replicaWriteQuorum > 0 else {
            return !yields || hasBestCopy(replacing: primary)
        }
        let names = members.map { nodes[$0].id }
        if own.standing == .intact,
            survey.doubts(among: names, about: own).count < configuration.replicaWriteQuorum
        {
            return true
        }
        ask(yields ? members + [primary] : members)
        // More nodes have failed than the quorum allows. If all have answered, no better copy can appear.
        guard yields, own.hasData, let primarysPosition = survey.position(of: nodes[primary].id),
            survey.superiors(among: names + [nodes[primary].id], to: own).isEmpty
        else { return false }
        return own.standing == .intact || own.isAhead(of: primarysPosition)
    }

    // MARK: On a primary that has restarted

    /// Offers the role of this yielding primary if a replica should take over, and goes on if no other node has more
    /// data. A replica that has kept running has until the deadline to take over, unless the files here are trusted.
    mutating func resumeIfBest(_ wait: RestartWait) {
        let (deadline, trustsFiles) = (wait.deadline(configuration), wait.rule == .comparesFiles)
        let (own, members) = (position, shardMembers)
        ask(members)
        guard own.hasData || !trustsFiles else { return }
        let names = members.map { nodes[$0].id }
        let positions = names.compactMap(survey.position(of:))
        let isBehind = positions.contains { $0.isAhead(of: own) }
        let prefersReplica = !trustsFiles && now < deadline && positions.contains { $0.standing == .intact }
        if isBehind || prefersReplica, offers.roleEpoch == nil {
            pauseAndOfferRole()
            deferred.pongBroadcast = true
        }
        guard own.hasData, !prefersReplica else { return }
        // With trusted files, a silent replica is the only node of the shard that has failed.
        if let other = survey.superiors(among: names, to: own).first, isBehind || !trustsFiles || now < deadline {
            guard now >= deadline else { return }
            return report(
                obstacle:
                    "This node may have lost changes in its restart, and node \(other) may have them. To choose the "
                    + "data, send CLUSTER FAILOVER FORCE to a replica, or CLUSTER BUMPEPOCH to this node"
            )
        }
        log(.notice, "No replica has more data than this node, which goes on with the data that it has loaded")
        stopYielding()
    }
}
