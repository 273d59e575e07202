// CLIENT, which shows and controls the connections of the node.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import ApusTransactions
internal import Synchronization

enum ClientCommands {
    static let all = [client]

    static let client: Command = Command(
        "client",
        "A container for commands about client connections.",
        traits: .keepsCaching,
        group: .connection,
        since: "2.4.0",
        helpSince: "5.0.0",
        helpCategories: ["connection"],
        subcommands: [
            id, info, list, kill, setName, getName, setInfo, noEvict, noTouch, replies, pause, unpause, unblock,
            importSource, capabilities, maintenanceNotifications,
        ] + trackingCommands
    )

    private static let ordinary: CommandFlags = [.noscript, .loading, .stale]
    private static let administrative: CommandFlags = [.admin, .noscript, .loading, .stale]

    static let id = Command(
        "client|id",
        "Returns the number of this connection.",
        arity: .exactly(2),
        flags: ordinary,
        group: .connection,
        since: "5.0.0",
        scope: .nothing
    ) { call throws(CommandError) in
        call.reply.integer(call.session.id)
    }

    static let info = Command(
        "client|info",
        "Shows information about this connection.",
        arity: .exactly(2),
        flags: [.noscript, .loading, .stale],
        group: .connection,
        since: "6.2.0",
        tips: ["nondeterministic_output"],
        scope: .nothing
    ) { call throws(CommandError) in
        call.reply.verbatim(call.session.summary(now: call.executor.now) + "\n")
    }

    // MARK: Names

    /// Throws unless a client name is printable ASCII without spaces. Spaces separate the fields in CLIENT LIST.
    static func checkName(_ name: Bytes) throws(CommandError) {
        guard isPrintable(name) else {
            throw .text("ERR Client names cannot contain spaces, newlines or special characters.")
        }
    }

    private static func isPrintable(_ text: Bytes) -> Bool {
        (0..<text.count).allSatisfy { text[$0] >= UInt8(ascii: "!") && text[$0] <= UInt8(ascii: "~") }
    }

    static let setName = Command(
        "client|setname",
        "Sets the name of this connection.",
        arity: .exactly(3),
        flags: ordinary,
        group: .connection,
        since: "2.6.9",
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        scope: .nothing,
        syntax: "<connection-name>"
    ) { call throws(CommandError) in
        try checkName(call.arguments[2])
        call.session.name = call.arguments[2].array
        call.reply.ok()
    }

    static let getName = Command(
        "client|getname",
        "Returns the name of this connection.",
        arity: .exactly(2),
        flags: ordinary,
        group: .connection,
        since: "2.6.9",
        scope: .nothing
    ) { call throws(CommandError) in
        if call.session.name.isEmpty { return call.reply.null() }
        call.session.name.withBytes { call.reply.bulk($0) }
    }

    static let setInfo = Command(
        "client|setinfo",
        "Sets the name or version of the client library for this connection.",
        arity: .exactly(4),
        flags: ordinary.union(.allowBusy),
        group: .connection,
        since: "7.2.0",
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        scope: .nothing,
        syntax: "attr(LIB-NAME <libname> | LIB-VER <libver>)"
    ) { call throws(CommandError) in
        let (field, value) = (call.arguments[2], call.arguments[3])
        let isName = field.isWord("LIB-NAME")
        guard isName || field.isWord("LIB-VER") else {
            return call.reply.error("ERR Unrecognized option '\(field.text)'")
        }
        guard isPrintable(value) else {
            return call.reply.error("ERR \(field.text) cannot contain spaces, newlines or special characters.")
        }
        if isName { call.client?.libraryName = value.array } else { call.client?.libraryVersion = value.array }
        call.reply.ok()
    }

    // MARK: Switches

    static let noEvict = Command(
        "client|no-evict",
        "Protects this connection from the eviction of clients, or ends the protection.",
        arity: .exactly(3),
        flags: [.admin, .noscript, .loading, .stale],
        group: .connection,
        since: "7.0.0",
        scope: .nothing,
        syntax: "enabled(ON | OFF)"
    ) { call throws(CommandError) in
        call.session.isNoEvict = try isOn(call.arguments[2])
        call.reply.limit = call.executor.settings.replyByteLimit(of: call.session)
        call.reply.ok()
    }

