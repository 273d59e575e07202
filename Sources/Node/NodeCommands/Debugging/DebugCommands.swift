// DEBUG, for tests and troubleshooting. It requires `enable-debug-command`.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusFeatures
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import ApusSystem
internal import ApusTransactions
internal import Glibc
internal import Synchronization

enum DebugCommands {
    static let all = [debug]

    static let flags: CommandFlags = [.admin, .noscript, .loading, .stale, .protected]

    static let debug = Command(
        "debug",
        "A container for commands that test and inspect the server.",
        flags: flags,
        group: .server,
        since: "1.0.0",
        status: .system,
        subcommands: [
            sleep, error, object, setActiveExpire, log, protocols, populate, changeReplicationID,
            digest, digestValue, segfault, reload, loadLog, skipChecksums, allowInScripts, flushSleep, rewriteAll,
            losePackets, closeOnDrop, stringSizes, tableSizes,
            closeLinks, replicate, pauseTicks, packedThreshold, allocatorFigure, allocatorAction, skipReservations,
            skipAges,
        ]
    )

    static let sleep = Command(
        "debug sleep",
        "Blocks the server for a number of seconds.",
        arity: .exactly(3),
        flags: flags,
        traits: .forDebuggingScripts,
        group: .server,
        since: "1.0.0",
        scope: .everything,
        syntax: "<seconds:double>"
    ) { call throws(CommandError) in
        guard let seconds = Double(call.arguments[2].text), seconds >= 0, seconds < 1e6 else { throw .notAFloat }
        let end = Clock.monotonicNanoseconds() + Int64(seconds * 1e9)
        let sleep: @Sendable (Executor) -> Void = { _ in
            while case let left = end - Clock.monotonicNanoseconds(), left > 0 {
                usleep(UInt32(min(left / 1000, 100_000)))
            }
        }
        // Tests for Redis 7.0 expect that no connection is served meanwhile.
        for other in 0..<call.node.core.workerCount where call.followsRedis70 && other != call.worker.index {
            call.node.core.post(.performWithoutKeys(sleep), to: other)
        }
        sleep(call.executor)
        call.reply.ok()
    }

    static let error = Command(
        "debug error",
        "Replies with this text as an error.",
        arity: .exactly(3),
        flags: flags,
        group: .server,
        since: "1.0.0",
        scope: .nothing,
        syntax: "<string>"
    ) { call throws(CommandError) in
        call.reply.error("", quoting: call.arguments[2])
    }

    static let replicate = Command(
        "debug replicate",
        "Sends a command to the replicas without running it.",
        arity: .atLeast(3),
        flags: flags,
        group: .server,
        since: "7.0.0",
        scope: .nothing,
        syntax: "<string>..."
    ) { call throws(CommandError) in
        call.node.storage.changeLog.append(words: call.arguments.from(2).arrays.map(\.text))
        call.node.storage.changeLog.noteUnloggedChange()
        call.node.core.wake(workers: call.node.storage.changeLog.readingWorkers)
        call.reply.ok()
    }

    static let setActiveExpire = Command(
        "debug set-active-expire",
        "Switches the active deletion of expired keys on or off.",
        arity: .exactly(3),
        flags: flags,
        routing: .shards(.agreement),
        group: .server,
        since: "1.0.0",
        scope: .everything,
        syntax: "<flag:integer>"
    ) { call throws(CommandError) in
        let isOn = try call.integer(2) != 0
        for keyspace in call.keyspaces { keyspace.isActiveExpiryEnabled = isOn }
        call.reply.ok()
    }

    static let losePackets = Command(
        "debug drop-cluster-packet-filter",
        "Drops incoming cluster packets of one type. -1 drops none, -2 all.",
        arity: .exactly(3),
        flags: flags,
        group: .server,
        since: "7.0.0",
        scope: .nothing,
        syntax: "<packet-type:integer>"
    ) { call throws(CommandError) in
        let number = try call.integer(2, in: -2...Int64(UInt16.max))
        try call.administer { context in
            context.state.droppedPackets =
                switch number {
                case -1: nil
                case -2: .all
                default: .type(UInt16(number))
                }
        }
    }

    static let closeOnDrop = Command(
        "debug close-cluster-link-on-packet-drop",
        "Sets whether a packet that DROP-CLUSTER-PACKET-FILTER drops also closes its link.",
        arity: .exactly(3),
        flags: flags,
        group: .server,
        since: "8.0.0",
        scope: .nothing,
        syntax: "<flag:integer>"
    ) { call throws(CommandError) in
        let closes = try call.integer(2) != 0
        try call.administer { $0.state.closesLinkOnDrop = closes }
    }

