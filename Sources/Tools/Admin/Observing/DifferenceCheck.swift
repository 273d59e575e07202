// Finds settings, users and functions that differ between nodes, so that a failover or a move changes what clients get.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusLink

struct DifferenceCheck {
    private typealias Values = [(node: Survey.Node, byName: [String: String])]

    private let cluster: RemoteCluster
    private let nodes: [Survey.Node]

    /// A longer library would fill the screen.
    private static let shownCodeByteCount = 4096
    /// The beginnings of the settings that belong to one node.
    private static let ownSettings = [
        "port", "bind", "dir", "pidfile", "logfile", "unixsocket", "dbfilename", "appendfilename", "appenddirname",
        "aclfile", "archive-spool-dir", "archive-credentials-file", "standby-credentials-file", "availability-zone",
        "cluster-announce-",
        "cluster-port", "cluster-config-file", "cluster-seeds",
        "cluster-secret-file", "replicaof", "slaveof", "replica-announce-", "slave-announce-", "replica-priority",
        "slave-priority", "cluster-replica-no-failover", "cluster-slave-no-failover", "tls-port", "gateway-port",
        "gateway-tls-port", "tls-cert-",
        "tls-key-",
        "tls-client-", "tls-ca-", "tls-dh-", "http-", "io-threads", "shards", "syslog-ident", "daemonize", "supervised",
        "tier-dir", RecoveryJournal.directive,
    ]

    init(_ cluster: RemoteCluster, _ survey: Survey) { (self.cluster, nodes) = (cluster, survey.witnesses) }

    var findings: [Finding] {
        guard nodes.count > 1 else { return [] }
        return compare("settings", ["CONFIG", "GET", "*"], { $0.fields.mapValues(\.text) }, settingFindings)
            + compare("users", ["ACL", "LIST"], Self.users, userFindings)
            + (haveFunctions ? compare("functions", RemoteLibraries.request, Self.libraries, libraryFindings) : [])
    }

    /// Functions came with version 7 of Redis.
    private var haveFunctions: Bool {
        nodes.allSatisfy { Int($0.info["redis_version"].prefix { $0 != "." }) ?? 0 >= 7 }
    }

    private func compare(
        _ subject: String,
        _ request: Request,
        _ parse: (Reply) -> [String: String],
        _ findings: (Values) -> [Finding]
    ) -> [Finding] {
        do {
            let replies = try concurrently(nodes) { [cluster] in try cluster.connection(to: $0).call(request) }.map {
                try $0.get()
            }
            return findings(zip(nodes, replies).map { ($0, parse($1)) })
        } catch {
            return [Finding(unchecked: "The \(subject) were not compared.", after: error, needing: request.title)]
        }
    }

    /// Only nodes of one product and version are compared, because others have other defaults.
    private func settingFindings(_ values: Values) -> [Finding] {
        Dictionary(grouping: values, by: \.node.info.product).sorted { $0.key < $1.key }.flatMap { _, values in
            Self.differences(values).compactMap { name, groups in
                let directive = Directive.named(name)
                guard !Self.ownSettings.contains(where: name.hasPrefix), !name.hasSuffix("cpulist"),
                    // Builds between two releases have one version, but not the same directives.
                    groups.count(where: { $0.value != nil }) > 1,
                    directive.map({ $0.name == name || values[0].byName[$0.name] == nil }) ?? true
                else { return nil }
                let isSecret = directive?.traits.contains(.sensitive) ?? true
                let parts = groups.map { "\(isSecret ? "one value" : "\"\($0.value ?? "")\"") on \($0.nodes.names)" }
                // The most common write quorum may be one that was lowered in a disaster.
                let known = groups.compactMap(\.value)
                let value =
                    isSecret
                    ? nil : name == "replica-write-quorum" ? known.max { Int($0) ?? 0 < Int($1) ?? 0 } : known.first
                return Finding(
                    .differentSetting,
                    "The setting \(name) differs: \(parts.joined(separator: "; ")).",
                    remedy: remedy(setting: name, to: value)
                )
            }
        }
    }

    /// - Parameter value: nil for a secret.
    private func remedy(setting name: String, to value: String?) -> String {
        guard Directive.named(name)?.traits.isDisjoint(with: [.immutable, .protected]) != false else {
            return "Write one value into the files of all nodes, and restart those that had another."
        }
        guard let value else {
            return
                "Put the value into $VALUE, and run \(settingCall(name, ShellVariable("VALUE"))). Write it into the files, too."
        }
        return
            "Run \(settingCall(name, value))\(name == "replica-write-quorum" ? " when each shard has its replicas" : "")."
    }

