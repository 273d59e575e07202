// `/api/heat`: the memory or the load of each slot. The figures are rougher and quicker than those for a rebalancing.

internal import ApusAdmin

struct HeatQuery: Decodable {
    private enum Measure: String, Decodable { case memory, load }

    private let measure: Measure

    /// Returns bytes, or microseconds of CPU per second.
    func weights(in cluster: RemoteCluster) throws -> [Double] {
        let weights = SlotWeights(cluster, try cluster.survey())
        return try (measure == .memory ? weights.memory(sampleCount: 4) : weights.load(seconds: 1)).map { $0.rounded() }
    }
}