    static let noTouch = Command(
        "client|no-touch",
        "Sets whether commands of this connection update the access times of keys.",
        arity: .exactly(3),
        flags: ordinary.union(.allowBusy),
        group: .connection,
        since: "7.2.0",
        scope: .nothing,
        syntax: "enabled(ON | OFF)"
    ) { call throws(CommandError) in
        call.session.isNoTouch = try isOn(call.arguments[2])
        call.notesAccess = !call.session.isNoTouch
        call.reply.ok()
    }

    static let maintenanceNotifications = Command(
        "client|maint_notifications",
        "Sets whether this connection to the gateway gets the push MOVING before its node shuts down or is drained.",
        arity: .atLeast(3),
        flags: ordinary,
        group: .connection,
        since: "8.2.0",
        scope: .nothing,
        syntax: "enabled(ON | OFF) [MOVING-ENDPOINT-TYPE <type>]"
    ) { call throws(CommandError) in
        let arguments = call.arguments
        // Clients try this command when they connect. On other ports, they get the answer of a server that lacks it.
        guard call.executor.isRouted else { return Call.refuseSubcommand(in: arguments, of: client, call.reply) }
        let isWanted = try isOn(arguments[2])
        if arguments.count > 3 {
            let types = ["internal-ip", "internal-fqdn", "external-ip", "external-fqdn", "none"]
            guard arguments.count == 5, arguments[3].text.lowercased() == "moving-endpoint-type",
                types.contains(arguments[4].text.lowercased())
            else { throw .syntax }
        }
        guard !isWanted || call.session.version == 3 else { throw .text("ERR Maintenance notifications need RESP3") }
        guard let connection = call.client, !call.session.isRemote else {
            throw .text("ERR CLIENT MAINT_NOTIFICATIONS cannot be used in a transaction")
        }
        call.worker.setMaintenanceNotifications(isWanted, for: connection)
        call.reply.ok()
    }

    static let importSource = Command(
        "client|import-source",
        "Sets whether this connection sees expired keys in import mode.",
        arity: .exactly(3),
        flags: ordinary,
        group: .connection,
        since: "8.1.0",
        scope: .nothing,
        syntax: "enabled(ON | OFF)"
    ) { call throws(CommandError) in
        guard call.configuration.isImportModeOn || call.arguments[2].isWord("OFF") else {
            throw .text("ERR Server is not in import mode")
        }
        if try isOn(call.arguments[2]) {
            call.session.obstacles.insert(.importSource)
        } else {
            call.session.obstacles.remove(.importSource)
        }
        call.reply.ok()
    }

    static let capabilities = Command(
        "client|capa",
        "Declares what this client can do. With REDIRECT, a replica sends it to the primary.",
        arity: .atLeast(3),
        flags: ordinary.union(.allowBusy),
        group: .connection,
        since: "8.0.0",
        scope: .nothing,
        syntax: "<capability>..."
    ) { call throws(CommandError) in
        for index in 2..<call.arguments.count {
            if call.arguments[index].isWord("REDIRECT") { call.session.followsRedirections = true }
            if call.arguments[index].isWord("DATABASES") { call.session.usesGatewayDatabases = true }
        }
        call.reply.ok()
    }

    private static func isOn(_ word: Bytes) throws(CommandError) -> Bool {
        if word.isWord("ON") { return true }
        guard word.isWord("OFF") else { throw .syntax }
        return false
    }

    static let replies = Command(
        "client|reply",
        "Switches replies on or off, or skips the next one.",
        arity: .exactly(3),
        flags: [.noscript, .loading, .stale],
        group: .connection,
        since: "3.2.0",
        scope: .nothing,
        syntax: "action(ON | OFF | SKIP)"
    ) { call throws(CommandError) in
        let (word, session) = (call.arguments[2], call.session)
        guard call.client?.isSynchronized != true else { return }
        if word.isWord("ON") {
            session.replyMode = .on
            session.obstacles.remove(.repliesOff)
            call.reply.ok()
        } else if word.isWord("OFF") {
            session.replyMode = .off
            session.obstacles.insert(.repliesOff)
        } else if word.isWord("SKIP") {
            guard session.replyMode != .off else { return }
            session.replyMode = .skipNext
            session.obstacles.insert(.repliesOff)
        } else {
            throw .syntax
        }
    }

    // MARK: Pausing

