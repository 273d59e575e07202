// Finds settings, users and functions that differ between nodes, so that a failover or a move changes what clients get.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusLink

struct DifferenceCheck {
    private typealias Values = [(node: Survey.Node, byName: [String: String])]

    private let cluster: RemoteCluster
    private let nodes: [Survey.Node]

    /// The beginnings of the settings that belong to one node.
    private static let ownSettings = [
        "port", "bind", "dir", "pidfile", "logfile", "unixsocket", "dbfilename", "appendfilename", "appenddirname",
        "aclfile", "archive-spool-dir", "archive-credentials-file", "availability-zone", "cluster-announce-",
        "cluster-port", "cluster-config-file", "cluster-seeds",
        "cluster-secret-file", "replicaof", "slaveof", "replica-announce-", "slave-announce-", "replica-priority",
        "slave-priority", "cluster-replica-no-failover", "cluster-slave-no-failover", "tls-port", "gateway-port",
        "gateway-tls-port", "tls-cert-",
        "tls-key-",
        "tls-client-", "tls-ca-", "tls-dh-", "http-", "io-threads", "shards", "syslog-ident", "daemonize", "supervised",
    ]

    init(_ cluster: RemoteCluster, _ survey: Survey) { (self.cluster, nodes) = (cluster, survey.witnesses) }

    var findings: [Finding] {
        guard nodes.count > 1 else { return [] }
        return compare("settings", ["CONFIG", "GET", "*"], { $0.fields.mapValues(\.text) }, settingFindings)
            + compare("users", ["ACL", "LIST"], Self.users, userFindings)
            + (haveFunctions ? compare("functions", RemoteLibraries.request, Self.libraries, libraryFindings) : [])
    }

    private var entry: NodeAddress { nodes[0].address }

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
            return [
                Finding(
                    .unchecked,
                    "The \(subject) were not compared. \(error)",
                    remedy: "Use a user who may run \(request.title)."
                )
            ]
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
                let value = isSecret ? "VALUE" : groups[0].value ?? ""
                return Finding(
                    .differentSetting,
                    "The setting \(name) differs: \(parts.joined(separator: "; ")).",
                    remedy: "Run \(entry.toolCall("call", "CONFIG", "SET", name, value)) and then "
                        + "\(entry.toolCall("call", "CONFIG", "REWRITE")), or change the files."
                )
            }
        }
    }

    private func userFindings(_ values: Values) -> [Finding] {
        Self.differences(values).map { name, groups in
            let parts = groups.map { "\($0.value == nil ? "missing" : "one set of rules") on \($0.nodes.names)" }
            return Finding(
                .differentUser,
                "The user \(name) differs: \(parts.joined(separator: "; ")).",
                remedy:
                    "Run \(entry.toolCall("call", "ACL", "SETUSER", name, "reset", "RULES")) with the user's rules, "
                    + "and then ACL SAVE or CONFIG REWRITE."
            )
        }
    }

    /// A replica has the libraries of its primary, and a new primary gets them with its first slots.
    private func libraryFindings(_ values: Values) -> [Finding] {
        Self.differences(values.filter { !$0.node.line.slots.isEmpty }).map { name, groups in
            let parts = groups.map { "\($0.value == nil ? "missing" : "one version") on \($0.nodes.names)" }
            return Finding(
                .differentLibrary,
                "The function library \(name) differs: \(parts.joined(separator: "; ")).",
                remedy:
                    "Run \(entry.toolCall("call", "--primaries", "FUNCTION", "LOAD", "REPLACE", "CODE")) with its code."
            )
        }
    }

    private static func libraries(_ reply: Reply) -> [String: String] {
        RemoteLibraries.sources(in: reply).mapValues { String(decoding: $0, as: UTF8.self) }
    }

    /// Returns the rules of each user, without the words that only some servers print.
    private static func users(_ reply: Reply) -> [String: String] {
        let skipped: Set<Substring> = ["sanitize-payload", "skip-sanitize-payload", "alldbs", "resetchannels"]
        let lines = reply.elements.map { $0.text.split(separator: " ").filter { !skipped.contains($0) } }.filter {
            $0.count > 1
        }
        return Dictionary(lines.map { (String($0[1]), $0.dropFirst(2).sorted().joined(separator: " ")) }) { $1 }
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
