// The only way from a request to the nodes. Each connection logs in as the visitor's user, and leads to a member.

internal import ApusAdmin
internal import ApusCluster
internal import ApusConfiguration
internal import ApusServer
internal import ApusSystem

struct Visitor: Sendable {
    /// The answer to `/api/session`.
    struct Introduction: Encodable {
        let user: String
        let hasPassword: Bool
        let isCluster: Bool
        let address: String
    }

    let peer: SocketAddress
    private let local: SocketAddress
    private let node: Node
    private let login: Login

    /// The size of the replies to one pipeline. They are held in the node's memory.
    private static let replyByteCount = 8 << 20

    init(_ node: Node, _ login: Login, _ request: HTTPRequest) {
        (self.node, self.login, peer, local) = (node, login, request.peer, request.local)
    }

    /// The nodes that this node knows, itself included; none without cluster mode.
    var members: [NodeLine] { NodeLine.all(in: node.memberLines ?? "").filter { !$0.flags.contains(.handshake) } }

    /// The address that stands for this node. Nothing needs to listen there.
    var ownAddress: NodeAddress {
        guard let own = members.first(where: { $0.flags.contains(.myself) })?.address else { return localAddress }
        return own.host.isEmpty ? NodeAddress(host: local.host, port: own.port) : own
    }

    var introduction: Introduction {
        let isCluster = node.currentConfiguration.isClusterEnabled
        return Introduction(
            user: login.user,
            hasPassword: !login.password.isEmpty,
            isCluster: isCluster,
            address: "\(ownAddress)"
        )
    }

    /// Returns a connection to this node. A wrong password reaches ACL LOG with the visitor's address.
    func logIn() throws -> Connection {
        let access = access(timeoutMilliseconds: 10_000) { _ in try node.connectInProcess(for: peer, at: local) }
        do { return try Connection(to: localAddress, access) } catch let error as AdminError
            where error.cause == .access
        {
            throw HTTPError(.unauthorized, "The user or the password is wrong.")
        }
    }

    /// - Parameter former: members that stay reachable while they are being removed.
    func cluster(timeoutMilliseconds: Int = 10_000, including former: [NodeLine] = []) -> RemoteCluster {
        let entry = ownAddress
        let access = access(timeoutMilliseconds: timeoutMilliseconds) { address in
            guard address != entry else { return try node.connectInProcess(for: peer, at: local) }
            let lines = (members + former).filter { $0.address == address }
            guard !lines.isEmpty else {
                throw AdminError("\(address) is no member of this cluster.", cause: .connection)
            }
            // A stranger may have the address of a dead member by now, and must not get the password.
            guard lines.contains(where: { $0.isConnected || !$0.flags.contains(.failed) }) else {
                throw AdminError("\(address) has failed.", cause: .connection)
            }
            return nil
        }
        return RemoteCluster(entry: entry, access)
    }

    private var localAddress: NodeAddress { NodeAddress(host: local.host, port: node.currentConfiguration.shownPort) }

    private func access(timeoutMilliseconds: Int, route: @escaping Access.Route) -> Access {
        var access = Access()
        (access.user, access.password, access.requiresLogin) = (login.user, login.password, true)
        (access.connector, access.route) = (node.memberConnector, route)
        (access.timeoutMilliseconds, access.replyByteLimit) = (timeoutMilliseconds, Self.replyByteCount)
        return access
    }
}
