// Gives a change of a setting or a user to the cluster instead of to its present nodes, so that it lasts and reaches new ones.

internal import ApusCluster
package import ApusLink
internal import ApusProtocol

extension RemoteCluster {
    /// Whether CLUSTER EVERYWHERE is the better way to send a request to all nodes.
    package static func isShareable(_ request: Request) -> Bool {
        ["CONFIG SET", "ACL SETUSER", "ACL DELUSER", "ACL SETROLE", "ACL DELROLE"].contains(request.title)
    }

    /// Returns the reply of each node, as if it had got the request itself. Returns nil if nothing has changed, because
    /// the cluster shares nothing, or not this.
    package func share(_ request: Request, among nodes: [Survey.Node]) throws -> [Reply]? {
        guard Self.isShareable(request), let first = nodes.first(where: \.isUp) else { return nil }
        let connection = try connection(to: first)
        var success = Reply.string(Array("OK".utf8))
        if let listing = ["ACL DELUSER": "USERS", "ACL DELROLE": "ROLES"][request.title] {
            let names = try connection.attempt("ACL", listing).elements.compactMap(\.bytes)
            success = .integer(Set(request.words.dropFirst(2)).intersection(names).count)
        }
        let report = try connection.pipeline([
            Request(words: ["CLUSTER", "EVERYWHERE"].map(\.requestBytes) + request.words)
        ])[0]
        guard report.error == nil else { return nil }
        let pending = Set(report.fields["pending"]?.elements.map(\.text) ?? [])
        return nodes.map { node in
            if let reason = report.fields["failed"]?.fields[node.id.description] { return .error("ERR \(reason.text)") }
            return pending.contains(node.id.description)
                ? .string(Array("It gets the change when it answers again.".utf8)) : success
        }
    }
}

extension RemoteCluster {
    /// Throws if ACL SAVE on one of these nodes would replace the users in a file of other nodes.
    package func requireOwnACLFiles(_ chosen: [Survey.Node], in survey: Survey) throws {
        var files: [[String]: [NodeID]] = [:]
        for node in survey.nodes where node.isUp {
            guard let path = try? connection(to: node).setting("aclfile"), !path.isEmpty else { continue }
            let folder = path.hasPrefix("/") ? "" : try connection(to: node).setting("dir") + "/"
            files[[node.ip, folder + path], default: []].append(node.id)
        }
        guard let file = files.first(where: { $1.count > 1 && chosen.map(\.id).contains(where: $1.contains) }) else {
            return
        }
        throw AdminError(
            "Several nodes share \(file.key[1]), and each would replace the users of the others, so nothing was written. "
                + "Shared users last without it. Edit the file for all others, and run \(toolCall("call", sending: ["ACL", "LOAD"]))."
        )
    }
}

extension Survey {
    /// Throws if CONFIG REWRITE on one of these nodes would write its ports and its folder into a file of other nodes.
    package func requireOwnFiles(_ chosen: [Node]) throws {
        for node in chosen where !node.info["config_file"].isEmpty {
            let userCount = nodes.count { $0.ip == node.ip && $0.info["config_file"] == node.info["config_file"] }
            guard userCount > 1 || node.clusterInfo["cluster_shared_config_file"] == "1" else { continue }
            throw AdminError(
                "Several nodes share \(node.info["config_file"]), and could not start after CONFIG REWRITE, so nothing was written. "
                    + "Shared settings and users last without it. Edit the file for all others."
            )
        }
    }
}
