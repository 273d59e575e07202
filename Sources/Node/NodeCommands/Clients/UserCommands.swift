// ACL, which shows and changes the users and their rights.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import ApusSystem
internal import Synchronization

enum UserCommands {
    static let all = [acl]

    static let acl = Command(
        "acl",
        "A container for commands about users and their rights.",
        group: .server,
        since: "6.0.0",
        subcommands: [
            setUser, delUser, load, save, getUser, list, users, whoAmI, cat, dryRun, log, genPass, digest, setRole,
            delRole, getRole, roles,
        ]
    )

    private static let harmless: CommandFlags = [.noscript, .loading, .stale]
    static let administrative = harmless.union(.admin)

    // MARK: Changing

    static let setUser = Command(
        "acl|setuser",
        "Creates or changes a user. If one rule is invalid, nothing changes.",
        arity: .atLeast(3),
        flags: administrative,
        group: .server,
        since: "6.0.0",
        history: [
            "6.2.0": "Takes patterns of channels.", "7.0.0": "Takes selectors, `%R~` and `%W~`.",
            "9.1.0": "Takes rules for databases.", "9.2.0": "Takes `role=` and `resetroles`.",
        ],
        complexity: "O(N) where N is the number of rules",
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        scope: .nothing,
        syntax: "<username> [<rule>...]",
        secrets: .from(2)
    ) { call throws(CommandError) in
        let (name, rules) = (call.arguments[2].array, Array(call.arguments.arrays.dropFirst(3)))
        try CopiedUsers(call)?.requireOwn(.user, [name])
        let context = RuleContext(call.node.core.table, call.configuration)
        do throws(Refusal) {
            try call.node.users.withLock { users throws(Refusal) in try users.change(name, by: rules, context) }
            ChangeRecord(acl: "SETUSER", [name] + rules).write(by: call)
            call.node.warnOfPasswords(in: rules)
            updateClients(of: [name], call) { $0.ok() }
        } catch {
            call.reply.error("ERR " + error.reason)
        }
    }

    static let delUser = Command(
        "acl|deluser",
        "Deletes users, and closes their connections.",
        arity: .atLeast(3),
        flags: administrative,
        group: .server,
        since: "6.0.0",
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        scope: .nothing,
        syntax: "<username>...",
        secrets: .from(2)
    ) { call throws(CommandError) in
        let names = call.arguments.from(2).arrays
        guard !names.contains(User.defaultName) else { throw .text("ERR The 'default' user cannot be removed") }
        try CopiedUsers(call)?.requireOwn(.user, names)
        let removed = call.node.users.withLock { users in names.filter { users.remove($0) } }
        if !removed.isEmpty { ChangeRecord(acl: "DELUSER", removed).write(by: call) }
        updateClients(of: names, call) { $0.integer(removed.count) }
    }

    static let load = Command(
        "acl|load",
        "Replaces all users by those in the ACL file. If one line is invalid, nothing changes.",
        arity: .exactly(2),
        flags: administrative,
        group: .server,
        since: "6.0.0",
        complexity: "O(N) where N is the number of users",
        scope: .nothing
    ) { call throws(CommandError) in
        try requireFile(call)
        do throws(Refusal) {
            let (copied, former) = (CopiedUsers(call), call.node.users.withLock { $0 })
            try call.node.loadUsers(call.configuration) { copied?.objection(toReplacing: $0, by: $1) }
            let changed = Set(former.lines).symmetricDifference(call.node.users.withLock { $0 }.lines)
            let names = Set(changed.map { Array($0.split(separator: UInt8(ascii: " ")).dropFirst().first ?? []) })
            ChangeRecord(acl: names.isEmpty ? "LOAD" : "LOAD of", names.sorted { $0.lexicographicallyPrecedes($1) })
                .write(by: call)
            updateClients(of: nil, call) { $0.ok() }
        } catch {
            call.reply.error("ERR " + error.reason)
        }
    }

    static let save = Command(
        "acl|save",
        "Writes all users to the ACL file.",
        arity: .exactly(2),
        flags: administrative,
        group: .server,
        since: "6.0.0",
        complexity: "O(N) where N is the number of users",
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        scope: .nothing
    ) { call throws(CommandError) in
        try requireFile(call)
        do throws(SystemError) { try call.node.saveUsers(to: call.configuration.usersFile) } catch {
            call.node.log.warning("ACL SAVE failed: \(error.reason)")
            throw .text(
                "ERR There was an error trying to save the ACLs. Please check the server logs for more information"
            )
        }
        call.reply.ok()
    }

