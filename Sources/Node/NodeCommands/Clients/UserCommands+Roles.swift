// The subcommands of ACL that show and change roles.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import Synchronization

extension UserCommands {
    static let setRole = Command(
        "acl|setrole",
        "Creates or changes a role. If one rule is invalid, nothing changes.",
        arity: .atLeast(3),
        flags: administrative,
        group: .server,
        since: "9.2.0",
        complexity: "O(N) where N is the number of rules and users",
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        scope: .nothing,
        syntax: "<rolename> [<rule>...]",
        secrets: .from(2)
    ) { call throws(CommandError) in
        let (name, rules) = (call.arguments[2].array, Array(call.arguments.arrays.dropFirst(3)))
        try CopiedUsers(call)?.requireOwn(.role, [name])
        let context = RuleContext(call.node.core.table, call.configuration)
        do throws(Refusal) {
            let holders = try call.node.users.withLock { users throws(Refusal) in
                try users.change(role: name, by: rules, context)
                return users.holders(of: name).map(\.name)
            }
            ChangeRecord(acl: "SETROLE", [name] + rules).write(by: call)
            updateClients(of: holders, call) { $0.ok() }
        } catch {
            call.reply.error("ERR " + error.reason)
        }
    }

    static let delRole = Command(
        "acl|delrole",
        "Deletes roles, unless a user holds one of them.",
        arity: .atLeast(3),
        flags: administrative,
        group: .server,
        since: "9.2.0",
        complexity: "O(N) where N is the number of users, for each role",
        tips: ["request_policy:all_nodes", "response_policy:all_succeeded"],
        scope: .nothing,
        syntax: "<rolename>..."
    ) { call throws(CommandError) in
        let names = call.arguments.from(2).arrays
        try CopiedUsers(call)?.requireOwn(.role, names)
        do throws(Refusal) {
            let count = try call.node.users.withLock { users throws(Refusal) in try users.remove(roles: names) }
            if count > 0 { ChangeRecord(acl: "DELROLE", names).write(by: call) }
            call.reply.integer(count)
        } catch {
            call.reply.error("ERR " + error.reason)
        }
    }

    static let getRole = Command(
        "acl|getrole",
        "Returns the rules of a role, and the users that hold it.",
        arity: .exactly(3),
        flags: administrative,
        group: .server,
        since: "9.2.0",
        complexity: "O(N) where N is the number of rules and users",
        scope: .nothing,
        syntax: "<rolename>"
    ) { call throws(CommandError) in
        let (reply, users) = (call.reply, call.node.users.withLock { $0 })
        guard let role = users[role: call.arguments[2].array] else { return reply.null() }
        let selectors = role.selectors.map(\.fieldsWithDatabases)
        reply.map(selectors[0].count + 2)
        reply.selectors(selectors)
        reply.bulk("users")
        reply.texts(users.holders(of: role.name).map(\.name))
    }

    static let roles = Command(
        "acl|roles",
        "Returns the names of all roles.",
        arity: .exactly(2),
        flags: administrative,
        group: .server,
        since: "9.2.0",
        complexity: "O(N) where N is the number of roles",
        scope: .nothing
    ) { call throws(CommandError) in
        call.reply.texts(call.node.users.withLock { $0 }.allRoles.map(\.name))
    }
}
