// Ranks the keys, commands and clients of a whole cluster by their load between two readings.

internal import ApusCluster
internal import ApusLink

package struct Activity: Encodable, Sendable {
    package struct Key: Encodable, Sendable {
        package let name: String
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
        /// The fields of CLIENT LIST by id.
        var clients: [Int: [Substring: Substring]] = [:]
        var refusal: String?
    }

    private let nodes: [NodeID: Node]

    /// Also begins the sample of keys that the next reading gets.
    package init(_ cluster: RemoteCluster) throws {
        let members = try cluster.survey().nodes.filter(\.isUp)
        let results = concurrently(members) { try Self.read($0, on: cluster.connection(to: $0)) }
        nodes = Dictionary(
            zip(members, results).compactMap { member, result in (try? result.get()).map { (member.id, $0) } }
        ) { $1 }
    }

    package func activity(since former: ActivityReading, limit: Int) -> Activity {
        var (activity, commands) = (Activity(), [String: (calls: Double, microseconds: Double)]())
        for (id, node) in nodes {
            if let refusal = node.refusal { activity.gaps.append("\(node.address): \(refusal)") }
            guard let before = former.nodes[id] else { continue }
            let seconds = max(0.001, (node.time - before.time) / .seconds(1))
            func rate(_ now: Int, _ then: Int?) -> Double { max(0, Double(now) - Double(then ?? 0)) / seconds }
            activity.keys += node.keys.map {
                .init(name: $0[1].text, database: $0[3].integer ?? 0, perSecond: $0[5].integer ?? 0, node: node.address)
            }
            for (name, counts) in node.commands {
                commands[name, default: (0, 0)].calls += rate(counts.calls, before.commands[name]?.calls)
                commands[name, default: (0, 0)].microseconds += rate(
                    counts.microseconds,
                    before.commands[name]?.microseconds
                )
            }
            activity.clients += node.clients.map { id, fields in
                func text(_ name: Substring) -> String { String(fields[name] ?? "") }
                let perSecond = Self.whole(
                    rate(Int(text("tot-cmds")) ?? 0, before.clients[id]?["tot-cmds"].flatMap { Int($0) })
                )
                return .init(
                    id: id,
                    address: text("addr"),
                    name: text("name"),
                    user: text("user"),
                    perSecond: perSecond,
                    lastCommand: text("cmd"),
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
        activity.gaps.sort()
        return activity
    }

    /// The commands of this tool and of replicas, which would fill the ranks of a quiet cluster.
    private static let ownCommands: Set<String> = [
        "info", "client|list", "hotkeys|sample", "cluster|relay", "cluster|nodes", "cluster|info", "cluster|plan",
        "cluster|transactions", "config|get", "replconf", "acl|list", "function|list", "cluster|slot-stats",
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
            let counts = fields(value[...], separatedBy: ",")
            node.commands[String(name.dropFirst("cmdstat_".count))] = (
                Int(counts["calls"] ?? "") ?? 0, Int(counts["usec"] ?? "") ?? 0
            )
        }
        for client in replies[2].text.split(separator: "\n").map({ fields($0, separatedBy: " ") }) {
            // Remote sessions, replicas, primaries and moving slots repeat the commands of others.
            guard let id = Int(client["id"] ?? ""), client["flags"]?.contains(where: "gSMi".contains) == false,
                !ownCommands.contains(String(client["cmd"] ?? ""))
            else { continue }
            node.clients[id] = client
        }
        return node
    }

    private static func fields(_ text: Substring, separatedBy separator: Character) -> [Substring: Substring] {
        Dictionary(
            text.split(separator: separator).map { ($0.prefix { $0 != "=" }, $0.drop { $0 != "=" }.dropFirst()) }
        ) { $1 }
    }
}
