// Measures how fast a cluster recovers when as many primaries die at once as it can survive.

import ApusCluster

/// A cluster with one replica for each primary, and a node timeout of 15 seconds.
public struct MassFailover {
    private var cluster: Simulation
    private let primaryCount: Int

    public init(primaryCount: Int, seed: UInt64) {
        self.primaryCount = primaryCount
        let count = 2 * primaryCount
        cluster = Simulation(
            seed: seed,
            nodeCount: count,
            nodeTimeout: .seconds(15),
            keepsHistory: false,
            formed: count,
            replicas: primaryCount
        )
        cluster.delayMilliseconds = 1...3
    }

    /// The greatest number of primaries that can die while a majority is left to vote.
    public var victimCount: Int { (primaryCount - 1) / 2 }

    /// Kills `victimCount` primaries. Returns the time until all slots are served again; nil after two minutes.
    ///
    /// - Parameters:
    ///   - silently: whether the machines fail, so that their connections stay open.
    ///   - progress: gets the time and the number of promoted replicas, ten times per simulated second.
    public mutating func run(silently: Bool, progress: (Duration, Int) -> Void = { _, _ in }) -> Duration? {
        let replicas = primaryCount..<2 * primaryCount
        for number in replicas { cluster.handle(.replicationOffset(1), on: number) }
        cluster.run(for: .seconds(10))
        for number in replicas { cluster.handle(.upToDate(cluster.time(of: number)), on: number) }
        for number in 0..<victimCount { cluster.crash(number, silently: silently) }

        let (start, owners) = (cluster.now, victimCount..<primaryCount + victimCount)
        let hasRecovered = cluster.run(within: .seconds(120)) { cluster in
            progress(cluster.now - start, replicas.count { cluster[$0].myself.isPrimary })
            return owners.allSatisfy {
                cluster[$0].myself.isPrimary && cluster[$0].servesClients(at: cluster.time(of: $0))
            }
        }
        return hasRecovered ? cluster.now - start : nil
    }
}
