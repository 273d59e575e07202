// INFO with `gateway-view node`: the text of the entry node, with the sums of all shards in the section Keyspace.
//
// Clients send INFO when they connect, and monitoring needs it most during a failure. So it does not wait for a shard
// that is down, but says how many are missing.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusLink
internal import ApusProtocol
internal import ApusTransactions

final class InfoJob: GatewayJob {
    private static let heading = "# Keyspace"

    private var broadcast: Broadcast
    /// The text of the entry node.
    private var own: [Substring]?

    init(_ request: ParsedRequest) { broadcast = Broadcast(request, to: .myself, .own) }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        if own == nil {
            guard broadcast.exchange(client) else { return false }
            let lines = broadcast.results.replies.first.map(Self.lines) ?? []
            guard lines.contains(Self.heading[...]) else { return broadcast.advance(client, reply) }
            own = lines
            broadcast = Broadcast((["INFO", "keyspace"] as Request).encoded, to: .reachableShards, .own)
        }
        guard broadcast.exchange(client), let own, let start = own.firstIndex(of: Self.heading[...]) else {
            return false
        }
        let (replies, missingCount) = broadcast.results
        let sections = replies.map(Self.lines).filter { $0.first == Self.heading[...] }
        var lines = own[...start] + KeyspaceSums(sections.joined()).lines.map { $0[...] }
        lines += Self.missing(shardCount: missingCount + replies.count - sections.count, client.gateway)
        lines += own[start...].drop { !$0.isEmpty }
        reply.verbatim(lines.joined(separator: "\r\n"))
        return true
    }

    func end(_ client: Forwarder) { broadcast.end(client) }

    /// While a member is too old for the view of the cluster, the counters lack all other nodes.
    private static func missing(shardCount: Int, _ gateway: Gateway) -> [Substring] {
        let nodeCount = gateway.settings.view == .cluster ? gateway.topology.map.members.count - 1 : 0
        let fields = [("missing_nodes", nodeCount), ("keyspace_missing_shards", shardCount)].filter { $1 > 0 }
        return fields.isEmpty ? [] : ["", "# Missing"] + fields.map { "\($0):\($1)" }
    }

    /// Returns no lines for an error.
    private static func lines(of reply: [UInt8]) -> [Substring] {
        let text = reply.withBytes { $0.isError ? "" : $0.string.text.dropFirst($0[0] == UInt8(ascii: "=") ? 4 : 0) }
        return text.split(separator: "\r\n" as Character, omittingEmptySubsequences: false)
    }
}

/// Adds up lines such as `db0:keys=3,expires=1,avg_ttl=500`.
package struct KeyspaceSums {
    private static let average = "avg_ttl"

    /// The fields of each database, in their order. The average is kept as a sum.
    private var databases: [Int: [(name: Substring, sum: Double)]] = [:]

    package init(_ lines: some Sequence<Substring>) {
        for line in lines {
            let halves = line.split(separator: ":")
            guard halves.count == 2, line.hasPrefix("db"), let number = Int(halves[0].dropFirst(2)) else { continue }
            var expiringCount = 0.0
            for pair in halves[1].split(separator: ",").map({ $0.split(separator: "=") }) where pair.count == 2 {
                let value = Double(Int(pair[1]) ?? 0)
                if pair[0] == "expires" { expiringCount = value }
                add(pair[0] == Self.average ? value * expiringCount : value, to: pair[0], of: number)
            }
        }
    }

    private mutating func add(_ value: Double, to name: Substring, of database: Int) {
        if let index = databases[database]?.firstIndex(where: { $0.name == name }) {
            databases[database]?[index].sum += value
        } else {
            databases[database, default: []].append((name, value))
        }
    }

    package var lines: [String] {
        databases.sorted { $0.key < $1.key }.map { number, fields in
            let expiringCount = max(1, fields.first { $0.name == "expires" }?.sum ?? 0)
            let pairs = fields.map { name, sum in
                "\(name)=\(Int(exactly: (name == Self.average ? sum / expiringCount : sum).rounded()) ?? .max)"
            }
            return "db\(number):" + pairs.joined(separator: ",")
        }
    }
}
