// Builds the survey of a damaged cluster from a few facts about each node.

import ApusCluster
import ApusLink

@testable import ApusAdmin

struct TestNode {
    let number: Int
    var primary: Int?
    var slots = ""
    var isUp = true
    /// The shard whose data the node has, by the number of its first primary; nil for none.
    var data: Int?
    var offset = 100
    var info: [String: String] = [:]
    var strangers: Set<Int> = []

    static func id(_ number: Int) -> NodeID { NodeID(String(repeating: String(number, radix: 16), count: 40))! }

    var line: String {
        let flags = (primary == nil ? "master" : "slave") + (isUp ? "" : ",fail")
        let followed = primary.map { "\(Self.id($0))" } ?? "-"
        return "\(Self.id(number)) 10.0.0.\(number):7000@17000 \(flags) \(followed) 0 0 \(number) connected \(slots)"
    }
}

/// The shards 1, 4 and 7, each with the next two nodes as its replicas.
func healthyNodes() -> [Int: TestNode] {
    var nodes: [Int: TestNode] = [:]
    for (primary, slots) in [(1, "0-5460"), (4, "5461-10921"), (7, "10922-16383")] {
        nodes[primary] = TestNode(number: primary, slots: slots, data: primary)
        for number in primary + 1...primary + 2 {
            nodes[number] = TestNode(number: number, primary: primary, data: primary)
        }
    }
    return nodes
}

func damage(of nodes: [Int: TestNode], quorum: Int = 1, ranks: ShardCopy.Ranks = [:]) -> Damage {
    let all = nodes.values.sorted { $0.number < $1.number }
    let surveyed = all.map { node in
        let line = NodeLine.all(in: node.line)[0]
        var surveyed = Survey.Node(line: line, address: line.address, ip: line.address.host)
        guard node.isUp else {
            surveyed.failure = AdminError("It is silent.", cause: .connection)
            return surveyed
        }
        surveyed.view = all.filter { !node.strangers.contains($0.number) }.flatMap { NodeLine.all(in: $0.line) }
        let isLinked = node.primary.flatMap { nodes[$0]?.isUp } == true
        surveyed.info.values = [
            "data_shard": node.data.map { "shard\($0)" } ?? "", "data_offset": "\(node.offset)",
            "master_link_status": isLinked ? "up" : "down", "db0": node.data == nil ? "" : "keys=5",
        ].merging(node.info) { $1 }
        return surveyed
    }
    let shards = all.map { (TestNode.id($0.number), "shard\($0.primary ?? $0.number)") }
    return Damage(
        Survey(nodes: surveyed),
        writeQuorum: quorum,
        shardIDs: Dictionary(uniqueKeysWithValues: shards),
        ranks: ranks
    )
}

extension Survey.Node {
    var number: Int { Int(ip.split(separator: ".")[3])! }
}
