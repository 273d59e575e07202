// Opens the connections of replication and of slot migrations, and checks which node is at the other end.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusLink
internal import ApusSystem
internal import Glibc

extension BlockingLink {
    /// How long the node may take to answer on the cluster bus.
    private static let busWaitMilliseconds = 2000

    /// Connects with the encryption and the timeout of replication.
    static func connect(to address: SocketAddress, _ encryption: Encryption, _ configuration: Configuration)
        throws(LinkError) -> BlockingLink
    {
        let (connection, _) = try connect(
            to: address,
            encryption.replicationConnector(configuration),
            timeoutMilliseconds: configuration.replicationTimeoutSeconds * 1000
        )
        try connection.shakeHands()
        return connection
    }

    /// Throws unless the other end is the node `id`. The connection must be authenticated.
    func requireNode(_ id: NodeID, at address: SocketAddress, _ cluster: ClusterPort) throws(LinkError) {
        do throws(LinkError) { return try requireNode(id) } catch {
            guard case .unconfirmedNode = error else { throw error }
        }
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

extension Configuration {
    /// The command that authenticates this node at another one (`masteruser`, `masterauth`); nil without a password.
    var authentication: Request? {
        primaryPassword.isEmpty ? nil : .login(user: primaryUser.isEmpty ? nil : primaryUser, password: primaryPassword)
    }
}
