// A replica of this node, as its connection shows it.

package import ApusCluster
package import ApusStorage
package import ApusSystem

/// Thread: the worker of the connection.
package final class Replica {
    package enum Phase {
        /// The replica has sent options, but has not asked for data.
        case introducing
        /// Another thread will send the snapshot on this connection, so the worker writes only through `receiver`.
        case waitsForSnapshot
        /// Only in a `ReplicaReport`. For the worker, the replica waits until the snapshot was sent.
        case receivesSnapshot
        /// The replica loads the snapshot. Changes must not be sent now, because the replica could mistake them for a
        /// part of the snapshot.
        case loads
        case online
    }

    var phase = Phase.introducing
    package var port = 0
    package var announcedHost = ""
    /// The replica's id in the cluster.
    package var nodeID: NodeID?
    package var run: RunID?
    /// Whether the replica recognizes the end of a snapshot whose size is unknown at the beginning.
    package var understandsEndMark = false
    /// Whether +CONTINUE may name the offset at which the history of this node has branched.
    package var understandsBranchOffset = false
    /// The kind of server, as far as its announced version shows it.
    package var reader = DumpReader.redis
    /// Whether the replica has announced a version that runs CLUSTER SETSLOT from its primary.
    package var followsOpenSlots = false
    /// The config epoch in which the replica knows this node. Only a member with the rules of
    /// docs/internals/hand-over.md sends it.
    package var knownEpoch: UInt64?
    /// The end of the change log when the replica began a partial resynchronization. Before it has reached this offset,
    /// it does not count itself as synchronized, and so does not count for the write quorum.
    package var catchUpOffset: Int64 = 0
    /// Whether the replica wants only a snapshot, and no changes after it.
    package var wantsOnlySnapshot = false
    /// Whether the replica sends REPLCONF ACK. After SYNC, it does not.
    package var confirmsOffsets = true
    package var wantedContent = Content.everything

    /// The parts of the data that REPLCONF RDB-FILTER-ONLY can select.
    package enum Content { case everything, functions, nothing }

    /// The offset of the next change to send.
    var offset: Int64 = 0
    var isSocketFull = false
    /// The replica's connection, for the thread that sends the snapshot.
    var receiver: SnapshotReceiver?
    /// A confirmation that came before this worker heard that the snapshot was sent.
    var earlyConfirmation: (offset: Int64, syncedOffset: Int64?)?

    package init() {}

    /// Whether changes are sent to the replica.
    var isOnline: Bool { phase == .online }

    /// The bytes before `endOffset` that the replica lacks; nil if there are none, or if it can take none now.
    func bytes(before endOffset: Int64) -> Range<Int64>? {
        isOnline && !isSocketFull && offset < endOffset ? offset..<endOffset : nil
    }

    /// - Parameter peer: the address at the other end of the connection.
    package func claim(from peer: String) -> ReplicaClaim {
        ReplicaClaim(id: nodeID, run: run, host: announcedHost.isEmpty ? peer : announcedHost, port: port)
    }
}

/// The facts about a replica that other threads can read, for example for INFO and WAIT.
package struct ReplicaReport: Sendable {
    let claim: ReplicaClaim
    package var phase: Replica.Phase
    /// The last offset that the replica has confirmed.
    package var offset: Int64 = 0
    /// The last offset that the replica has synced to its disk; nil if it does not report this.
    var syncedOffset: Int64?
    /// When the replica last confirmed an offset or was registered, in steady milliseconds.
    var confirmedAt: Int64
    var catchUpOffset: Int64 = 0
    var followsOpenSlots = false
    var isOnOwnHost = false

    package var host: String { claim.host }
    package var port: Int { claim.port }
    var nodeID: NodeID? { claim.id }
    package var address: SocketAddress { SocketAddress(host: host, port: port) }

    /// The names of the phases in INFO.
    package var state: String {
        switch phase {
        case .introducing, .waitsForSnapshot: "wait_bgsave"
        case .receivesSnapshot, .loads: "send_bulk"
        case .online: "online"
        }
    }

    /// The seconds since the last confirmation.
    package func lag(at now: Int64) -> Int64 { max(0, (now - confirmedAt) / 1000) }
}
