// Sends the `ReplicaStatus` of this node, and keeps the last one of each member.

struct StatusExchange: Sendable {
    /// With the link on which it came, which is nil for this node's own status.
    private var latest = PerMember<(status: ReplicaStatus, link: LinkID?)?>(initially: nil)

    mutating func remove(_ member: NodeIndex) { latest.remove(member) }

    func isAnnounced(_ member: NodeIndex) -> Bool { latest[member]?.status.isAnnounced ?? true }

    /// Sends the status of this replica if it has changed, and once per second. Called at every tick.
    ///
    /// - Parameter linkDownTime: for how long this node has not got the changes of its primary; nil while it gets them.
    mutating func share(linkDownTime: Duration?, isAnnounced: Bool, _ failover: Failover, _ core: inout ClusterCore) {
        guard let primary = core.myself.replicaOf, core.takesPart else { return }
        let obstacle = failover.obstacleOfData(toReplacing: primary, core)
        // The server learns of a new primary a moment after this state machine.
        let linkDownTime = linkDownTime ?? (core.replication.isSynchronized ? nil : .zero)
        let status = ReplicaStatus(
            primary: core.nodes[primary].id,
            position: core.position,
            linkDownMilliseconds: linkDownTime.map { UInt32(clamping: $0.wholeMilliseconds) },
            mayStand: obstacle == nil,
            writeQuorum: core.configuration.replicaWriteQuorum,
            isAnnounced: isAnnounced
        )
        guard status != latest[.myself]?.status || core.tickCount % 10 == 0 else { return }
        latest[.myself] = (status: status, link: nil)
        let packet = BusMessage.light(.module(status.message)).encoded()
        for index in core.nodes.indices where index != .myself && core.nodes[index].hasMajorityRules {
            if let link = core.answeredLink(to: index) { core.send(packet, of: .module, on: link) }
        }
    }

    mutating func receive(_ status: ReplicaStatus, from sender: NodeIndex, on link: LinkID) {
        latest[sender] = (status: status, link: link)
    }

    /// The status of a node as a replica of `primary`; nil if it has another primary, or may have restarted since.
    func status(of index: NodeIndex, following primary: NodeIndex, _ core: ClusterCore) -> ReplicaStatus? {
        let node = core.nodes[index]
        guard node.replicaOf == primary else { return nil }
        guard let last = latest[index] else { return estimatedStatus(of: node, following: core.nodes[primary], core) }
        return last.link == node.inbound && last.status.primary == core.nodes[primary].id ? last.status : nil
    }

    /// An older version sends no status. Its offset shows at least whether it has ever copied a primary.
    private func estimatedStatus(of node: ClusterNode, following primary: ClusterNode, _ core: ClusterCore)
        -> ReplicaStatus?
    {
        guard node.replicationOffset > 0 else { return nil }
        return ReplicaStatus(
            primary: primary.id,
            position: CopyPosition(standing: .intact, offset: node.replicationOffset),
            linkDownMilliseconds: primary.isFailed || primary.isSuspected ? 0 : nil,
            mayStand: !node.flags.contains(.noFailover),
            writeQuorum: core.configuration.replicaWriteQuorum,
            isAnnounced: true
        )
    }
}
