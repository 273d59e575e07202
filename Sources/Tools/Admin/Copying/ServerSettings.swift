// The users and directives of a source, which are in no snapshot. A copy names those that the cluster lacks. It does not
// change them, because that could lock out the cluster's clients and its own nodes.

internal import ApusLink
internal import ApusProtocol

struct ServerSettings {
    static let usersHeading = "Users are not copied"

    /// The rules of each user; nil if this user may not list them.
    private let users: [[UInt8]: Set<[UInt8]>]?
    let roles: RoleList
    private var directives: [String: String] = [:]

    /// These decide what later commands make of filters, time series and queries. The limits of search are left out,
    /// because their defaults differ from those of Redis.
    private static let directivePatterns = ["ts-*", "bf-*", "cf-*", "search-default-dialect", "search-min-prefix"]

    init(of connection: Connection) throws {
        let replies = try connection.pipeline(
            [["ACL", "LIST"]] + Self.directivePatterns.map { ["CONFIG", "GET", $0] }
        )
        roles = RoleList(replies[0])
        users = replies[0].error == nil ? ACLFile.users(in: replies[0]).mapValues { ACLFile.meaning(of: $0) } : nil
        for reply in replies.dropFirst() { directives.merge(reply.fields.mapValues { $0.text.lowercased() }) { $1 } }
    }

    /// Nil if they are unknown.
    var userNames: [String]? { users?.keys.map(\.text).sorted() }

    /// - Parameter user: its name and its rules.
    func has(user: [[UInt8]]) -> Bool { users?[user[0]] == ACLFile.meaning(of: user.dropFirst()) }

    /// Sentences about all that the nodes of a cluster lack.
    func differences(from nodes: [ServerSettings]) -> [String] {
        let differing = directives.filter { name, value in
            // Apus accepts `ts-compaction-policy`, but it has no effect.
            name == "ts-compaction-policy"
                ? !value.isEmpty : name != "ts-num-threads" && nodes.contains { $0.differs(in: name, from: value) }
        }
        let lacking = roles.names.filter { name in nodes.contains { $0.roles.rules[name] != roles.rules[name] } }
        let unequal = users?.filter { name, rules in nodes.contains { $0.users?[name] != rules } }
        var remarks = Self.remarks(onLacking: unequal?.keys.map(\.text).sorted())
        if !lacking.isEmpty {
            remarks.append(
                "\(Self.usersHeading), nor are roles. These roles are missing in the cluster, or have other rights there: \(listed(lacking))."
            )
        }
        return remarks
            + (differing.isEmpty
                ? []
                : [
                    "The cluster does not follow these directives of the source: \(listed(differing.map { "\($0) \($1)" }.sorted()))."
                ])
    }

    static func remarks(onUsers names: [String]?, _ nodes: [ServerSettings]) -> [String] {
        let present = nodes.map { Set($0.userNames ?? []) }
        return remarks(onLacking: names?.filter { name in present.contains { !$0.contains(name) } })
    }

    private static func remarks(onLacking lacking: [String]?) -> [String] {
        let words: [any CustomStringConvertible] = [
            "ACL", "SETUSER", ShellVariable("NAME"), "on", ShellVariable("PASSWORD", after: ">"),
        ]
        let advice =
            "From a running source, `import --users` copies them, except for a default user without a password. To create one "
            + "yourself, set $NAME and $PASSWORD, and run \(toolCall("call", sending: words)) with its rights at the end."
        guard let lacking else { return ["\(usersHeading), and those of the source are unknown. \(advice)"] }
        guard !lacking.isEmpty else { return [] }
        return [
            "\(usersHeading). These users are missing in the cluster, or have other rights or passwords there: \(lacking.joined(separator: ", ")). \(advice)"
        ]
    }

    private func differs(in name: String, from value: String) -> Bool {
        guard let own = directives[name], own != value else { return false }
        return Double(own) == nil || Double(own) != Double(value)
    }
}

extension CopyTarget {
    /// Those of each primary.
    func settings() throws -> [ServerSettings] {
        try cluster.survey().owners.filter(\.isUp).map { try ServerSettings(of: cluster.connection(to: $0)) }
    }
}