    static let pause = Command(
        "client|pause",
        "Delays the commands of all clients for a time.",
        arity: .atLeast(3),
        flags: administrative,
        traits: .awaitsLongCommands,
        group: .connection,
        since: "2.9.50",
        history: ["6.2.0": "Takes `WRITE` and `ALL`."],
        scope: .everything,
        syntax: "<timeout:integer> [mode@6.2.0(WRITE | ALL)]"
    ) { call throws(CommandError) in
        var mode = Pause.Mode.all
        switch call.arguments.count {
        case 3: break
        case 4 where call.arguments[3].isWord("ALL"): break
        case 4 where call.arguments[3].isWord("WRITE"): mode = .write
        case 4: throw .text("ERR CLIENT PAUSE mode must be WRITE or ALL")
        default: throw .wrongArity
        }
        let time = try call.integer(2, orThrow: .text("ERR timeout is not an integer or out of range"))
        guard time >= 0 else { throw .text("ERR timeout is negative") }
        let (until, overflows) = call.executor.now.addingReportingOverflow(time)
        guard !overflows else { throw .text("ERR timeout is out of range") }
        call.executor.pause(mode, until: until, for: call.wantsShare ? .gateway : .client)
        call.executor.learnConditions()
        guard call.wantsShare else { return call.reply.ok() }
        confirmPause(call.leaveGap(pausesTransaction: false), by: min(until, call.executor.now + 1000), call.executor)
    }

    /// Replies when the transactions across shards that have begun before the pause are done, or at the deadline.
    private static func confirmPause(_ ticket: Ticket, by deadline: Int64, _ executor: Executor) {
        guard executor.core.transactions.drivenCount.load(ordering: .relaxed) == 0 || executor.now >= deadline else {
            return executor.later { confirmPause(ticket, by: deadline, $0) }
        }
        executor.core.post(.answer(ticket, Array("+OK\r\n".utf8)), to: ticket.worker)
    }

    static let unpause = Command(
        "client|unpause",
        "Continues the commands that CLIENT PAUSE has delayed.",
        arity: .exactly(2),
        flags: administrative,
        group: .connection,
        since: "6.2.0",
        complexity: "O(N) where N is the number of paused clients",
        scope: .everything
    ) { call throws(CommandError) in
        call.executor.core.conditions.change { ($0.pauses[.client], $0.pauses[.gateway]) = (nil, nil) }
        call.executor.learnConditions()
        call.executor.applyExpiryMode()
        call.reply.ok()
    }

    // MARK: Waiting

    static let unblock = Command(
        "client|unblock",
        "Ends the wait of a client in a blocking command.",
        arity: .atLeast(3),
        flags: administrative,
        group: .connection,
        since: "5.0.0",
        complexity: "O(log N) where N is the number of client connections",
        scope: .nothing,
        syntax: "<client-id:integer> [unblock-type(TIMEOUT | ERROR)]"
    ) { call throws(CommandError) in
        var isError = false
        if call.arguments.count > 3 {
            isError = call.arguments[3].isWord("ERROR")
            guard isError || call.arguments[3].isWord("TIMEOUT") else {
                throw .text("ERR CLIENT UNBLOCK reason should be TIMEOUT or ERROR")
            }
        }
        let (id, error) = (try call.integer(2), isError ? "UNBLOCKED client unblocked via CLIENT UNBLOCK" : nil)
        guard !call.node.storage.confirmationWaits.unblock(id, error: error, in: call.executor.core) else {
            return call.reply.integer(1)
        }
        call.askWorkers(pausesTransaction: true) { worker in
            worker.clients[id].map { worker.unblock($0, error: error) } ?? false
        } _: { wereWaiting, reply in
            reply.integer(wereWaiting.contains(true) ? 1 : 0)
        }
    }

    // MARK: Listing and killing

