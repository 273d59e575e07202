// Commands about the client's own connection: HELLO, AUTH and RESET.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer

enum ConnectionCommands {
    static let all = [hello, auth, reset]

    static let auth = Command(
        "auth",
        "Authenticates this connection.",
        arity: .atLeast(2),
        flags: [.noscript, .loading, .stale, .fast, .noAuth, .allowBusy],
        group: .connection,
        since: "1.0.0",
        history: ["6.0.0": "Takes a user's name before the password."],
        complexity: "O(N) where N is the number of passwords defined for the user",
        scope: .nothing,
        syntax: "[<username@6.0.0>] <password>",
        secrets: .from(1)
    ) { call throws(CommandError) in
        guard call.arguments.count <= 3 else { throw .syntax }
        if call.arguments.count == 2, call.node.defaultUser.acceptsAnyPassword {
            throw .text(
                """
                ERR AUTH <password> called without any password configured for the default user. Are you sure your \
                configuration is correct?
                """
            )
        }
        if call.arguments.count == 3, !call.executor.isRouted,
            call.arguments[1].array.elementsEqual(InternalSecret.userName.utf8)
        {
            return try MigrationTaskCommands.authenticateRedis(call, secret: call.arguments[2])
        }
        let user = call.arguments.count == 3 ? call.arguments[1].array : User.defaultName
        try authenticate(call, user: user, password: call.arguments[call.arguments.count - 1])
        call.reply.ok()
    }

    /// Authenticates the client, or throws WRONGPASS or NOPERM.
    ///
    /// A change of users looks only at a client's present user. So that user must have the rights to all that the client
    /// listens to.
    private static func authenticate(_ call: Call, user name: [UInt8], password: Bytes) throws(CommandError) {
        guard let user = call.node.user(named: name), user.accepts(password.array) else {
            call.executor.access.logDenial("auth", of: call.arguments[0].array, userName: name, call.session)
            throw .text("WRONGPASS invalid username-password pair or user is disabled.")
        }
        guard call.executor.access.mayKeepSubscriptions(of: call.session, as: user) else {
            throw .text("NOPERM The user has no permissions to access a channel of this connection. Unsubscribe first")
        }
        if call.session.obstacles.contains(.onlyListens),
            user.denial(of: ObservationCommands.monitor, call.arguments, database: call.database) != nil
        {
            throw .text("NOPERM The user has no permissions to run the 'monitor' command. Send RESET first")
        }
        call.session.setUser(user, isAuthenticated: true)
    }

    static let hello = Command(
        "hello",
        "Returns information about the server, and selects RESP2 or RESP3.",
        arity: .atLeast(1),
        flags: [.noscript, .loading, .stale, .fast, .noAuth, .allowBusy],
        group: .connection,
        since: "6.0.0",
        history: [
            "8.1.0": "Shows `availability_zone` if the directive is set.",
            "6.2.0": "`protover` is optional. Without it, the protocol does not change.",
        ],
        scope: .nothing,
        syntax: "[arguments{<protover:integer> [AUTH auth{<username> <password>}] [SETNAME <clientname>]}]",
        secrets: .after("AUTH", count: 2)
    ) { call throws(CommandError) in
        let (arguments, session) = (call.arguments, call.session)
        var version = Int64(session.version)
        if arguments.count > 1 {
            version = try call.integer(1, orThrow: .text("ERR Protocol version is not an integer or out of range"))
            guard version == 2 || version == 3 else { throw .text("NOPROTO unsupported protocol version") }
        }
        var name: Bytes?
        var login: (user: [UInt8], password: Bytes)?
        var index = 2
        while index < arguments.count {
            let left = arguments.count - 1 - index
            if arguments[index].isWord("AUTH"), left >= 2 {
                let (user, password) = (arguments[index + 1].array, arguments[index + 2])
                // Redis 7.0 changes the user even if a later option is invalid.
                if call.followsRedis70 {
                    try authenticate(call, user: user, password: password)
                } else {
                    login = (user, password)
                }
                index += 3
            } else if arguments[index].isWord("SETNAME"), left >= 1 {
                name = arguments[index + 1]
                try ClientCommands.checkName(arguments[index + 1])
                index += 2
            } else {
                return call.reply.error("ERR Syntax error in HELLO option '\(arguments[index].text)'")
            }
        }
        if let login { try authenticate(call, user: login.user, password: login.password) }
        guard session.isAuthenticated else {
            throw .text(
                """
                NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH \
                <user> <pass> option can be used to authenticate the client and select the RESP protocol version at \
                the same time
                """
            )
        }
        if let name { session.name = name.array }
        session.version = UInt8(version)
        call.reply.version = session.version
        if version == 2, let client = call.client { call.worker.unsubscribeFromTopology(client) }
        replyHello(call)
    }

    private static func replyHello(_ call: Call) {
        let reply = call.reply
        let zone = call.configuration.availabilityZone
        // The field `topology` exists only in Apus. With this hash, a client can check whether its slot map is current.
        let isGateway = call.executor.isRouted
        let topology = isGateway ? nil : call.executor.slotMap?.topologyText
        reply.map(7 + (zone.isEmpty ? 0 : 1) + (topology == nil ? 0 : 1))
        reply.bulk("server")
        reply.bulk("redis")
        reply.bulk("version")
        reply.bulk(call.configuration.compatibleVersion.text)
        reply.bulk("proto")
        reply.integer(Int(reply.version))
        reply.bulk("id")
        reply.integer(call.session.id)
        reply.bulk("mode")
        reply.bulk(call.isClusterEnabled && !isGateway ? "cluster" : "standalone")
        reply.bulk("role")
        reply.bulk(call.node.replication.primary == nil || isGateway ? "master" : "replica")
        reply.bulk("modules")
        ModuleCommands.reply(call.followsRedis88 ? call.executor.core.table.modules : [], to: reply)
        if !zone.isEmpty {
            reply.bulk("availability_zone")
            reply.bulk(zone)
        }
        if let topology {
            reply.bulk("topology")
            reply.bulk(topology)
        }
    }

    static let reset = Command(
        "reset",
        "Resets the state of this connection.",
        arity: .exactly(1),
        flags: [.noscript, .loading, .stale, .fast, .noAuth, .allowBusy, .transactional],
        traits: .forSubscribers,
        group: .connection,
        since: "6.2.0",
        scope: .nothing
    ) { call throws(CommandError) in
        let session = call.session
        if let client = call.client, client.isSynchronized || client.sendsChanges {
            throw .text("ERR can only reset normal client connections")
        }
        call.executor.endTransaction(session)
        call.executor.broker.endSubscriptions(of: session)
        if session.tracking != nil { call.executor.tracker.setTracking(nil, for: session) }
        if let client = call.client {
            call.worker.removeMonitor(client)
            call.worker.unsubscribeFromTopology(client)
        }
        session.obstacles = []
        call.worker.resetUser(of: session)
        session.database = 0
        call.database = 0
        session.version = 2
        call.reply.version = 2
        session.name = []
        try call.withFieldsets { $0 = Fieldsets() }
        session.isReadOnly = false
        session.isNoEvict = false
        session.isNoTouch = false
        call.notesAccess = true
        session.replyMode = .on
        call.reply.simple("RESET")
    }
}
