// The nodes.conf files of a cluster that exists before the simulation begins.

import ApusCluster
import ApusProtocol

/// A cluster whose primaries have equal shares of the slots and distinct config epochs.
struct FormedCluster {
    private var lines: [(head: String, tail: String)] = []

    /// - Parameter replicaCount: how many of the last nodes are replicas. They follow the primaries in order.
    init(nodeCount: Int, replicaCount: Int, using random: inout SeededGenerator) {
        let count = nodeCount - replicaCount
        let primaries = (0..<count).map { _ in
            (id: NodeID.random(using: &random), shard: ShardID.random(using: &random))
        }
        for number in 0..<nodeCount {
            let (primary, epoch) = (primaries[number % count], number % count + 1)
            let id = number < count ? primary.id : NodeID.random(using: &random)
            let head = "\(id) \(Simulation.ip(of: number)):7000@17000,,tls-port=0,shard-id=\(primary.shard) "
            if number < count {
                let (start, end) = (slotCount * number / count, slotCount * (number + 1) / count)
                lines.append((head, "master - 0 0 \(epoch) connected \(start)-\(end - 1)\n"))
            } else {
                lines.append((head, "slave \(primary.id) 0 0 \(epoch) connected\n"))
            }
        }
    }

    func nodesConfiguration(of number: Int) -> String {
        var text = ""
        for (other, line) in lines.enumerated() {
            text += line.head + (other == number ? "myself," : "") + line.tail
        }
        return text + "vars currentEpoch \(lines.count) lastVoteEpoch 0\n"
    }
}
