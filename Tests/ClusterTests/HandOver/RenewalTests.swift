// Tests the elections of primaries in simulated clusters.

import ApusSimulator
import Testing

@testable import ApusCluster

@Suite struct `A primary that needs a new epoch` {
    private func formed(primaries: Int, seed: UInt64 = 1) throws -> Simulation {
        var cluster = Simulation(
            seed: seed,
            nodeCount: 2 * primaries,
            keepsHistory: false,
            formed: 2 * primaries,
            replicas: primaries
        )
        let isServing = cluster.run(within: .seconds(30)) { $0.isServing && $0.allNodesAgree }
        try #require(isServing)
        return cluster
    }

    @Test(arguments: [1, 2, 3, 12])
    func `takes turns with all others`(primaries: Int) throws {
        var cluster = try formed(primaries: primaries)

        for number in 0..<primaries {
            cluster.administer(number) { state, _ in state.handOver.pauseAndOfferRole(&state.core) }
        }

        let isDone = cluster.run(within: .seconds(10)) { cluster in
            cluster.running.allSatisfy { !cluster[$0].hasUndecidedHandOvers }
        }
        #expect(isDone)
    }

    @Test func `does not resolve a collision of epochs without a majority`() throws {
        var cluster = try formed(primaries: 5)
        cluster.partition([0], [1])
        for number in 0...1 { cluster.administer(number) { state, now in _ = state.bumpEpoch(at: now) } }
        cluster.partition([0, 1])

        cluster.run(for: .milliseconds(1500))
        #expect(cluster[0].myself.configEpoch == cluster[1].myself.configEpoch)

        cluster.heal()
        let isResolved = cluster.run(within: .seconds(30)) { $0[0].myself.configEpoch != $0[1].myself.configEpoch }
        #expect(isResolved)
    }
}
