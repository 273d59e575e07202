// Checks which node is at the other end of a connection, before any data are copied. Addresses are reused within
// seconds, and a copy of the wrong node replaces the right data.

internal import ApusCluster
internal import ApusSystem
internal import Glibc
internal import Synchronization

extension PrimaryConnection {
    /// How long the node may take to answer on the cluster bus.
    private static let busWaitMilliseconds = 2000

    /// Throws unless the other end is the node `id`. The connection must be authenticated.
    func requireNode(_ id: NodeID, at address: SocketAddress, _ cluster: ClusterPort) throws(PrimaryLinkError) {
        let verdict = try ask("REPLCONF", "expected-node-id", id.description)
        // Without a password, the next command fails too, and its error is the clearer one.
        guard verdict != "+OK", !verdict.hasPrefix("-NOAUTH") else { return }
        guard !verdict.hasPrefix("-WRONGNODE") else { throw .otherNode(expected: id) }

        // Redis and Valkey do not know the option.
        let reply = try ask("CLUSTER", "MYID")
        if reply.hasPrefix("$") {
            guard try line() == id.description else { throw .otherNode(expected: id) }
            return
        }
        guard !reply.hasSuffix("cluster support disabled") else { throw .otherNode(expected: id) }

        // A user for replication may lack the right to CLUSTER MYID. If the node answers on the bus now, and still has
        // this address, then it also had it when this connection was accepted.
        let start = cluster.wait { $0.now - .milliseconds(1) }
        for _ in 0..<Self.busWaitMilliseconds / 10 {
            guard isWanted() else { throw .stopped }
            let isConfirmed = cluster.wait {
                $0.state.confirm(id, host: address.host, port: address.port, after: start, at: $0.now)
            }
            if isConfirmed { return }
            usleep(10_000)
        }
        throw .unconfirmedNode(id)
    }
}