    static let closeLinks = Command(
        "debug clusterlink",
        "Closes the cluster links to another node, from it, or both.",
        arity: .exactly(5),
        flags: flags,
        group: .server,
        since: "7.0.6",
        scope: .nothing,
        syntax: "KILL direction(TO | FROM | ALL) <node-id>"
    ) { call throws(CommandError) in
        guard call.arguments[2].isWord("KILL") else { throw .subcommandSyntax }
        let directions: [ClusterLink.Direction]
        if call.arguments[3].isWord("TO") {
            directions = [.outbound]
        } else if call.arguments[3].isWord("FROM") {
            directions = [.inbound]
        } else if call.arguments[3].isWord("ALL") {
            directions = [.outbound, .inbound]
        } else {
            return call.reply.error("ERR Unknown direction ", quoting: call.arguments[3])
        }
        let name = call.arguments[4].text
        try call.administer { context throws(ClusterError) in
            guard let id = NodeID(name) else { throw .unknownNode(name) }
            try context.state.closeLinks(of: id, directions, at: context.now)
        }
    }

    static let pauseTicks = Command(
        "debug pause-cron",
        "Stops the periodic work of all workers (1), or continues it (0).",
        arity: .exactly(3),
        flags: flags,
        group: .server,
        since: "7.0.0",
        scope: .nothing,
        syntax: "<mode:integer>"
    ) { call throws(CommandError) in
        call.node.areTicksPaused.store(try call.integer(2) != 0, ordering: .relaxed)
        call.reply.ok()
    }

    static let packedThreshold = Command(
        "debug quicklist-packed-threshold",
        "Sets from which size on a list element gets a node of its own. 0 restores the default.",
        arity: .exactly(3),
        flags: flags,
        routing: .shards(.agreement),
        group: .server,
        since: "7.0.0",
        scope: .everything,
        syntax: "<size>"
    ) { call throws(CommandError) in
        guard let size = memorySize(call.arguments[2].array), size < 1 << 32 - 1 << 20 else {
            throw .text("ERR argument must be a memory value bigger than 1 and smaller than 4gb")
        }
        for keyspace in call.keyspaces { keyspace.limits.listAloneByteCount = size == 0 ? .max : Int(size) }
        call.reply.ok()
    }

    static let log = Command(
        "debug log",
        "Writes a line to the log.",
        arity: .exactly(3),
        flags: flags,
        group: .server,
        since: "7.0.0",
        scope: .nothing,
        syntax: "<message>"
    ) { call throws(CommandError) in
        call.node.log.warning("DEBUG LOG: \(call.arguments[2].text)")
        call.reply.ok()
    }

    static let populate = Command(
        "debug populate",
        "Creates many keys.",
        arity: .atLeast(3),
        flags: flags,
        group: .server,
        since: "1.0.0",
        scope: .everything,
        syntax: "<count:integer> [<prefix>] [<size:integer>]"
    ) { call throws(CommandError) in
        guard call.arguments.count <= 5 else { throw .syntax }
        let count = try call.integer(2, in: 0...(1 << 40))
        let prefix = call.arguments.count > 3 ? call.arguments[3].text : "key"
        let size = call.arguments.count > 4 ? try call.integer(4, in: 0...(1 << 29)) : 0
        for number in 0..<count {
            var value = Array("value:\(number)".utf8)
            if size > 0 {
                value = Array(value.prefix(size)) + [UInt8](repeating: 0, count: max(0, size - value.count))
            }
            Array("\(prefix):\(number)".utf8).withBytes { name in
                let key = call.key(of: name)
                let keyspace = call.keyspace(of: key)
                guard !keyspace.contains(key, in: call.database) else { return }
                call.executor.preserve(key, in: call.database)
                value.withBytes {
                    _ = keyspace.set(key, in: call.database, to: $0)
                    call.propagate("SET", key, $0)
                }
                call.didChange(key)
            }
        }
        call.reply.ok()
    }

    static let rewriteAll = Command(
        "debug config-rewrite-force-all",
        "Writes every directive to the configuration file.",
        arity: .exactly(2),
        flags: flags,
        group: .server,
        since: "7.0.0",
        scope: .everything
    ) { call throws(CommandError) in
        try ConfigCommands.rewrite(call, everything: true)
    }

    // MARK: Protocol types