    /// Gives all nodes the first of these sets of rules. It shows no hash of a password.
    private func remedy(user name: String, _ variants: [[String]]) -> String {
        let rules = variants.first { !$0.isEmpty } ?? []
        func hashes(_ rules: [String]) -> Set<String> { Set(rules.filter { $0.hasPrefix("#") }) }
        let keepsPasswords = !hashes(rules).isEmpty && Set(variants.map(hashes)).count == 1
        var words = ["ACL", "SETUSER", name, keepsPasswords ? "resetkeys" : "reset", "resetchannels"]
        if variants.joined().contains(where: { $0.hasPrefix("(") }) { words.append("clearselectors") }
        if variants.joined().contains(where: { $0.hasPrefix("role=") }) { words.append("resetroles") }
        var command: [any CustomStringConvertible] = words + rules.filter { !$0.hasPrefix("#") }
        guard !keepsPasswords, !hashes(rules).isEmpty else { return "Run \(toolCall("call", sending: command))." }
        command.append(ShellVariable("PASSWORD", after: ">"))
        return "Put the user's password into $PASSWORD, and run \(toolCall("call", sending: command))."
    }

    private func remedy(role name: String, _ variants: [[String]]) -> String {
        let words: [String] = ["ACL", "SETROLE", name] + RoleList.resetRules + (variants.first { !$0.isEmpty } ?? [])
        return "Run \(toolCall("call", sending: words))."
    }

    private func userFindings(_ values: Values) -> [Finding] {
        func words(_ rules: String?) -> [String] { (rules ?? "").split(separator: " ").map(String.init) }
        // Servers print the same rules in different orders. The remedy needs the order of one of them.
        let sorted: Values = values.map { ($0.node, $0.byName.mapValues { words($0).sorted().joined(separator: " ") }) }
        return Self.differences(sorted).map { name, groups in
            let variants = groups.map { group in words(values.first { $0.node.id == group.nodes[0].id }?.byName[name]) }
            let parts = groups.map { "\($0.value == nil ? "missing" : "one set of rules") on \($0.nodes.names)" }
            return Finding(
                .differentUser,
                "The \(name) differs: \(parts.joined(separator: "; ")).",
                remedy: name.hasPrefix("role ")
                    ? remedy(role: words(name)[1], variants) : remedy(user: words(name)[1], variants)
            )
        }
    }

    /// A replica has the libraries of its primary, and a new primary gets them with its first slots.
    private func libraryFindings(_ values: Values) -> [Finding] {
        Self.differences(values.filter { !$0.node.line.slots.isEmpty }).map { name, groups in
            let parts = groups.map { "\($0.value == nil ? "missing" : "one version") on \($0.nodes.names)" }
            let code = groups.compactMap(\.value).first ?? ""
            let isShort = code.utf8.count <= Self.shownCodeByteCount
            let word: any CustomStringConvertible = isShort ? code : ShellVariable("CODE")
            let call = toolCall("call", "--primaries", sending: ["FUNCTION", "LOAD", "REPLACE", word])
            return Finding(
                .differentLibrary,
                "The function library \(name) differs: \(parts.joined(separator: "; ")).",
                remedy: isShort ? "Run \(call)." : "Put its code into $CODE, and run \(call)."
            )
        }
    }

    private static func libraries(_ reply: Reply) -> [String: String] {
        RemoteLibraries.sources(in: reply).mapValues { String(decoding: $0, as: UTF8.self) }
    }

    /// Returns the rules under `user NAME` or `role NAME`, without the words that only some servers print.
    private static func users(_ reply: Reply) -> [String: String] {
        let skipped: Set<Substring> = ["sanitize-payload", "skip-sanitize-payload", "alldbs", "resetchannels"]
        let lines = reply.elements.map { $0.text.split(separator: " ").filter { !skipped.contains($0) } }.filter {
            $0.count > 1
        }
        return Dictionary(lines.map { ("\($0[0]) \($0[1])", $0.dropFirst(2).joined(separator: " ")) }) { $1 }
    }

    /// Returns each name whose value differs, with the nodes that have each value. The most common value is first.
    private static func differences(_ values: Values) -> [(
        name: String, groups: [(value: String?, nodes: [Survey.Node])]
    )] {
        Set(values.flatMap(\.byName.keys)).sorted().compactMap { name in
            let groups = Dictionary(grouping: values) { $0.byName[name] }.map {
                (value: $0.key, nodes: $0.value.map(\.node))
            }
            guard groups.count > 1 else { return nil }
            return (
                name, groups.sorted { ($1.nodes.count, $0.nodes[0].address) < ($0.nodes.count, $1.nodes[0].address) }
            )
        }
    }
}