    static let list = Command(
        "client|list",
        "Shows information about all connections.",
        arity: .atLeast(2),
        flags: administrative,
        traits: .forDebuggingScripts,
        group: .connection,
        since: "2.4.0",
        history: [
            "2.8.12": "Shows `id`.",
            "5.0.0": "Takes `TYPE`.",
            "6.0.0": "Shows `user`.",
            "6.2.0": "Shows `argv-mem`, `tot-mem`, `laddr` and `redir`; takes `ID`.",
            "7.0.0": "Shows `resp`, `multi-mem`, `rbs` and `rbp`.",
            "7.0.3": "Shows `ssub`.",
            "8.0.0": "`TYPE` accepts `primary`, and still accepts `master`.",
            "8.1.0": "Takes `USER`, `ADDR`, `LADDR`, `SKIPME` and `MAXAGE`.",
            "9.0.0":
                "Takes `NAME`, `IDLE`, `FLAGS`, `LIB-NAME`, `LIB-VER`, `DB`, `CAPA`, `IP`, and `NOT-` before most filters.",
        ],
        complexity: "O(N) where N is the number of client connections",
        tips: ["nondeterministic_output"],
        scope: .nothing,
        syntax: ClientFilter.listSyntax
    ) { call throws(CommandError) in
        guard let filter = filter(call, skipsCaller: false) else { return }
        call.askWorkers { worker in
            let buffer = ReplyBuffer(capacity: 512)
            var lines: [(id: Int64, text: [UInt8])] = []
            for client in worker.clients.all where filter.matches(client) {
                client.writeLine(to: buffer, now: worker.executor.now)
                buffer.append("\n")
                lines.append((client.id, buffer.unsent.array))
                buffer.clear()
            }
            return lines
        } _: { lines, reply in
            var text: [UInt8] = []
            for line in lines.flatMap(\.self).sorted(by: { $0.id < $1.id }) { text += line.text }
            text.withBytes { reply.verbatim($0, format: Array("txt".utf8)) }
        }
    }

    static let kill = Command(
        "client|kill",
        "Closes connections.",
        arity: .atLeast(3),
        flags: administrative,
        group: .connection,
        since: "2.4.0",
        history: [
            "2.8.12": "Takes filters in addition to an address.",
            "2.8.12": "Takes `ID`.",
            "3.2.0": "`TYPE` accepts `master`.",
            "5.0.0": "`TYPE` accepts `replica`, and still accepts `slave`.",
            "6.2.0": "Takes `LADDR`.",
            "8.0.0": "Takes `MAXAGE`.",
            "8.0.0": "`TYPE` accepts `primary`, and still accepts `master`.",
            "8.1.0": "`ID` accepts several ids.",
            "9.0.0":
                "Takes `NAME`, `IDLE`, `FLAGS`, `LIB-NAME`, `LIB-VER`, `DB`, `CAPA`, `IP`, and `NOT-` before most filters.",
        ],
        complexity: "O(N) where N is the number of client connections",
        scope: .nothing,
        syntax: ClientFilter.killSyntax
    ) { call throws(CommandError) in
        // Only existing connections are closed. Otherwise a killed client could reconnect to a worker that has not
        // handled this command yet, and be killed again.
        let (caller, newest) = (call.callerID, call.node.newestClientID)
        let repliesWithCount = call.arguments.count > 3 || call.wantsShare
        func write(_ count: Int, to reply: ReplyBuffer) {
            if repliesWithCount {
                reply.integer(count)
            } else if count > 0 {
                reply.ok()
            } else {
                reply.error("ERR No such client")
            }
        }
        if call.seesCluster {
            let namesOne =
                call.arguments.count == 3
                || call.arguments.count == 4 && (call.arguments[2].isWord("ID") || call.arguments[2].isWord("ADDR"))
            return call.askMembers { shares, reply in
                if let error = shares.incompleteness, !namesOne || shares.all.sum == 0 { return reply.error(error) }
                write(shares.all.sum, to: reply)
            }
        }
        let matches: @Sendable (Client) -> Bool
        if call.arguments.count == 3 {
            let (address, isVisible) = (call.arguments[2].text, Client.visibility(to: call.session))
            matches = { $0.address == address && isVisible($0) }
        } else {
            guard let filter = filter(call, skipsCaller: true) else { return }
            matches = filter.matches
        }
        call.askWorkers(pausesTransaction: true) { worker in
            kill(on: worker, by: caller) { $0.id <= newest && matches($0) }
        } _: { counts, reply in
            write(counts.reduce(0, +), to: reply)
        }
    }

    /// Closes the matching connections of a worker. The client that runs the command gets its reply first.
    ///
    /// - Returns: the number of matching connections.
    private static func kill(on worker: Worker, by caller: Int64, where matches: (Client) -> Bool) -> Int {
        let clients = worker.clients.all.filter(matches)
        for client in clients { worker.dismiss(client, by: caller) }
        return clients.count
    }

    /// Returns the filter in the arguments. If it is invalid, replies with an error and returns nil.
    private static func filter(_ call: Call, skipsCaller: Bool) -> ClientFilter? {
        do throws(ClientFilter.ParsingError) {
            return try ClientFilter(call, skipsCaller: skipsCaller)
        } catch {
            call.reply.error(error.text)
            return nil
        }
    }
}
