// The users and directives of a source, which are in no snapshot. A copy names those that the cluster lacks. It does not
// change them, because that could lock out the cluster's clients and its own nodes.

internal import ApusLink

struct ServerSettings {
    static let usersHeading = "Users are not copied"

    /// The rules of each user; nil if this user may not list them.
    private let users: [String: Set<Substring>]?
    let roles: RoleList
    private var directives: [String: String] = [:]

    /// These decide what later commands make of filters, time series and queries. The limits of search are left out,
    /// because their defaults differ from those of Redis.
    private static let directivePatterns = ["ts-*", "bf-*", "cf-*", "search-default-dialect", "search-min-prefix"]

    init(of connection: Connection) throws {
        let replies = try connection.pipeline(
            [["ACL", "LIST"]] + Self.directivePatterns.map { ["CONFIG", "GET", $0] }
        )
        let lines = replies[0].elements.map { $0.text.split(separator: " ") }.filter { $0.count > 1 && $0[0] == "user" }
        roles = RoleList(replies[0])
        let rules = lines.map { (String($0[1]), Set($0.dropFirst(2)).subtracting(ACLFile.impliedRules)) }
        users = replies[0].error == nil ? Dictionary(rules) { $1 } : nil
        for reply in replies.dropFirst() { directives.merge(reply.fields.mapValues { $0.text.lowercased() }) { $1 } }
    }

    /// Nil if they are unknown.
    var userNames: [String]? { users?.keys.sorted() }

    /// - Parameter user: its name and its rules.
    func has(user: [Substring]) -> Bool {
        users?[String(user[0])] == Set(user.dropFirst()).subtracting(ACLFile.impliedRules)
    }

    /// Sentences about all that the nodes of a cluster lack.
    func differences(from nodes: [ServerSettings]) -> [String] {
        let differing = directives.filter { name, value in
            // Apus accepts `ts-compaction-policy`, but it has no effect.
            name == "ts-compaction-policy"
                ? !value.isEmpty : name != "ts-num-threads" && nodes.contains { $0.differs(in: name, from: value) }
        }
        let lacking = roles.names.filter { name in nodes.contains { $0.roles.rules[name] != roles.rules[name] } }
        var remarks = Self.remarks(onUsers: userNames, nodes) { users?[$0] == $1 }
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

    /// - Parameter isSame: whether a user of the cluster has the rules of the source.
    static func remarks(
        onUsers names: [String]?,
        _ nodes: [ServerSettings],
        isSame: (String, Set<Substring>) -> Bool = { _, _ in true }
    ) -> [String] {
        let advice =
            "Create them with CLUSTER EVERYWHERE ACL SETUSER. From a running source, `import --users` copies them."
        guard let names else { return ["\(usersHeading), and those of the source are unknown. \(advice)"] }
        let lacking = names.filter { name in !nodes.allSatisfy { $0.users?[name].map { isSame(name, $0) } == true } }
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
