// A tool's connection to a node of Apus, Redis or Valkey: logs in, and turns failures into advice for the operator.
// It speaks RESP2, which all versions know.

internal import ApusCluster
internal import ApusConfiguration
package import ApusLink
internal import ApusProtocol
package import ApusSystem
internal import Glibc

/// How to log in to the nodes.
package struct Access: Sendable {
    /// Returns a connection of its own to an address, or nil if the connector should open one. Throws to forbid it.
    package typealias Route = @Sendable (NodeAddress) throws -> Transport?

    package var user: String?
    package var password: [UInt8]?
    /// Whether any refusal of AUTH is an error. Otherwise the connection may stay that of the default user.
    package var requiresLogin = false
    package var connector = Connector.plain
    /// The name under which all nodes are called with TLS; nil for the host of each.
    package var serverName: String?
    /// Whether a node's certificate must have the name under which the node is called.
    package var checksName = false
    package var route: Route = { _ in nil }
    /// The most bytes that the replies to one pipeline may have.
    package var replyByteLimit = Int.max
    /// How long a node may be silent while it owes a reply.
    package var timeoutMilliseconds = 30_000
    /// Whether a server outside of cluster mode counts as a cluster with one shard.
    package var acceptsSingleServer = false
    /// Whether connections may use the slots that `apus cluster recover` has closed.
    var entersRecovery = false
    /// The number with which connections fence the earlier runs of that command; 0 for none.
    var recoveryRun: Int64 = 0
    /// Nil unless this access comes from a command line.
    package var invocation: Invocation?

    package init() {}
}

