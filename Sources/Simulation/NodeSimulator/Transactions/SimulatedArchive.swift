// Cuts the logs of a cluster at logical times, and checks that each transaction is whole or absent.
//
// The bus does not keep the clocks together here, so only the links of the gateways and the moves of slots order them.

internal import ApusCluster
internal import ApusSimulator
internal import ApusTransactions

struct SimulatedArchive {
    private static let cutCount = 40
    private static let hour: Int64 = 3_600_000

    let carriesClock: Bool

    /// Now and then, a node has a wall clock that is an hour ahead of the others, or a moment.
    func disturbClocks(of awake: [Int], in cluster: DataCluster) {
        for number in awake where Int.random(in: 0..<40, using: &cluster.random) == 0 {
            cluster[number].observe(
                cluster[number].logicalTime + (Bool.random(using: &cluster.random) ? Self.hour : 50)
            )
        }
    }

    func check(_ cluster: DataCluster) -> [String] {
        let logs = cluster.awake.filter { cluster.simulation[$0].myself.isPrimary }.map { cluster[$0].log }.filter {
            !$0.isEmpty
        }
        let times = Set(logs.joined().filter(Self.isOfTransaction).map(\.time)).sorted().shuffled(
            using: &cluster.random
        )
        for time in times.prefix(Self.cutCount) {
            let shards = logs.map {
                DataNode(keys: cluster.keys, history: 0, log: Array($0.prefix { $0.time <= time }))
            }
            let records = shards.flatMap(\.transactions.records)
            for shard in shards { shard.complete(by: records) }
            // Lists only grow, so the newest owner has the longest. A key without any is being handed over.
            let lists = cluster.keys.compactMap { key in
                shards.filter { !$0.imports.contains(key) && $0.has(key) }.map { (key: key, numbers: $0.list(key)) }.max
                { $0.numbers.count < $1.numbers.count }
            }
            if let finding = cluster.transactions?.contradictions(in: lists).first {
                return ["in the cut at \(time), \(finding)"]
            }
        }
        return []
    }

    private static func isOfTransaction(_ change: DataNode.Change) -> Bool {
        guard case .command(let bytes) = change.content else { return false }
        return bytes.indices.contains { bytes[$0...].starts(with: Record.name.utf8) }
    }
}