    /// Replies when the clients of all workers have their new rights.
    static func updateClients(of users: [[UInt8]]?, _ call: Call, _ write: @escaping (ReplyBuffer) -> Void) {
        let caller = call.session.id
        call.askWorkers(pausesTransaction: true) {
            $0.usersDidChange(users, by: caller)
        } _: { _, reply in
            write(reply)
        }
    }

    private static func requireFile(_ call: Call) throws(CommandError) {
        guard call.configuration.usersFile.isEmpty else { return }
        guard !call.node.hasSharedConfigurationFile else {
            throw .text(
                "ERR This node has no ACL file. Changes through a gateway or `apus cluster call` last without one"
            )
        }
        throw .text(
            """
            ERR This Redis instance is not configured to use an ACL file. You may want to specify users via the ACL \
            SETUSER command and then issue a CONFIG REWRITE (assuming you have a Redis configuration file set) in \
            order to store users in the Redis configuration.
            """
        )
    }

    // MARK: Showing

    static let getUser = Command(
        "acl|getuser",
        "Returns the rules of a user.",
        arity: .exactly(3),
        flags: administrative,
        group: .server,
        since: "6.0.0",
        history: [
            "6.2.0": "Shows patterns of channels.", "7.0.0": "Shows selectors, and shows patterns as rules.",
            "9.1.0": "Shows rules for databases.", "9.2.0": "Shows roles.",
        ],
        complexity: "O(N) where N is the number of rules",
        scope: .nothing,
        syntax: "<username>",
        secrets: .from(2)
    ) { call throws(CommandError) in
        let reply = call.reply
        guard let user = call.node.user(named: call.arguments[2].array) else { return reply.null() }
        reply.map((user.roleNames.isEmpty ? 3 : 4) + user.ownSelectors[0].fields.count)
        reply.bulk("flags")
        reply.set(user.flags.count)
        for flag in user.flags { reply.bulk(flag) }
        reply.bulk("passwords")
        reply.texts(user.passwordHashes)
        reply.selectors(user.ownSelectors.map(\.fields))
        // Without roles, the reply is that of Redis.
        guard !user.roleNames.isEmpty else { return }
        reply.bulk("roles")
        reply.texts(user.roleNames)
    }

    static let list = Command(
        "acl|list",
        "Returns all roles and users as lines of an ACL file.",
        arity: .exactly(2),
        flags: administrative,
        group: .server,
        since: "6.0.0",
        complexity: "O(N) where N is the number of users",
        scope: .nothing
    ) { call throws(CommandError) in
        call.reply.texts(call.node.users.withLock { $0 }.lines)
    }

    static let digest = Command(
        "acl|digest",
        "Returns a fingerprint of all users and roles.",
        arity: .exactly(2),
        flags: administrative,
        group: .server,
        since: "9.2.0",
        complexity: "O(N) where N is the number of users and roles",
        scope: .nothing
    ) { call throws(CommandError) in
        call.reply.bulk(call.node.users.withLock { $0 }.digest.text)
    }

    static let users = Command(
        "acl|users",
        "Returns the names of all users.",
        arity: .exactly(2),
        flags: administrative,
        group: .server,
        since: "6.0.0",
        complexity: "O(N) where N is the number of users",
        scope: .nothing
    ) { call throws(CommandError) in
        call.reply.texts(call.node.users.withLock { $0 }.all.map(\.name))
    }

    static let whoAmI = Command(
        "acl|whoami",
        "Returns the name of this connection's user.",
        arity: .exactly(2),
        flags: harmless,
        group: .server,
        since: "6.0.0",
        scope: .nothing
    ) { call throws(CommandError) in
        guard let name = call.session.user?.name else { return call.reply.null() }
        name.withBytes { call.reply.bulk($0) }
    }

    static let cat = Command(
        "acl|cat",
        "Returns all categories, or the commands of one category.",
        arity: .atLeast(2),
        flags: harmless,
        group: .server,
        since: "6.0.0",
        scope: .nothing,
        syntax: "[<category>]"
    ) { call throws(CommandError) in
        guard call.arguments.count <= 3 else { throw .subcommandSyntax }
        let categories = call.node.core.table.categories
        guard call.arguments.count == 3 else {
            // Before Redis 8, the list is fixed. The categories of further types can be named all the same.
            let listed = call.followsRedis88 ? categories : Command.categories(of: [])
            return call.reply.texts(listed.map { Array($0.utf8) })
        }
        let name = call.arguments[2]
        guard let category = categories.first(where: { name.isWord($0) }) else {
            return call.reply.error("ERR Unknown category '", quoting: name[0..<min(128, name.count)], "'")
        }
        let commands = call.node.core.table.all.filter { $0.categories.contains(category) }
        call.reply.texts(commands.map { Array($0.name.utf8) })
    }

