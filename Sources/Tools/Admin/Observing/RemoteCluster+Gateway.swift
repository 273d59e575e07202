// Lets a tool begin at the address of a gateway.

internal import ApusCluster

extension RemoteCluster {
    /// Returns the id of a node if `name` is the address of its gateway, and else that name.
    package func memberName(for name: String) throws -> String {
        guard try survey().node(named: name) == nil, name.count < 6 || !name.allSatisfy(\.isHexDigit),
            let address = NodeAddress(name)
        else { return name }
        return (try? connection(to: address).nodeOfGateway())?.id.description ?? name
    }

    /// Returns the cluster behind the entry if that is a gateway, and else this one.
    ///
    /// - Parameter onlyReads: whether the gateway can relay all commands, so that no other port must be reachable.
    package func behindGateway(onlyReads: Bool) throws -> RemoteCluster {
        let connection = try connection(to: entry)
        guard let line = try connection.nodeOfGateway() else { return self }
        let address = NodeAddress(
            host: line.address.host.isEmpty ? entry.host : line.address.host,
            port: line.address.port
        )
        let cluster = RemoteCluster(entry: address, access, gateway: onlyReads ? (entry, line.id) : nil)
        do {
            // The same address may lead to another node on this side of a load balancer.
            guard try cluster.ask(address).id == line.id else {
                throw AdminError("Another node answers at \(address).", cause: .connection)
            }
        } catch let error as AdminError where error.cause == .connection && !onlyReads {
            throw AdminError(
                "\(entry) is a gateway, through which `status`, `top` and `check` work. This command must reach each node, so run it in their network. \(error)",
                cause: .connection
            )
        }
        return cluster
    }
}
