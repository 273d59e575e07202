// Chooses the node with all acknowledged writes, when a primary is dead or has restarted.
//
// With a quorum of N, a write is acknowledged when N replicas have it. So a replica has every acknowledged write if
// fewer than N other nodes of the shard may be ahead of it.

extension ClusterState {
    /// This node's position in the data of its shard.
    var position: DataPosition {
        guard hasCurrentData else { return replication.position(at: replicationOffset) }
        return DataPosition(
            standing: .intact,
            history: replication.history,
            epoch: myself.configEpoch,
            offset: replicationOffset
        )
    }

    /// Whether this node is a primary whose data are the newest of its shard.
    var hasCurrentData: Bool { myself.isPrimary && !isYielding && !reentry.isUnproven }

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

    /// The `shardMembers` whose files may still exist.
    var possibleCopies: [NodeIndex] { shardMembers.filter { !nodes[$0].isReplaced } }

    /// Sends the question of the survey, if it is due.
    mutating func ask(_ members: [NodeIndex]) {
        if !survey.isRunning { survey.begin() }
        guard survey.takeQuestion(at: now) else { return }
        for index in members { send(.positionQuestion(round: survey.round), to: index) }
    }

    // MARK: On a replica

    /// Whether this replica has all writes that its dead or yielding primary has acknowledged. Asks the other nodes.
    mutating func hasAllAcknowledgedWrites(of primary: NodeIndex) -> Bool {
        let (own, yields) = (position, nodes[primary].yields && !nodes[primary].isReplaced)
        guard configuration.replicaWriteQuorum > 0 else {
            return !yields || hasBestCopy(replacing: primary)
        }
        let witnesses = shardMembers.filter { nodes[$0].succession.coverage != .complete }
        if own.standing == .intact,
            survey.doubts(among: witnesses.map { nodes[$0].id }, about: own).count < configuration.replicaWriteQuorum
        {
            return true
        }
        let others = witnesses.filter { !nodes[$0].isReplaced } + (yields ? [primary] : [])
        ask(others)
        // More nodes have failed than the quorum allows. If all that exist have answered, no better copy can appear.
        guard yields || nodes[primary].isReplaced, own.hasData,
            survey.superiors(among: others.map { nodes[$0].id }, to: own).isEmpty
        else { return false }
        return own.standing == .intact || survey.position(of: nodes[primary].id).map(own.isAhead(of:)) ?? !yields
    }

    // MARK: On a primary that has restarted

    /// Offers the role of this yielding primary if a replica should take over, and goes on if no other node has more
    /// data. A replica that has kept running has until the deadline to take over, unless the files here are trusted.
    mutating func resumeIfBest(_ wait: RestartWait) {
        let (deadline, trustsFiles) = (
            wait.deadline(configuration), wait.rule == .comparesFiles && !reentry.lacksChanges
        )
        let (own, members) = (position, possibleCopies)
        ask(members)
        guard own.hasData || wait.rule != .comparesFiles else { return }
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
            if now >= deadline { reportMissingChanges(on: other) }
            return
        }
        log(.notice, "No replica has more data than this node, which goes on with the data that it has loaded")
        stopYielding()
    }

    mutating func reportMissingChanges(on other: NodeID) {
        report(
            obstacle:
                "This node may have lost changes in its restart, and node \(other) may have them. To choose the "
                + "data, send CLUSTER FAILOVER FORCE to a replica, or CLUSTER BUMPEPOCH to this node"
        )
    }
}
