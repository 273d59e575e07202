// Applies `replica-write-quorum` to elections, so that no acknowledged write is lost when a primary dies.
//
// The rules for elections here apply if some members cannot decide by a majority. `ClusterState+Positions` has the
// others.
//
// With a quorum of N, a write is acknowledged when N replicas have it, and a replica has all writes up to its offset.
// So a candidate has every acknowledged write if fewer than N other replicas have a greater offset.
//
// This holds only for offsets in the history of the present primary. A replica that has got another primary may have
// changes that this primary never had. So it announces the offset 0, and is no candidate, until it has synchronized.

extension ClusterState {
    /// The offset for other nodes.
    var comparableOffset: UInt64 { distrustsOffset ? 0 : replicationOffset }

    /// Whether this node has got another primary, and no `DataPosition` can tell others what its offset means.
    var distrustsOffset: Bool {
        myself.isReplica && replication.hasForeignOffset && configuration.replicaWriteQuorum > 0 && !decidesByMajority
    }

    /// Whether this replica has all changes that its dead primary has confirmed to clients. Asks the other replicas for
    /// their offsets if that is not known yet.
    mutating func hasAllConfirmedChanges(of primary: NodeIndex) -> Bool {
        guard configuration.replicaWriteQuorum > 0 else { return true }
        // Earlier primaries have acknowledged writes, too. The replicas that confirmed these may announce 0 now.
        guard replicationOffset >= nodes[primary].leastOffsetAsPrimary ?? 0 else { return false }
        let others = nodes.replicas(of: primary).filter { $0 != .myself }
        // A replica's offset counts only if the replica sent it after it knew that the primary was dead. By that time,
        // a primary that uses a `Lease` has lost it, and acknowledges no more writes.
        let failedAt = nodes[primary].failedAt ?? now
        let silent = others.filter { nodes[$0].primaryFailureReportedAt.map { $0 < failedAt } ?? true }
        let ahead = others.count { !silent.contains($0) && nodes[$0].replicationOffset > replicationOffset }
        guard silent.count + ahead >= configuration.replicaWriteQuorum else { return true }
        for index in silent {
            if let link = nodes[index].outbound { sendHeartbeat(.ping, on: link) }
        }
        return false
    }
}
