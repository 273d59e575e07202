// The time that the clients of a whole cluster have waited in the last 10 to 20 seconds.

internal import ApusCluster
internal import ApusEngine
internal import ApusLink

package struct ClusterLatency: Encodable, Sendable {
    package struct Row: Encodable, Sendable {
        package let name: String
        package let requests: Int
        package let p50Microseconds: Int
        package let p99Microseconds: Int
        /// The mean of each part in microseconds, by the names in `partNames`.
        package let parts: [String: Int]
        package let longestPart: String

        fileprivate init?(_ name: String, _ replies: [[String: Reply]]) {
            var times = RequestTimes()
            for fields in replies {
                var (steps, below) = ((fields["histogram_usec"] ?? .null).elements.map(Self.bounded)[...], 0)
                while let bound = steps.popFirst(), let count = steps.popFirst() {
                    times.count(max(0, count - exchange(&below, with: count)), takingMicroseconds: bound - 1)
                }
                for part in RequestPart.allCases {
                    times.parts[part] += Double(Self.bounded(fields[part.name + "_usec"]))
                }
            }
            guard let median = times.percentile(50), let tail = times.percentile(99) else { return nil }
            let count = times.count
            (self.name, requests, p50Microseconds, p99Microseconds) = (name, count, median, tail)
            let means = RequestPart.allCases.map { ($0.name, Int(min(times.parts[$0] / Double(max(1, count)), 1e15))) }
            (parts, longestPart) = (Dictionary(uniqueKeysWithValues: means), times.parts.longest.name)
        }

        private static func bounded(_ reply: Reply?) -> Int { min(max(reply?.integer ?? 0, 0), 1 << 48) }
    }

    package static let partNames = RequestPart.allCases.map(\.name)

    /// Nil without requests.
    package let all: Row?
    /// By the port of the clients and their kind of database.
    package let clients: [Row]
    /// The requests that each shard has served, also for gateways. They show why forwarding takes long.
    package let shards: [Row]
    /// The nodes whose requests are missing, because they are silent, refuse the user, or are older than Apus 1.4.
    package let unknownNodes: Int

    package init(_ cluster: RemoteCluster, _ survey: Survey) {
        let replies = concurrently(survey.nodes) { node -> Reply? in
            node.info["apus_version"].isEmpty ? nil : try cluster.connection(to: node).call("LATENCY", "REQUESTS")
        }.map { try? $0.get() }
        let rows = zip(survey.nodes, replies).flatMap { node, reply in
            (reply?.elements ?? []).map { (shard: node.line.primary ?? node.id, fields: $0.fields) }
        }
        let ofClients = rows.map(\.fields).filter { $0["port"]?.text != "forwarded" }
        all = Row("all", ofClients)
        clients = Dictionary(grouping: ofClients) { "\($0["port"]?.text ?? ""), \($0["database"]?.text ?? "")" }
            .sorted { $0.key < $1.key }.compactMap { Row($0.key, $0.value) }
        shards = survey.owners.compactMap { owner in
            Row(owner.title, rows.filter { $0.shard == owner.id && $0.fields["port"]?.text != "gateway" }.map(\.fields))
        }
        unknownNodes = replies.count { $0 == nil }
    }
}
