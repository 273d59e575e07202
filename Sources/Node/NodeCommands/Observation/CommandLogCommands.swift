// COMMANDLOG, which shows slow commands, large requests and large replies. SLOWLOG uses the same code.

internal import ApusCommands
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol
internal import ApusServer

enum CommandLogCommands {
    static let all = [
        Command(
            "commandlog",
            "A container for commands about the logs of slow and large commands.",
            group: .server,
            since: "8.1.0",
            subcommands: [get, length, reset]
        )
    ]

    private static let flags: CommandFlags = [.admin, .loading, .stale]
    private static let kindSyntax = "type(SLOW | LARGE-REQUEST | LARGE-REPLY | SLOW-REQUEST)"

    static let get = Command(
        "commandlog|get",
        "Returns the latest entries of a log. -1 returns all.",
        arity: .exactly(4),
        flags: flags,
        group: .server,
        since: "8.1.0",
        complexity: "O(N) where N is the number of entries returned",
        tips: ["request_policy:all_nodes", "nondeterministic_output"],
        scope: .nothing,
        syntax: "<count:integer> " + kindSyntax
    ) { call throws(CommandError) in
        guard let limit = parseInteger(call.arguments[2]), limit >= -1 else {
            throw .text("ERR count should be greater than or equal to -1")
        }
        show(try kind(call.arguments[3]), limit: limit, call)
    }

    static let length = Command(
        "commandlog|len",
        "Returns how many entries a log contains.",
        arity: .exactly(3),
        flags: flags,
        group: .server,
        since: "8.1.0",
        tips: ["request_policy:all_nodes", "response_policy:agg_sum", "nondeterministic_output"],
        scope: .nothing,
        syntax: kindSyntax
    ) { call throws(CommandError) in
        count(try kind(call.arguments[2]), call)
    }

    static let reset = Command(
        "commandlog|reset",
        "Removes all entries from a log.",
        arity: .exactly(3),
        flags: flags,
        group: .server,
        since: "8.1.0",
        complexity: "O(N) where N is the number of entries in the log",
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        scope: .nothing,
        syntax: kindSyntax
    ) { call throws(CommandError) in
        clear(try kind(call.arguments[2]), call)
    }

    /// Replies with the newest `limit` entries from the logs of all workers. A `limit` of −1 means the configured
    /// length of the log, which is also the maximum.
    static func show(_ kind: CommandLog.Kind, limit: Int64, _ call: Call) {
        let most = min(limit < 0 ? .max : Int(limit), kind.length(in: call.configuration))
        if call.wantsShare { return ClusterLog.writeShare(of: kind, limit: most, call) }
        if call.seesCluster {
            return call.askMembers { Reply.array(Array(ClusterLog.merged($0).prefix(most))).write(to: $1) }
        }
        call.askWorkers {
            $0.executor.logger.commandLog(kind)
        } _: { entries, reply in
            write(Array(entries.joined().sorted { $0.number > $1.number }.prefix(most)), to: reply)
        }
    }

    static func count(_ kind: CommandLog.Kind, _ call: Call) {
        let most = kind.length(in: call.configuration)
        if call.wantsShare { return ClusterLog.writeShare(of: kind, limit: most, call) }
        if call.seesCluster { return call.askMembers { $1.integer(min(ClusterLog.merged($0).count, most)) } }
        call.askWorkers {
            $0.executor.logger.commandLog(kind).count
        } _: { counts, reply in
            reply.integer(min(counts.reduce(0, +), most))
        }
    }

    static func clear(_ kind: CommandLog.Kind, _ call: Call) {
        call.askWorkers {
            $0.executor.logger.clearCommandLog(kind)
        } _: { _, reply in
            reply.ok()
        }
    }

    private static func write(_ entries: [CommandLog.Entry], to reply: ReplyBuffer) {
        reply.array(entries.count)
        for entry in entries {
            reply.array(entry.details.isEmpty ? 6 : 7)
            reply.integer(entry.number)
            reply.integer(entry.unixMicroseconds / 1_000_000)
            writeCommand(of: entry, to: reply)
        }
    }

    /// Writes the elements of an entry that follow its id and its time.
    static func writeCommand(of entry: CommandLog.Entry, to reply: ReplyBuffer) {
        reply.integer(entry.amount)
        reply.array(entry.arguments.count)
        for argument in entry.arguments { argument.withBytes { reply.bulk($0) } }
        reply.bulk(entry.address)
        entry.clientName.withBytes { reply.bulk($0) }
        if !entry.details.isEmpty { Reply.array(entry.details.map { .string(Array($0.utf8)) }).write(to: reply) }
    }

    private static func kind(_ word: Bytes) throws(CommandError) -> CommandLog.Kind {
        guard let kind = CommandLog.Kind(rawValue: word.text.lowercased()) else {
            throw .text("ERR type should be one of the following: slow, large-request, large-reply")
        }
        return kind
    }
}
