// The data of this node, and the other nodes that may have a copy of them.

extension ClusterCore {
    /// This node's position in the data of its shard.
    var position: CopyPosition {
        guard hasCurrentData else { return replication.position(at: replicationOffset) }
        return CopyPosition(
            standing: .intact,
            history: replication.history,
            epoch: myself.configEpoch,
            offset: replicationOffset
        )
    }

    /// Whether this node has loaded or copied the data of its shard.
    package var hasData: Bool { position.hasData }
    package var holdsKeys: Bool { keyReport.holdsKeys }
    /// Whether this node must take no part in a new cluster, which would serve the slots of its data without them.
    package var barsFormation: Bool { isUnformed && (keyReport.holdsKeys || keyReport.hasDataAside) }
    /// Whether this node is a primary whose data are the newest of its shard.
    var hasCurrentData: Bool { myself.isPrimary && !isYielding && !standing.isUnproven }

    /// Whether this node has keys, or is loading files that may have some.
    var mayHoldKeys: Bool {
        keyReport.holdsKeys || standing.yieldsWithKeys || replication.isLoadingFiles
    }

    /// Whether this replica follows the changes of the process that is its primary now.
    package var isInStep: Bool {
        guard let primary = myself.replicaOf, replication.isSynchronized, let time = replication.upToDateAt else {
            return false
        }
        return time > now - configuration.replicaPingPeriod - .seconds(3)
            && time >= nodes[primary].presence.restartedAt ?? time
    }

    /// The offset for other nodes.
    var comparableOffset: UInt64 { distrustsOffset ? 0 : replicationOffset }

    /// Whether this node has got another primary, and no `CopyPosition` can tell others what its offset means.
    var distrustsOffset: Bool {
        myself.isReplica && replication.hasForeignOffset && configuration.replicaWriteQuorum > 0 && !decidesByMajority
    }

    // MARK: The other nodes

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

    /// The replicas whose confirmations count for the write quorum: members that could be elected. Those with
    /// `cluster-replica-no-failover` count only if the others are too few, as an administrator then elects one.
    func witnesses(of primary: NodeIndex) -> [NodeIndex] {
        let replicas = nodes.replicas(of: primary).filter { !nodes[$0].isReplaced }
        let candidates = replicas.filter { !nodes[$0].flags.contains(.noFailover) }
        return candidates.count >= configuration.replicaWriteQuorum ? candidates : replicas
    }

    /// Sends the question of the survey, if it is due.
    mutating func ask(_ members: [NodeIndex]) {
        if !survey.isRunning { survey.begin() }
        guard survey.takeQuestion(at: now) else { return }
        for index in members { send(.positionQuestion(round: survey.round), to: index) }
    }

    // MARK: Replication

    /// The effect that replication needs after a change of this node's role or of its primary's address, and at the
    /// start of a replica. Nil if nothing has changed, or while the primary's address is unknown.
    mutating func changeOfReplication() -> ClusterEffect? {
        let role: ReplicationState.Role =
            myself.isPrimary ? .primary : .replica(of: myself.replicaOf.flatMap(source(at:)))
        guard replication.change(to: role) else { return nil }
        return switch role {
        case .primary: .startPromotion
        case .replica(let source): source.map { .becomeReplica(of: $0) }
        }
    }

    /// Applies the event `upToDate`. Returns whether this node has had the data of its present primary.
    mutating func noteUpToDate(at time: Instant?) -> Bool {
        guard let time else {
            replication.noteRemoval()
            return false
        }
        // While the address of a new primary is unknown, the server still copies the former one.
        guard let primary = myself.replicaOf, !replication.hasForeignOffset || source(at: primary) != nil else {
            return false
        }
        replication.noteUpToDate(at: time, offset: replicationOffset, primaryEpoch: nodes[primary].configEpoch)
        return true
    }

    private func source(at index: NodeIndex) -> ReplicationSource? {
        let node = nodes[index]
        guard !node.flags.contains(.withoutAddress), !node.ip.isEmpty else { return nil }
        return ReplicationSource(id: node.id, ip: node.ip, port: node.port, tlsPort: node.tlsPort)
    }
}