    static let dryRun = Command(
        "acl|dryrun",
        "Tells whether a user may run a command, without running it.",
        arity: .atLeast(4),
        flags: administrative,
        group: .server,
        since: "7.0.0",
        scope: .nothing,
        syntax: "<username> <command> [<arg>...]"
    ) { call throws(CommandError) in
        guard let user = call.node.user(named: call.arguments[2].array) else {
            return call.reply.error("ERR User '", quoting: call.arguments[2], "' not found")
        }
        let arguments = call.arguments.from(3)
        guard let command = call.node.core.table.command(for: arguments),
            arguments.count == 1 || command.shownSubcommands.isEmpty
        else { return call.reply.error("ERR Command '", quoting: arguments[0], "' not found") }
        guard command.arity.allows(arguments.count) else {
            return call.reply.error(.wrongArity, of: command, with: arguments)
        }
        guard let denial = user.denial(of: command, arguments, database: call.database) else { return call.reply.ok() }
        call.reply.bulk(denial.explanation(user, command, arguments, followsRedis70: call.followsRedis70))
    }

    static let log = Command(
        "acl|log",
        "Returns or deletes the recent denials and failed logins.",
        arity: .atLeast(2),
        flags: administrative,
        group: .server,
        since: "6.0.0",
        history: ["7.2.0": "Shows the id and the times of each entry."],
        complexity: "O(N) where N is the number of entries",
        scope: .nothing,
        syntax: "[operation(<count:integer> | RESET)]"
    ) { call throws(CommandError) in
        guard call.arguments.count <= 3 else { throw .subcommandSyntax }
        if call.arguments.count == 3, call.arguments[2].isWord("RESET") {
            call.node.core.denials.withLock { $0.entries = [] }
            return call.reply.ok()
        }
        let count = call.arguments.count == 3 ? max(0, try call.integer(2)) : 10
        let entries = call.node.core.denials.withLock { $0.entries }.reversed().prefix(Int(count))
        call.reply.array(entries.count)
        for entry in entries { write(entry, call) }
    }

    private static func write(_ entry: DenialLog.Entry, _ call: Call) {
        let (reply, event) = (call.reply, entry.event)
        reply.map(call.followsRedis70 ? 7 : 10)
        reply.bulk("count")
        reply.integer(entry.count)
        reply.pairs([("reason", Array(event.reason.utf8)), ("context", Array(event.context.rawValue.utf8))])
        reply.pairs([("object", event.object), ("username", event.userName)])
        reply.bulk("age-seconds")
        reply.double(Double(max(0, call.executor.now - entry.updatedAt)) / 1000)
        reply.bulk("client-info")
        reply.bulk(entry.client)
        guard !call.followsRedis70 else { return }
        reply.bulk("entry-id")
        reply.integer(entry.id)
        reply.bulk("timestamp-created")
        reply.integer(Clock.unixMilliseconds(ofSteady: entry.createdAt))
        reply.bulk("timestamp-last-updated")
        reply.integer(Clock.unixMilliseconds(ofSteady: entry.updatedAt))
    }

    static let genPass = Command(
        "acl|genpass",
        "Returns a password from the system's secure random source.",
        arity: .atLeast(2),
        flags: harmless,
        group: .server,
        since: "6.0.0",
        scope: .nothing,
        syntax: "[<bits:integer>]"
    ) { call throws(CommandError) in
        guard call.arguments.count <= 3 else { throw .subcommandSyntax }
        let error = CommandError.text(
            "ERR ACL GENPASS argument must be the number of bits for the output password, a positive number up to 4096"
        )
        let bitCount = call.arguments.count == 3 ? try call.integer(2, in: 1...4096, orThrow: error) : 256
        call.reply.bulk((0..<(bitCount + 3) / 4).map { _ in String(Int.random(in: 0..<16), radix: 16) }.joined())
    }
}

extension ReplyBuffer {
    /// Writes the fields of the first selector, and the others as the field `selectors`.
    func selectors(_ selectors: [[(name: String, value: [UInt8])]]) {
        pairs(selectors[0])
        bulk("selectors")
        array(selectors.count - 1)
        for fields in selectors.dropFirst() {
            map(fields.count)
            pairs(fields)
        }
    }

    func texts(_ texts: [[UInt8]]) {
        array(texts.count)
        for text in texts { text.withBytes { bulk($0) } }
    }

    fileprivate func pairs(_ pairs: [(name: String, value: [UInt8])]) {
        for (name, value) in pairs {
            bulk(name)
            value.withBytes { bulk($0) }
        }
    }
}
