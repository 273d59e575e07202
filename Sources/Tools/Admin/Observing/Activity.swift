// Ranks the keys, commands and clients of a whole cluster by their load between two readings.

internal import ApusCluster
package import ApusLink

package struct Activity: Encodable, Sendable {
    package struct Key: Encodable, Sendable {
        package let name: Reply
        package let database: Int
        package let perSecond: Int
        package let node: String
    }

    package struct Command: Encodable, Sendable {
        package let name: String
        package let perSecond: Int
        package let microsecondsPerCall: Int
    }

    package struct Client: Encodable, Sendable {
        package let id: Int
        package let address: String
        package let name: String
        package let user: String
        package let perSecond: Int
        package let lastCommand: String
        package let node: String
    }

    package var keys: [Key] = []
    package var commands: [Command] = []
    package var clients: [Client] = []
    package var connections: [ConnectionGroup] = []
    /// Why the ranks of a node are missing.
    package var gaps: [String] = []

    package init() {}
}

/// The counters of all nodes at one moment.
package struct ActivityReading: Sendable {
    private struct Node {
        let address: String
        let time = ContinuousClock.now
        var keys: [Reply] = []
        var commands: [String: (calls: Int, microseconds: Int)] = [:]
        /// By id.
        var clients: [Int: ClientLine] = [:]
        var refusal: String?
    }

    private let nodes: [NodeID: Node]

    /// Also begins the sample of keys that the next reading gets.
    package init(_ cluster: RemoteCluster) throws {
        let members = try cluster.survey().nodes
        let results = concurrently(members) { try Self.read($0, on: cluster.connection(to: $0)) }
        nodes = Dictionary(
            zip(members, results).map {
                ($0.id, (try? $1.get()) ?? Node(address: $0.title, refusal: "The node does not answer."))
            }
        ) { $1 }
    }

    package func activity(since former: ActivityReading, limit: Int) -> Activity {
        var (activity, commands) = (Activity(), [String: (calls: Double, microseconds: Double)]())
        for (id, node) in nodes {
            if let refusal = node.refusal { activity.gaps.append("\(node.address): \(refusal)") }
            // All counters of a node that was silent would look new.
            guard let before = former.nodes[id], !before.commands.isEmpty || before.refusal == node.refusal else {
                continue
            }
            let seconds = max(0.001, (node.time - before.time) / .seconds(1))
            func rate(_ now: Int, _ then: Int?) -> Double { max(0, Double(now) - Double(then ?? 0)) / seconds }
            activity.keys += node.keys.map {
                .init(name: $0[1], database: $0[3].integer ?? 0, perSecond: $0[5].integer ?? 0, node: node.address)
            }
            for (name, counts) in node.commands {
                commands[name, default: (0, 0)].calls += rate(counts.calls, before.commands[name]?.calls)
                commands[name, default: (0, 0)].microseconds += rate(
                    counts.microseconds,
                    before.commands[name]?.microseconds
                )
            }
            activity.clients += node.clients.map { id, fields in
                let perSecond = Self.whole(rate(fields.number("tot-cmds"), before.clients[id]?.number("tot-cmds")))
                return .init(
                    id: id,
                    address: fields["addr"],
                    name: fields["name"],
                    user: fields["user"],
                    perSecond: perSecond,
                    lastCommand: fields["cmd"],
                    node: node.address
                )
            }
        }
        activity.commands = commands.filter { $0.value.calls > 0 && !Self.ownCommands.contains($0.key) }.map {
            .init(
                name: $0,
                perSecond: Self.whole($1.calls),
                microsecondsPerCall: Self.whole($1.microseconds / $1.calls)
            )
        }
        func rank<Item>(_ items: inout [Item], by load: (Item) -> Int) {
            items = Array(items.filter { load($0) > 0 }.sorted { load($0) > load($1) }.prefix(limit))
        }
        rank(&activity.keys, by: \.perSecond)
        rank(&activity.commands, by: \.perSecond)
        rank(&activity.clients, by: \.perSecond)
        activity.connections = Array(ConnectionGroup.all(of: nodes.values.flatMap(\.clients.values)).prefix(limit))
        activity.gaps.sort()
        return activity
    }

    /// The commands of this tool and of replicas, which would fill the ranks of a quiet cluster.
    private static let ownCommands: Set<String> = [
        "info", "client|list", "hotkeys|sample", "cluster|relay", "cluster|nodes", "cluster|info", "cluster|plan",
        "cluster|transactions", "config|get", "replconf", "acl|list", "function|list", "cluster|slot-stats",
        "metrics", "auth", "hello", "latency|requests", "commandlog|get", "memory|largekeys", "cluster|events",
        "cluster|contention", "cluster|countkeysinslot", "cluster|myid", "cluster|clock",
    ]

    private static func whole(_ number: Double) -> Int { Int(min(number, 1e15).rounded(.up)) }

    private static func read(_ member: Survey.Node, on connection: Connection) throws -> Node {
        // Redis, Valkey and Apus 1.1 ignore `share`, and have no samples. Their replicas count the changes of their primary.
        let replies = try connection.pipeline([
            ["HOTKEYS", "SAMPLE"], ["INFO", "commandstats", "share"], ["CLIENT", "LIST"],
        ])
        var node = Node(
            address: member.address.description,
            keys: replies[0].elements,
            refusal: replies.compactMap(\.error).first
        )
        for (name, value) in InfoFields(replies[1]).values
        where name.hasPrefix("cmdstat_") && (member.isPrimary || replies[0].error == nil) {
            let counts = ClientLine.pairs(in: value[...], separatedBy: ",")
            node.commands[String(name.dropFirst("cmdstat_".count))] = (
                Int(counts["calls"] ?? "") ?? 0, Int(counts["usec"] ?? "") ?? 0
            )
        }
        for client in ClientLine.applications(in: replies[2]) where !ownCommands.contains(client["cmd"]) {
            node.clients[client.number("id")] = client
        }
        return node
    }
}