/// Thread: one at a time.
package final class Connection: @unchecked Sendable {
    package let address: NodeAddress
    /// The IP address that the name in `address` has led to.
    let ip: String
    /// Whether a failure has left replies unread, so that the connection must not be used again.
    private(set) var isBroken = false
    /// Whether the node has accepted a password.
    private(set) var hasLoggedIn = false

    private let connection: BlockingLink
    private let replyByteLimit: Int
    private var database = 0
    /// Set if the other end is a gateway, which passes each command on to this member.
    var relayTarget: String?
    private var hasTimedOut = false

    private static let connectingMilliseconds = 5000

    /// Connects and logs in.
    package init(to address: NodeAddress, _ access: Access) throws {
        self.address = address
        let patience = min(access.timeoutMilliseconds, Self.connectingMilliseconds)
        replyByteLimit = access.replyByteLimit
        let routed = try access.route(address)
        if let routed {
            connection = BlockingLink(Link(routed), timeoutMilliseconds: patience)
            ip = address.host
        } else {
            (connection, ip) = try Self.open(address, access.connector, milliseconds: patience)
        }
        try transport.expect(access.serverName ?? address.host, isChecked: access.checksName)
        try logIn(access, mayProbe: routed == nil)
        if access.recoveryRun > 0 { _ = try attempt("CLUSTER", "RECOVERY", "FENCE", Int(access.recoveryRun)) }
        if access.entersRecovery { _ = try attempt("CLUSTER", "RECOVERY", "ENTER") }
        timeoutMilliseconds = access.timeoutMilliseconds
    }

    var timeoutMilliseconds: Int {
        get { connection.timeoutMilliseconds }
        set { connection.timeoutMilliseconds = newValue }
    }

    /// Whether the connection can take a request. A node closes one that is idle for longer than its `timeout`.
    var isOpen: Bool { !isBroken && connection.link.read() == 0 && !connection.link.isClosed }

    private var transport: Transport { connection.link.transport }

    // MARK: Commands

    /// Runs a command, and throws if the reply is an error.
    @discardableResult
    package func call(_ words: any RequestWord...) throws -> Reply { try call(Request(words)) }

    @discardableResult
    package func call(_ request: Request) throws -> Reply { try checked(pipeline([request])[0], of: request) }

    /// Like `pipeline`, but throws if a reply is an error.
    @discardableResult
    package func callAll(_ requests: [Request]) throws -> [Reply] { try zip(pipeline(requests), requests).map(checked) }

    /// Runs a command, and returns an error as a reply.
    package func attempt(_ words: any RequestWord...) throws -> Reply { try pipeline([Request(words)])[0] }

    /// Sends all requests without waiting, and returns one reply for each. Errors are returned as replies.
    package func pipeline(_ requests: [Request]) throws -> [Reply] {
        do {
            let replies = try withLink {
                try $0.pipeline(relayTarget == nil ? requests : requests.map(relayed), byteLimit: replyByteLimit)
            }
            if let error = replies.first(where: { $0.errorKind == .silentNode })?.error {
                throw AdminError(
                    "\(error.drop { $0 != " " }.dropFirst()), says the gateway at \(address).",
                    cause: .connection
                )
            }
            return zip(replies, requests).map { reply, request in
                guard let error = reply.error, ErrorKind(error) == .protocolError, let limits = request.sizeLimits
                else { return reply }
                return .error("\(error). \(limits)")
            }
        } catch let error as AdminError where error.cause == .connection {
            guard !hasTimedOut, let limits = requests.lazy.compactMap(\.sizeLimits).first else { throw error }
            throw AdminError("\(error) \(limits)", cause: .connection)
        }
    }

    private func relayed(_ request: Request) -> Request {
        guard let relayTarget, request.words.first?.text != "SELECT" else { return request }
        return Request(words: (["CLUSTER", "RELAY", relayTarget] as Request).words + request.words)
    }

    /// Returns the line of the node whose gateway this is; nil for any other port.
    func nodeOfGateway() throws -> NodeLine? {
        // Only a gateway hides the cluster, and yet knows the second command.
        let replies = try pipeline([["CLUSTER", "MYID"], ["CLUSTER", "TRANSACTIONS"]])
        guard replies[0].error != nil, replies[0].errorKind ?? .noPermission == .noPermission,
            replies[1].error != replies[0].error,
            case let info = InfoFields(try attempt("INFO", "server", "gateway")),
            !["", "0"].contains(info["gateway_clients"]),
            info["redis_mode"] != "cluster"
        else { return nil }
        let request: Request = ["CLUSTER", "RELAY", "MYSELF", "CLUSTER", "NODES"]
        let reply = try pipeline([request])[0]
        guard reply.error?.hasSuffix("cluster support disabled") != true || replies[1].error == nil else { return nil }
        guard reply.error == nil || reply.errorKind != nil else {
            throw AdminError(
                "\(address) is the gateway of a node that is older than this tool. Name that node's `port`, from which the tool finds all shards."
            )
        }
        return NodeLine.all(in: try checked(reply, of: request).text).first { $0.flags.contains(.myself) }
    }

    /// Throws if `reply` is an error.
    func checked(_ reply: Reply, of request: Request) throws -> Reply {
        guard let error = reply.error else { return reply }
        let cause: AdminError.Cause = [.noPermission, .noPassword].contains(reply.errorKind) ? .access : .other
        throw AdminError("\(address) refuses \(request.title): \(error)", cause: cause, refusal: reply.errorKind)
    }

    /// Selects a database, unless it is selected.
    package func select(_ database: Int) throws {
        guard database != self.database else { return }
        if try attempt("SELECT", database).error != nil {
            try useGatewayDatabases()
            try call("SELECT", database)
        }
        self.database = database
    }

    /// Opens the databases of the gateway on the cluster port. Other servers have none, and may refuse this.
    func useGatewayDatabases() throws { _ = try attempt("CLIENT", "CAPA", "databases") }

    /// Returns the fields of INFO.
    package func info(_ section: String = "default") throws -> InfoFields { InfoFields(try call("INFO", section)) }

    // MARK: The link

    /// Lets `body` use the link, and describes a failure of the link.
    func withLink<Value>(_ body: (BlockingLink) throws -> Value) throws -> Value {
        do { return try body(connection) } catch let error as LinkError {
            isBroken = true
            if case .timeout = error { hasTimedOut = true }
            throw describe(error)
        }
    }

    private func describe(_ error: LinkError) -> AdminError {
        if case .oversizedReply = error {
            return AdminError("The reply of \(address) is larger than \(replyByteLimit >> 20) MiB.")
        }
        let text =
            switch error {
            case .timeout: "has not answered for \(timeoutMilliseconds / 1000) seconds."
            case .malformed: "does not speak the protocol of Redis. Is it the port for clients?"
            default: "has closed the connection\(transport.encryptionFailure.map { ": \($0)" } ?? "")."
            }
        return AdminError("\(address) \(text)", cause: .connection)
    }

    // MARK: Opening

    private static func open(_ address: NodeAddress, _ connector: Connector, milliseconds: Int) throws -> (
        BlockingLink, String
    ) {
        do throws(LinkError) {
            let target = SocketAddress(host: address.host, port: address.port)
            return try BlockingLink.connect(to: target, connector, timeoutMilliseconds: milliseconds)
        } catch {
            let reason =
                switch error {
                case .system(let error): error.code == ENOENT ? "its name is not known" : error.reason
                default: "Connection timed out"
                }
            throw AdminError("Cannot reach \(address): \(reason).", cause: .connection)
        }
    }

    private func logIn(_ access: Access, mayProbe: Bool) throws {
        let needsLogin = access.password != nil || access.user != nil
        let login = Request.login(user: access.user?.requestBytes, password: access.password ?? [])
        let reply: Reply
        do { reply = try pipeline([needsLogin ? login : ["HELLO", 2]])[0] } catch let error as AdminError {
            let port = PortDiagnosis(address: address, ip: ip, access: access, transport: transport)
            let cause = mayProbe ? port.cause(hasTimedOut: hasTimedOut) : nil
            throw cause.map { AdminError($0, cause: .connection) } ?? error
        }
        hasLoggedIn = needsLogin && reply.error == nil
        guard let error = reply.error else { return }
        if ErrorKind(error) == .noPassword { throw AdminError("\(address) needs a password.", cause: .access) }
        if ErrorKind(error) == .wrongPassword {
            let doubt = access.password.flatMap(SavedText.likelyMistake(inSecret:)).map { " The password \($0)." }
            throw AdminError(
                "\(address) refuses the password of the user \(access.user ?? "default").\(doubt ?? "")",
                cause: .access
            )
        }
        // A password that the node does not need is harmless, and old servers lack HELLO.
        guard access.requiresLogin || ErrorKind(error) == .protectedMode || ErrorKind(error) == .tooManyClients else {
            return
        }
        throw AdminError(
            "\(address) refuses the connection: \(error.prefix { $0 != "." }).",
            cause: .connection,
            refusal: reply.errorKind
        )
    }
}
