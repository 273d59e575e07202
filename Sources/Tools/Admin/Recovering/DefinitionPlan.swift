// Compares the definitions of a lost cluster with the files of its new nodes, and plans their change. It asks no node.

internal import ApusConfiguration
internal import ApusCoordination
internal import ApusLink
internal import ApusProtocol

struct DefinitionPlan: Sendable {
    /// The state of the new nodes.
    struct Present {
        /// The reply to ACL LIST, as lines.
        var users: [UInt8] = []
        var settings: [String: String] = [:]
        var placement = Placement.spread
    }

    /// A way into the cluster that must stay open.
    struct Login {
        let user: [UInt8]
        /// The SHA-256 of the password in hexadecimal digits; nil if it needs none.
        let passwordHash: String?
        /// Completes "…, with which".
        let purpose: String
    }

    /// Nil if it is right already.
    let placement: Placement?
    let settings: [String: String]
    /// The roles come before their users, and are deleted after them.
    private(set) var userRequests: [Request] = []
    private(set) var steps: [String] = []
    private(set) var remarks: [String] = []
    /// The sources of the libraries that were shared.
    let sharedLibraries: Set<[UInt8]>

    init(from present: Present, to wanted: ClusterDefinitions, keeping logins: [Login]) {
        placement = wanted.placement == present.placement ? nil : wanted.placement
        settings = wanted.settings
        sharedLibraries = Set(wanted.table.values(of: .library).values.compactMap(\.self))
        if let placement {
            let (new, old) = (DatabaseRanges(placement.databases), DatabaseRanges(present.placement.databases))
            steps.append(
                "Set \(Directive.placementName) to \"\(new)\", as in the archive. The new nodes have \"\(old)\"."
            )
        }
        for (name, value) in settings.sorted(by: <) where present.settings[name] != value {
            let former = present.settings[name].map { " The new nodes have \($0.debugDescription)." } ?? ""
            steps.append("Set \(name) to \(value.debugDescription), as in the archive.\(former)")
        }
        let users = ClusterDefinitions.declarations("user", in: present.users)
        var wantedUsers = wanted.users
        for login in logins { keep(login, in: &wantedUsers, present: users[login.user] ?? nil) }
        // A user that stays as it is needs its roles.
        let kept = RoleList(file: present.users).names(
            heldBy: logins.map(\.user).filter { wantedUsers[$0] == users[$0] }
        )
        let roles = ClusterDefinitions.declarations("role", in: present.users)
        let wantedRoles = wanted.roles.merging(roles.filter { kept.contains($0.key.text) }) { $1 }
        let roleChanges = changes(of: "role", from: roles, to: wantedRoles, shared: wanted.table.values(of: .role))
        let userChanges = changes(of: "user", from: users, to: wantedUsers, shared: wanted.table.values(of: .user))
        userRequests = roleChanges.set + userChanges.set + userChanges.deleted + roleChanges.deleted
    }

    /// Adds the password of a login to its user. If that is not enough, the user stays as the new nodes have it.
    private mutating func keep(_ login: Login, in wanted: inout ClusterDefinitions.Declarations, present: [[UInt8]]?) {
        guard let present, case let archived = wanted[login.user] ?? nil, !Self.isSame(present, archived) else {
            return
        }
        func rights(_ rules: [[UInt8]]) -> [[UInt8]] { rules.filter { $0.first != UInt8(ascii: "#") } }
        let name = Key(database: 0, name: login.user)
        guard let archived, let hash = login.passwordHash, Self.isSame(rights(present), rights(archived)) else {
            wanted[login.user] = present
            return remarks.append(
                "The user \(name), with which \(login.purpose), stays as the new nodes have it. "
                    + (archived == nil
                        ? "The archive does not have it."
                        : "`apus archive extract` writes its former rules into \(BackupUsers.file).")
            )
        }
        guard case let rule = Array("#\(hash)".utf8), !archived.contains(rule) else { return }
        wanted[login.user] = archived + [rule]
        let removal = toolCall(
            "call",
            sending: ["ACL", "SETUSER", login.user.text, ShellVariable("PASSWORD", after: "<")]
        )
        remarks.append(
            "The user \(name) also keeps the password with which \(login.purpose), although the archive does not have it. "
                + "To revoke it later, put it into $PASSWORD, and run \(removal)."
        )
    }

    /// Also repeats the changes that were shared, so that they override the files of later nodes.
    private mutating func changes(
        of kind: String,
        from present: ClusterDefinitions.Declarations,
        to wanted: ClusterDefinitions.Declarations,
        shared: [[UInt8]: [UInt8]?]
    ) -> (set: [Request], deleted: [Request]) {
        var (set, deleted, names) = ([Request](), [Request](), [String: [String]]())
        let reset = kind == "user" ? ["reset"] : RoleList.resetRules
        for name in Set(present.keys).union(wanted.keys).sorted(by: { $0.lexicographicallyPrecedes($1) }) {
            let (old, new) = (present[name] ?? nil, wanted[name] ?? nil)
            let differs = !Self.isSame(old, new)
            guard differs || shared[name] != nil else { continue }
            if let new {
                set.append(
                    Request(
                        words: ["ACL", "SET" + kind.uppercased()].map(\.requestBytes) + [name]
                            + reset.map(\.requestBytes) + new
                    )
                )
            } else if kind == "user" || old != nil {
                deleted.append(["ACL", "DEL" + kind.uppercased(), name])
            }
            if differs {
                names[old == nil ? "Create" : new == nil ? "Delete" : "Change", default: []].append(
                    "\(Key(database: 0, name: name))"
                )
            }
        }
        let reasons = [
            ("Create", "the new nodes lack"), ("Change", "have other rules or passwords in the archive"),
            ("Delete", "the archive lacks"),
        ]
        for (verb, reason) in reasons {
            if let names = names[verb] { steps.append("\(verb) the \(kind)s that \(reason): \(listed(names)).") }
        }
        return (set, deleted)
    }

    private static func isSame(_ one: [[UInt8]]?, _ other: [[UInt8]]?) -> Bool {
        // The order of the rules for commands matters, and that of the passwords does not.
        func normalized(_ rules: [[UInt8]]) -> [String] {
            let words = rules.map(\.text).filter { !ACLFile.impliedRules.contains($0[...]) }
            return words.filter { $0.hasPrefix("#") }.sorted() + words.filter { !$0.hasPrefix("#") }
        }
        return one.map(normalized) == other.map(normalized)
    }
}
