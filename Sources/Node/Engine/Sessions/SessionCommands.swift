// PING, ECHO, QUIT and SELECT. They need only the session, and are too frequent for a floor that is built for size.

package import ApusCommands
internal import ApusProtocol

package enum SessionCommands {
    package static let all = [ping, echo, quit, select]

    static let ping = Command(
        "ping",
        "Replies with PONG, or with the given message.",
        arity: .atLeast(1),
        flags: .fast,
        traits: [.forSubscribers, .reportsDiskFailure],
        group: .connection,
        since: "1.0.0",
        tips: ["request_policy:all_shards", "response_policy:all_succeeded"],
        scope: .nothing,
        syntax: "[<message>]"
    ) { call throws(CommandError) in
        switch call.arguments.count {
        case 1...2 where call.session.isSubscriber && call.session.version == 2:
            // A RESP2 subscriber expects messages, so the reply has the form of a Pub/Sub message of the type "pong".
            call.reply.array(2)
            call.reply.bulk("pong")
            if call.arguments.count == 2 { call.reply.bulk(call.arguments[1]) } else { call.reply.bulk("") }
        case 1: call.reply.simple("PONG")
        case 2:
            if call.executor.isReplaying { try call.executor.follow(record: call.arguments[1]) }
            call.reply.bulk(call.arguments[1])
        default: throw .wrongArity
        }
    }

    static let echo = Command(
        "echo",
        "Replies with the given message.",
        arity: .exactly(2),
        flags: [.loading, .stale, .fast],
        group: .connection,
        since: "1.0.0",
        scope: .nothing,
        syntax: "<message>"
    ) { call throws(CommandError) in
        call.reply.bulk(call.arguments[1])
    }

    static let quit = Command(
        "quit",
        "Closes the connection after the reply.",
        arity: .atLeast(1),
        flags: [.noscript, .loading, .stale, .fast, .noAuth, .allowBusy, .transactional],
        traits: .forSubscribers,
        group: .connection,
        since: "1.0.0",
        scope: .nothing
    ) { call throws(CommandError) in
        call.session.obstacles.insert(.closing)
        call.reply.ok()
    }

    static let select = Command(
        "select",
        "Selects the database for the following commands.",
        arity: .exactly(2),
        flags: [.loading, .stale, .fast],
        traits: [.selectsDatabase, .namesOnlyDatabases],
        group: .connection,
        since: "1.0.0",
        scope: .nothing,
        syntax: "<index:integer>"
    ) { call throws(CommandError) in
        let index = try call.integer32(1)
        if call.hasOneClusterDatabase, index != 0 { throw .text("ERR SELECT is not allowed in cluster mode") }
        guard index >= 0, index < call.selectableDatabaseCount else { throw .databaseOutOfRange }
        call.session.database = index
        call.database = index
        call.reply.ok()
    }
}
