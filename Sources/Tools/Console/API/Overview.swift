// `/api/overview`: everything that the map shows, from one survey.

internal import ApusAdmin
internal import ApusCluster
internal import ApusLink

struct Overview: Sendable, Encodable {
    struct Query: Decodable {
        /// The id of the last event that the page has, by `Member.run`.
        let cursors: [String: Int]
    }

    /// The facts about a node that `ClusterStatus` lacks.
    struct Member: Sendable, Encodable {
        /// The node's run id. The ids of its events begin again with each run.
        let run: String
        let hostname: String
        /// The node's `http-port`, if it has one.
        let consolePort: UInt16?
        /// Why the node has not answered.
        let failure: String?
        /// Whether any member has given the node the flag PFAIL, or FAIL.
        let isSuspected: Bool
        let hasFailed: Bool
        /// The members to which the node's bus link is down.
        let brokenLinks: [String]
        let hits: Int
        let misses: Int
        /// The new entries of CLUSTER EVENTS. Redis and Valkey have none.
        let events: [[String: Reply]]
    }

    let status: ClusterStatus
    let latency: ClusterLatency
    let members: [String: Member]

    init(_ examiner: Examiner, _ query: Query) throws {
        let examination = try examiner.glance()
        let (cluster, survey) = (examiner.cluster, examination.survey)
        var flags: [NodeID: NodeFlags] = [:]
        for line in survey.nodes.lazy.flatMap(\.view) { flags[line.id, default: []].formUnion(line.flags) }
        let events = concurrently(survey.nodes) { [cursors = query.cursors] node in
            guard node.info["apus_version"] != "" else { return Reply.null }
            return try cluster.connection(to: node).call("CLUSTER", "EVENTS", cursors[node.info["run_id"]] ?? 0)
        }
        (status, latency) = (ClusterStatus(examination), ClusterLatency(cluster, survey))
        members = zip(survey.nodes, events).reduce(into: [:]) { members, pair in
            let (node, events) = pair
            members[node.id.description] = Member(
                run: node.info["run_id"],
                hostname: node.line.hostname,
                consolePort: UInt16(node.clusterInfo["cluster_console_port"]),
                failure: node.failure?.description,
                isSuspected: flags[node.id]?.contains(.suspected) ?? false,
                hasFailed: flags[node.id]?.contains(.failed) ?? false,
                brokenLinks: node.view.filter { !$0.isConnected }.map(\.id.description),
                hits: node.info.number("keyspace_hits"),
                misses: node.info.number("keyspace_misses"),
                events: (try? events.get())?.elements.map(\.fields) ?? []
            )
        }
    }
}
