// A blocking connection to a node of Apus, Redis or Valkey. It speaks RESP2, which all versions know.

internal import ApusConfiguration
package import ApusProtocol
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
    var timeoutMilliseconds: Int

    private let transport: Transport
    private let replyByteLimit: Int
    private var parser = ReplyParser()
    private var buffer = [UInt8](repeating: 0, count: 64 << 10)
    private var database = 0
    private var hasTimedOut = false

    private static let connectingMilliseconds = 5000

    /// Connects and logs in.
    package init(to address: NodeAddress, _ access: Access) throws {
        self.address = address
        timeoutMilliseconds = min(access.timeoutMilliseconds, Self.connectingMilliseconds)
        replyByteLimit = access.replyByteLimit
        let routed = try access.route(address)
        if let routed {
            (transport, ip) = (routed, address.host)
        } else {
            (transport, ip) = try Self.open(address, access.connector, milliseconds: timeoutMilliseconds)
        }
        try transport.expect(access.serverName ?? address.host, isChecked: access.checksName)
        try logIn(access, mayProbe: routed == nil)
        timeoutMilliseconds = access.timeoutMilliseconds
    }

    deinit { transport.close() }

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
            return zip(try exchange(requests), requests).map { reply, request in
                guard let error = reply.error, error.hasPrefix("ERR Protocol error"), let limits = request.sizeLimits
                else { return reply }
                return .error("\(error). \(limits)")
            }
        } catch let error as AdminError where error.cause == .connection {
            guard !hasTimedOut, let limits = requests.lazy.compactMap(\.sizeLimits).first else { throw error }
            throw AdminError("\(error) \(limits)", cause: .connection)
        }
    }

    private func exchange(_ requests: [Request]) throws -> [Reply] {
        var (bytes, replies) = ([UInt8](), [Reply]())
        for request in requests { request.encode(into: &bytes) }
        var (sentCount, receivedCount) = (0, 0)
        isBroken = true
        while replies.count < requests.count {
            // A server may stop reading until its replies are read, so sending and receiving take turns.
            sentCount += try send(bytes, from: sentCount)
            guard let piece = try receiveNow() else {
                try wait(for: sentCount < bytes.count || transport.waitsForRoom ? POLLIN | POLLOUT : POLLIN)
                continue
            }
            receivedCount += piece.count
            guard receivedCount <= replyByteLimit else {
                throw AdminError("The reply of \(address) is larger than \(replyByteLimit >> 20) MiB.")
            }
            parser.append(piece)
            while replies.count < requests.count, let reply = try nextReply() { replies.append(reply) }
        }
        isBroken = false
        return replies
    }

    /// Throws if `reply` is an error.
    func checked(_ reply: Reply, of request: Request) throws -> Reply {
        guard let error = reply.error else { return reply }
        let cause: AdminError.Cause = ["NOPERM", "NOAUTH"].contains(where: error.hasPrefix) ? .access : .other
        throw AdminError("\(address) refuses \(request.title): \(error)", cause: cause)
    }

    /// Selects a database, unless it is selected.
    package func select(_ database: Int) throws {
        guard database != self.database else { return }
        try call("SELECT", database)
        self.database = database
    }

    /// Returns the fields of INFO.
    package func info(_ section: String = "default") throws -> InfoFields { InfoFields(try call("INFO", section)) }

    // MARK: Bytes

    /// Sends a request to which the server gives no reply, or none in RESP.
    func post(_ request: Request) throws {
        var (bytes, sentCount) = ([UInt8](), 0)
        request.encode(into: &bytes)
        while sentCount < bytes.count {
            try wait(for: POLLOUT)
            sentCount += try send(bytes, from: sentCount)
        }
    }

    /// Returns the bytes that arrive within `milliseconds`; nil if there are none.
    func receive(within milliseconds: Int32) throws -> ArraySlice<UInt8>? {
        if let piece = try receiveNow() { return piece }
        try? Socket.wait(for: POLLIN, of: transport.file, milliseconds: milliseconds)
        return try receiveNow()
    }

    private func receiveNow() throws -> ArraySlice<UInt8>? {
        while true {
            let count = transport.receive(into: &buffer)
            if count > 0 { return buffer[..<count] }
            if count < 0, errno == EAGAIN { return nil }
            guard count < 0, errno == EINTR else { throw lost() }
        }
    }

    private func send(_ bytes: [UInt8], from offset: Int) throws -> Int {
        guard offset < bytes.count else { return 0 }
        let count = bytes.withBytes { transport.send($0[offset..<$0.count]) }
        // After a failed write, the next read finds the server's last words, or the end.
        guard count < 0, errno != EAGAIN, errno != EINTR else { return max(0, count) }
        return bytes.count - offset
    }

    private func nextReply() throws -> Reply? {
        do { return try parser.next() } catch {
            throw AdminError(
                "\(address) does not speak the protocol of Redis. Is it the port for clients?",
                cause: .connection
            )
        }
    }

    private func wait(for events: Int32) throws {
        do {
            try Socket.wait(for: events, of: transport.file, milliseconds: Int32(clamping: timeoutMilliseconds))
        } catch {
            hasTimedOut = true
            throw AdminError(
                "\(address) has not answered for \(timeoutMilliseconds / 1000) seconds.",
                cause: .connection
            )
        }
    }

    private func lost() -> AdminError {
        let reason = transport.encryptionFailure.map { ": \($0)" } ?? ""
        return AdminError("\(address) has closed the connection\(reason).", cause: .connection)
    }

    // MARK: Opening

    private static func open(_ address: NodeAddress, _ connector: Connector, milliseconds: Int) throws -> (
        Transport, String
    ) {
        var reason = "its name is not known"
        for ip in Socket.addresses(of: address.host) {
            do throws(SystemError) {
                return (try connector.connect(host: ip, port: address.port, within: Int32(milliseconds)), ip)
            } catch {
                reason = error.reason
            }
        }
        throw AdminError("Cannot reach \(address): \(reason).", cause: .connection)
    }

    private func logIn(_ access: Access, mayProbe: Bool) throws {
        let needsLogin = access.password != nil || access.user != nil
        let login = Request(["AUTH"] + (access.user.map { [$0] } ?? []) + [access.password ?? []])
        let reply: Reply
        do { reply = try pipeline([needsLogin ? login : ["HELLO", 2]])[0] } catch let error as AdminError {
            let port = PortDiagnosis(address: address, ip: ip, access: access, transport: transport)
            let cause = mayProbe ? port.cause(hasTimedOut: hasTimedOut) : nil
            throw cause.map { AdminError($0, cause: .connection) } ?? error
        }
        hasLoggedIn = needsLogin && reply.error == nil
        guard let error = reply.error else { return }
        if error.hasPrefix("NOAUTH") { throw AdminError("\(address) needs a password.", cause: .access) }
        if error.hasPrefix("WRONGPASS") {
            let doubt = access.password.flatMap(SavedText.likelyMistake(inSecret:)).map { " The password \($0)." }
            throw AdminError(
                "\(address) refuses the password of the user \(access.user ?? "default").\(doubt ?? "")",
                cause: .access
            )
        }
        // A password that the node does not need is harmless, and old servers lack HELLO.
        guard access.requiresLogin || error.hasPrefix("DENIED") || error.hasPrefix("ERR max number") else { return }
        throw AdminError("\(address) refuses the connection: \(error.prefix { $0 != "." }).", cause: .connection)
    }
}
