// Measures how much memory or processor time each slot costs.

internal import ApusCluster
internal import ApusLink
internal import ApusProtocol
internal import Glibc

package enum SlotMeasure: String, CaseIterable, Sendable {
    case slots, memory, load
}

package struct SlotWeights {
    private let cluster: RemoteCluster
    private let survey: Survey

    package init(_ cluster: RemoteCluster, _ survey: Survey) { (self.cluster, self.survey) = (cluster, survey) }

    /// Returns the bytes of each slot. A slot with more than `sampleCount` keys is estimated from that many.
    package func memory(sampleCount: Int = 200) throws -> [Double] {
        try sum { connection, node in
            var bytes: [(Int, Double)] = []
            for database in node.info.keyCounts.keys {
                try connection.select(database)
                for slots in Array(node.line.slots).chunks(of: 64) {
                    bytes += zip(slots, try Self.bytes(of: slots, on: connection, sampleCount: sampleCount))
                }
            }
            try connection.select(0)
            return bytes
        }
    }

    /// Returns the microseconds of CPU that each slot uses within `seconds`. The nodes count by slot for that time.
    package func load(seconds: Int) throws -> [Double] {
        let setting = "cluster-slot-stats-enabled"
        var switchedOn: [Survey.Node] = []
        defer { for node in switchedOn { _ = try? cluster.connection(to: node).call("CONFIG", "SET", setting, "no") } }
        for node in survey.owners {
            let connection = try cluster.connection(to: node)
            guard let value = try connection.call("CONFIG", "GET", setting).fields[setting] else {
                throw AdminError("\(node.address) runs \(node.info.product), which cannot count the load of slots.")
            }
            guard value.text == "no" else { continue }
            try connection.call("CONFIG", "SET", setting, "yes")
            switchedOn.append(node)
        }
        let before = try processorTimes()
        sleep(UInt32(clamping: seconds))
        return zip(before, try processorTimes()).map { max(0, $1 - $0) }
    }

    /// Returns the microseconds of CPU of each slot since its node began to count; 0 where the node does not count.
    package func processorTimes() throws -> [Double] {
        try sum { connection, _ in
            try connection.call("CLUSTER", "SLOT-STATS", "SLOTSRANGE", 0, slotCount - 1).elements.map {
                ($0[0].integer ?? -1, Double($0[1].fields["cpu-usec"]?.integer ?? 0))
            }
        }
    }

    /// Adds up the weights that `measure` finds on each owner of slots.
    private func sum(_ measure: @escaping @Sendable (Connection, Survey.Node) throws -> [(Int, Double)]) throws
        -> [Double]
    {
        var weights = [Double](repeating: 0, count: slotCount)
        for result in concurrently(survey.owners, { [cluster] in try measure(cluster.connection(to: $0), $0) }) {
            for (slot, weight) in try result.get() where weights.indices.contains(slot) {
                weights[slot] += max(0, weight)
            }
        }
        return weights
    }

    /// Estimates the memory of each slot in the selected database, from at most `sampleCount` keys.
    static func bytes(of slots: ArraySlice<Int>, on connection: Connection, sampleCount: Int) throws -> [Double] {
        let counts = try connection.callAll(slots.map { ["CLUSTER", "COUNTKEYSINSLOT", $0] })
        let samples = try connection.callAll(slots.map { ["CLUSTER", "GETKEYSINSLOT", $0, sampleCount] }).map(
            \.elements
        )
        let requests: [Request] = samples.joined().map { ["MEMORY", "USAGE", $0.bytes ?? []] }
        var sizes = try connection.pipeline(requests)[...]
        // A key may have moved meanwhile, so only missing rights are an error.
        if let refusal = sizes.first(where: { $0.errorKind == .noPermission }) {
            _ = try connection.checked(refusal, of: requests[0])
        }
        return zip(counts, samples).map { count, keys in
            defer { sizes.removeFirst(keys.count) }
            let sum = sizes.prefix(keys.count).reduce(0) { $0 + Double($1.integer ?? 0) }
            return sum * Double(count.integer ?? 0) / Double(max(1, keys.count))
        }
    }
}

extension Array {
    func chunks(of size: Int) -> [ArraySlice<Element>] {
        stride(from: 0, to: count, by: size).map { self[$0...].prefix(size) }
    }
}
