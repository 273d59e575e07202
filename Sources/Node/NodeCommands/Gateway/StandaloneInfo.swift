// Rewrites the text of INFO for a client of the gateway, which must not learn of a cluster or of a replica.

internal import ApusConfiguration

struct StandaloneInfo: Sendable {
    private let values: [Substring: String]

    init(_ configuration: Configuration) {
        let port = configuration.gateway.port != 0 ? configuration.gateway.port : configuration.tls.gatewayPort
        values = [
            "redis_mode": "standalone", "server_mode": "standalone", "cluster_enabled": "0", "role": "master",
            "connected_slaves": "0", "loading": "0", "async_loading": "0", "tcp_port": "\(port)",
        ]
    }

    func rewrite(_ text: String) -> String {
        rewrite(text.split(separator: "\r\n" as Character, omittingEmptySubsequences: false).map(String.init)).joined(
            separator: "\r\n"
        )
    }

    func rewrite(_ lines: [String]) -> [String] {
        var isAboutReplication = false
        return lines.compactMap { line in
            if line.hasPrefix("#") { isAboutReplication = line == "# Replication" }
            let name = line.prefix { $0 != ":" }
            if isAboutReplication, Self.describesLink(name) { return nil }
            return values[name].map { "\(name):\($0)" } ?? line
        }
    }

    /// Whether a field describes this node's primary or one of its replicas.
    private static func describesLink(_ name: Substring) -> Bool {
        let ownFields = ["master_repl", "master_failover_state"]
        return name.hasPrefix("slave") || name.hasPrefix("replica_")
            || name.hasPrefix("master_") && !ownFields.contains(where: name.hasPrefix)
    }
}
