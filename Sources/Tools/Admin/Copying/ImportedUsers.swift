// The users and roles that `import --users` brings. It never changes those with which the nodes and the tool log in.

internal import ApusConfiguration
internal import ApusLink
internal import ApusProtocol

struct ImportedUsers: Sendable {
    private(set) var plan: [String] = []
    private(set) var remarks: [String] = []
    /// Lines of an ACL file.
    private var file: [UInt8] = []

    /// - Parameter lists: ACL LIST of each shard of the source.
    init(_ lists: [Reply], into target: CopyTarget) throws {
        let connection = try target.cluster.connection(to: target.survey.owners[0])
        let (present, nodes) = (ACLFile.users(in: try connection.call("ACL", "LIST")), try target.settings())
        let replicaUser = try connection.setting("masteruser")
        let needed = [try connection.call("ACL", "WHOAMI").text, replicaUser.isEmpty ? "default" : replicaUser]
        try addRoles(of: lists.map { RoleList($0) }, to: nodes.map(\.roles), keepingThoseOf: needed)
        let sources = lists.map(ACLFile.users)
        for bytes in Set(sources.flatMap(\.keys)).sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            let (name, versions) = (Self.shown(bytes), Set(sources.compactMap { $0[bytes] }))
            guard Set(versions.map(Set.init)).count == 1, let words = versions.first else {
                throw AdminError(
                    "The shards of the source have different rules for the user \(name). Nothing was changed."
                )
            }
            guard !nodes.allSatisfy({ $0.has(user: [bytes] + words) }) else { continue }
            let (rules, former) = (words.map(Self.shown), present[bytes]?.map(Self.shown))
            if needed.contains(bytes.text) {
                remarks.append("The user \(name) stays as it is, because the nodes or this tool log in with it.")
            } else if name == "default", rules.contains("nopass"), rules.contains("on") {
                remarks.append(
                    "The user default stays as it is, because that of the source would let everyone in without a password."
                )
            } else {
                plan.append(Self.sentence(for: name, rules, former: former))
                file += (["user".requestBytes, bytes] + words).joined(separator: [UInt8(ascii: " ")])
                file.append(UInt8(ascii: "\n"))
                guard former?.contains("off") == true, rules.contains("on") else { continue }
                remarks.append(
                    "Warning: the user \(name) is off in the cluster, and will be on. To undo that afterwards, run "
                        + "\(toolCall("call", sending: ["ACL", "SETUSER", name, "off"]))."
                )
            }
        }
    }

    func create(in cluster: RemoteCluster) throws {
        try BackupUsers(file).create(in: cluster, remedy: "Omit --users to copy the rest.")
    }

    private mutating func addRoles(of sources: [RoleList], to nodes: [RoleList], keepingThoseOf users: [String]) throws
    {
        let needed = nodes.flatMap { $0.names(heldBy: users.map(\.requestBytes)) }
        for name in Set(sources.flatMap(\.names)).sorted() {
            let owners = sources.filter { $0.rules[name] != nil }
            guard let rules = owners[0].rules[name], owners.allSatisfy({ $0.rules[name] == rules }) else {
                throw AdminError(
                    "The shards of the source have different rules for the role \(name). Nothing was changed."
                )
            }
            guard nodes.contains(where: { $0.rules[name] != rules }) else { continue }
            if needed.contains(name) {
                remarks.append("The role \(name) stays as it is, because the nodes or this tool log in with it.")
            } else {
                let verb = nodes.contains { $0.rules[name] != nil } ? "Change" : "Create"
                plan.append("\(verb) the role \(name): \(rules.map(\.text).joined(separator: " "))")
                file += owners[0].line(of: name) + [UInt8(ascii: "\n")]
            }
        }
    }

    private static func shown(_ word: [UInt8]) -> String {
        String(validating: word, as: UTF8.self) ?? quoted(word).text
    }

    /// It shows no hash of a password.
    private static func sentence(for name: String, _ rules: [String], former: [String]?) -> String {
        func rights(_ rules: [String]) -> String { rules.filter { !$0.hasPrefix("#") }.joined(separator: " ") }
        func hashes(_ rules: [String]) -> Set<String> { Set(rules.filter { $0.hasPrefix("#") }) }
        guard let former else {
            return "Create the user \(name), with \(counted(hashes(rules).count, "password")): \(rights(rules))"
        }
        let passwords = hashes(former) == hashes(rules) ? "" : ", and give it the passwords of the source"
        return "Change the user \(name) from \"\(rights(former))\" to \"\(rights(rules))\"\(passwords)."
    }
}