    static let protocols = Command(
        "debug protocol",
        "Replies with a value of the given protocol type.",
        arity: .exactly(3),
        flags: flags,
        traits: .forDebuggingScripts,
        group: .server,
        since: "6.0.0",
        scope: .nothing,
        syntax: """
            type(STRING | INTEGER | DOUBLE | NULL | ARRAY | SET | MAP | ATTRIB | PUSH | VERBATIM | TRUE | FALSE |
            BIGNUM)
            """
    ) { call throws(CommandError) in
        let (reply, name) = (call.reply, call.arguments[2])
        switch name.text.lowercased() {
        case "string": reply.bulk("Hello World")
        case "integer": reply.integer(12345)
        case "double": reply.double(3.141)
        case "null": reply.null()
        case "true": reply.boolean(true)
        case "false": reply.boolean(false)
        case "verbatim": reply.verbatim("This is a verbatim\nstring")
        case "bignum": reply.bigNumber("1234567999999999999999999999999999999")
        case "array":
            reply.array(3)
            for number in 0..<3 { reply.integer(number) }
        case "set":
            reply.set(3)
            for number in 0..<3 { reply.integer(number) }
        case "map":
            reply.map(3)
            for number in 0..<3 {
                reply.integer(number)
                reply.boolean(number == 1)
            }
        case "attrib":
            guard reply.version == 3 else { return reply.bulk("Some real reply following the attribute") }
            reply.attribute(1)
            reply.bulk("key-popularity")
            reply.array(2)
            reply.bulk("key:123")
            reply.integer(90)
            reply.bulk("Some real reply following the attribute")
        case "push":
            guard reply.version == 3 else { throw .text("ERR RESP2 is not supported by this command") }
            reply.push(2)
            reply.bulk("server-cpu-usage")
            reply.integer(42)
            reply.bulk("Some real reply following the push reply")
        default:
            throw .text(
                """
                ERR Wrong protocol type name. Please use one of the following: \
                string|integer|double|null|array|set|map|attrib|push|verbatim|true|false
                """
            )
        }
    }

    static let allowInScripts = Command(
        "debug set-disable-deny-scripts",
        "Sets whether scripts may run CLIENT LIST and DEBUG PROTOCOL, OBJECT and SLEEP.",
        arity: .exactly(3),
        flags: flags,
        group: .server,
        since: "7.0.0",
        scope: .nothing,
        syntax: "<flag:integer>"
    ) { call throws(CommandError) in
        call.node.core.scripts.allowsDebugging = try call.integer(2) != 0
        call.reply.ok()
    }

    static let skipAges = Command(
        "debug skip-ages",
        "Sets whether reads hide that their keys have just changed, which takes the isolation from reads across shards.",
        arity: .exactly(3),
        flags: flags,
        group: .server,
        since: "7.0.0",
        scope: .nothing,
        syntax: "<flag:integer>"
    ) { call throws(CommandError) in
        call.node.core.keyAges.mute(try call.integer(2) != 0)
        call.reply.ok()
    }

    static let skipReservations = Command(
        "debug skip-reservations",
        "Sets whether commands ignore reserved keys, which takes the isolation from transactions across shards.",
        arity: .exactly(3),
        flags: flags,
        group: .server,
        since: "7.0.0",
        scope: .nothing,
        syntax: "<flag:integer>"
    ) { call throws(CommandError) in
        call.node.core.transactions.skipLocks(try call.integer(2) != 0)
        call.reply.ok()
    }

    static let segfault = Command(
        "debug segfault",
        "Not available: Apus does not crash on request.",
        arity: .atLeast(2),
        flags: flags,
        group: .server,
        since: "1.0.0",
        scope: .nothing
    ) { call throws(CommandError) in
        throw .text("ERR DEBUG SEGFAULT is not available: Apus does not crash on request")
    }

    static let changeReplicationID = Command(
        "debug change-repl-id",
        "Begins a new replication history, so that replicas need a snapshot when they connect again.",
        arity: .exactly(2),
        flags: flags,
        group: .server,
        since: "4.0.0",
        scope: .everything
    ) { call throws(CommandError) in
        call.node.storage.changeLog.renameHistory(isIntact: true)
        call.reply.ok()
    }

    // MARK: Digests

    static let digest = Command(
        "debug digest",
        "Returns a digest of all data, as Redis and Valkey do. With WITHTIMES, it also covers the times of expiries.",
        arity: .atLeast(2),
        flags: flags,
        group: .server,
        since: "1.0.0",
        scope: .allValues,
        syntax: "[WITHTIMES]"
    ) { call throws(CommandError) in
        let includesTimes = call.arguments.count == 3 && call.arguments[2].isWord("WITHTIMES")
        guard includesTimes || call.arguments.count == 2 else { throw .wrongArity }
        var sum = DataDigest(includesTimes: includesTimes)
        let keyspaces = call.keyspaces
        for database in 0..<call.databaseCount { sum.add(database: database, of: keyspaces) }
        call.reply.simple(sum.text)
    }

    static let digestValue = Command(
        "debug digest-value",
        "Returns digests of the values of keys.",
        arity: .atLeast(2),
        keys: .all(from: 2, [.readOnly]),
        flags: flags,
        group: .server,
        since: "1.0.0",
        syntax: "<key:key>..."
    ) { call throws(CommandError) in
        call.reply.array(call.arguments.count - 2)
        for index in 2..<call.arguments.count {
            let key = call.key(index)
            let keyspace = call.keyspace(of: key)
            var digest = DataDigest()
            if let entry = keyspace.lookUp(key, in: call.database, touching: false) {
                digest.add(valueOf: entry, in: keyspace)
            }
            call.reply.simple(digest.text)
        }
    }
}
