// Creates the effects that tell the server which primary to replicate, and when to stop replicating.

extension ClusterState {
    /// The effect that replication needs after a change of this node's role or of its primary's address, and at the
    /// start of a replica. Nil if nothing has changed, or while the primary's address is unknown.
    mutating func changeOfReplication() -> ClusterEffect? {
        let role: Replication.Role =
            myself.isPrimary ? .primary : .replica(of: myself.replicaOf.flatMap(source(at:)))
        guard replication.change(to: role) else { return nil }
        return switch role {
        case .primary: .startPromotion
        case .replica(let source): source.map { .becomeReplica(of: $0) }
        }
    }

    /// Applies the event `upToDate`.
    mutating func noteUpToDate(at time: Instant?) {
        guard let time else { return replication.noteRemoval() }
        // While the address of a new primary is unknown, the server still copies the former one.
        guard let primary = myself.replicaOf, !replication.hasForeignOffset || source(at: primary) != nil else {
            return
        }
        replication.noteUpToDate(at: time, offset: replicationOffset, primaryEpoch: nodes[primary].configEpoch)
        requestVotesIfCaughtUp()
    }

    private func source(at index: NodeIndex) -> ReplicationSource? {
        let node = nodes[index]
        guard !node.flags.contains(.withoutAddress), !node.ip.isEmpty else { return nil }
        return ReplicationSource(id: node.id, ip: node.ip, port: node.port, tlsPort: node.tlsPort)
    }
}
