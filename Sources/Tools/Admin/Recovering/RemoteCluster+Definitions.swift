// Reads the definitions of new nodes, and gives them those of the cluster that they replace.

internal import ApusConfiguration
internal import ApusLink
internal import ApusProtocol

extension RemoteCluster {
    func plan(for wanted: ClusterDefinitions, _ survey: Survey) throws -> DefinitionPlan {
        guard wanted.hasUsers else { throw refusal("The archive has lost its users and settings.") }
        let connection = try connection(to: entry)
        var present = DefinitionPlan.Present()
        present.users = ACLFile.bytes(of: try connection.call("ACL", "LIST"))
        present.placement = survey.placement
        for name in wanted.settings.keys {
            present.settings[name] = try connection.call("CONFIG", "GET", name).fields[name]?.text
        }
        func login(_ user: [UInt8], _ password: [UInt8]?, _ purpose: String) throws -> DefinitionPlan.Login {
            .init(user: user, passwordHash: try password.map(BackupUsers.digest), purpose: purpose)
        }
        let own = try connection.attempt("ACL", "WHOAMI").bytes ?? Array((access.user ?? "default").utf8)
        var logins = [try login(own, connection.hasLoggedIn ? access.password : nil, "this command logs in")]
        let (user, password) = (try connection.setting("masteruser"), try connection.setting("masterauth"))
        if survey.nodes.count > 1 {
            logins.append(
                try login(
                    Array((user.isEmpty ? "default" : user).utf8),
                    password.isEmpty ? nil : Array(password.utf8),
                    "the nodes log in"
                )
            )
        }
        return DefinitionPlan(from: present, to: wanted, keeping: logins)
    }

    /// All shards must serve, and the databases that change must be empty.
    func place(_ placement: Placement) throws {
        let list = "\(DatabaseRanges(placement.databases))"
        let reply = try connection(to: entry).attempt("CONFIG", "SET", Directive.placementName, list)
        if let error = reply.error {
            throw refusal("The new nodes refuse \(Directive.placementName) \(list.debugDescription): \(error)")
        }
        guard try poll(forSeconds: 15, { try survey().placement == placement }) else {
            throw AdminError("The cluster has not taken its \(Directive.placementName).")
        }
    }

    func adopt(_ plan: DefinitionPlan, _ reporter: any Reporter) throws {
        let nodes = try survey().witnesses
        func failure(of request: Request) throws -> String? {
            let replies =
                try share(request, among: nodes) ?? nodes.map { try connection(to: $0).pipeline([request])[0] }
            return replies.lazy.compactMap(\.error).first
        }
        for request in plan.userRequests {
            guard let error = try failure(of: request) else { continue }
            throw refusal("The new nodes refuse \(request.title) \(Key(database: 0, name: request.words[2])): \(error)")
        }
        // One value may need another, and other machines may rule one out. That must not keep the keys away.
        let settings = plan.settings.sorted(by: <).map { [$0, $1].map(\.requestBytes) }
        func setting(_ words: [[UInt8]]) -> Request { Request(words: ["CONFIG", "SET"].map(\.requestBytes) + words) }
        guard !settings.isEmpty, try failure(of: setting(Array(settings.joined()))) != nil else { return }
        for pair in try settings.filter({ try failure(of: setting($0)) != nil }) {
            guard let error = try failure(of: setting(pair)) else { continue }
            reporter.note("Warning: the new nodes keep their own \(pair[0].text). \(error)")
        }
    }

    /// The restore has loaded them on each primary. Later shards need them, too.
    func shareLibraries(of plan: DefinitionPlan) throws {
        let connection = try connection(to: entry)
        for source in RemoteLibraries.sources(in: try connection.call(RemoteLibraries.request)).values
        where plan.sharedLibraries.contains(source) {
            _ = try connection.attempt("CLUSTER", "EVERYWHERE", "FUNCTION", "LOAD", "REPLACE", source)
        }
    }

    private func refusal(_ text: String) -> AdminError {
        AdminError("\(text) Pass --keep-configuration to restore only the data.")
    }
}
