// Says how evenly a weight is spread over the shards, and which slots prevent an even spread.

internal import ApusCluster
internal import ApusCoordination

struct Imbalance {
    private let layout: ClusterLayout
    private let weights: [Double]
    private let measure: SlotMeasure
    private let loads: [Double]

    init(_ layout: ClusterLayout, _ weights: [Double], _ measure: SlotMeasure) {
        (self.layout, self.weights, self.measure) = (layout, weights, measure)
        loads = layout.primaries.filter(\.isUp).map { $0.slots.reduce(0) { $0 + weights[$1] } }
    }

    func remarks(comparedWith before: Imbalance) -> [String] {
        guard measure != .slots else { return [] }
        guard mean > 0 else { return ["The cluster has no \(measure == .load ? "load" : "keys") to balance."] }
        let outcome = before.loads == loads ? "" : ", and will have \(peak) %"
        let hot = weights.indices.filter { weights[$0] > mean * (1 + measure.tolerance) }.map { slot in
            let owner = layout.primaries.first { $0.slots.contains(slot) }?.name ?? "no node"
            return
                "Slot \(slot) on \(owner) alone has \(Int(100 * weights[slot] / mean)) % of the mean \(measure) of a shard, "
                + "and cannot be split. \(toolCall("send", "--node", owner, sending: ["CLUSTER", "GETKEYSINSLOT", slot, 10])) names its keys."
        }
        return ["The heaviest shard has \(before.peak) % of the mean \(measure)\(outcome)."] + hot
    }

    private var mean: Double { loads.reduce(0, +) / Double(max(1, loads.count)) }
    private var peak: Int { mean > 0 ? Int((100 * (loads.max() ?? 0) / mean).rounded()) : 100 }
}

extension SlotMeasure {
    /// The fraction of the mean by which a shard may differ. Measured weights are noisy, and must not cause moves.
    var tolerance: Double {
        switch self {
        case .slots: 0
        case .memory: 0.02
        case .load: 0.05
        }
    }
}
