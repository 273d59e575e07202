// Tests failovers of whole clusters in the simulator: elections, CLUSTER FAILOVER, migrating replicas, and the lease.

import ApusSimulator
import Testing

@testable import ApusCluster

@Suite struct `A simulated failover` {
    @Test(arguments: 0..<5)
    func `replaces a dead primary, and the other nodes of the shard follow the new one`(
        seed: UInt64
    ) throws {
        var failover = try FailoverCluster(seed: seed, primaries: 3, replicasEach: 2)
        let replicas = failover.replicas(of: 0)

        failover.cluster.crash(0, silently: seed % 2 == 0)
        // The limit allows 1.5 node timeouts (3 s) to suspect the primary, and 2 s for gossip and votes.
        let isReplaced = failover.run(within: .seconds(5)) { failover in
            failover.owner(ofShare: 0).map { replicas.contains($0) && failover.serves($0) } ?? false
        }
        #expect(isReplaced, "seed \(seed)")
        let winner = try #require(failover.owner(ofShare: 0))
        let loser = try #require(replicas.first { $0 != winner })
        let follows = failover.run(within: .seconds(2)) { $0.replicas(of: winner).contains(loser) }
        #expect(follows, "seed \(seed)")

        failover.cluster.start(0)
        try failover.settle("node 0 did not rejoin")
        #expect(Set(failover.replicas(of: winner)) == [0, loser], "seed \(seed)")
        #expect(failover.violations.isEmpty, "seed \(seed): \(failover.violations[0])")
    }

    @Test(arguments: 0..<3)
    func `promotes the replica with the most data`(seed: UInt64) throws {
        var failover = try FailoverCluster(seed: seed, primaries: 3, replicasEach: 3)
        let replicas = failover.replicas(of: 0)
        failover.isolate(replicas[0])
        failover.run(for: .seconds(1))
        failover.heal()
        // The replica that was cut off still lacks data when the primary dies.
        failover.cluster.crash(0)

        let isReplaced = failover.run(within: .seconds(8)) { $0.owner(ofShare: 0).map { $0 != 0 } ?? false }

        #expect(isReplaced, "seed \(seed)")
        let winner = try #require(failover.owner(ofShare: 0))
        #expect(winner != replicas[0], "seed \(seed)")
        #expect(failover.violations.isEmpty, "seed \(seed)")
    }

    @Test(arguments: 0..<3)
    func `replaces two primaries that die at the same time`(seed: UInt64) throws {
        var failover = try FailoverCluster(seed: seed, primaries: 5, replicasEach: 1)

        for number in 0..<2 { failover.cluster.crash(number) }
        let areReplaced = failover.run(within: .seconds(15)) { failover in
            (0..<2).allSatisfy { failover.owner(ofShare: $0) == 5 + $0 && failover.serves(5 + $0) }
        }

        #expect(areReplaced, "seed \(seed)")
        #expect(failover.violations.isEmpty, "seed \(seed)")
    }

    @Test(arguments: 0..<3)
    func `by CLUSTER FAILOVER loses no write, in both directions`(seed: UInt64) throws {
        var failover = try FailoverCluster(seed: seed, primaries: 3, replicasEach: 1)
        for (old, new) in [(0, 3), (3, 0)] {
            try failover.cluster.administer(new) { (state, now) throws(ClusterError) in
                try state.failover(.agreed, at: now)
            }
            let isDone = failover.run(within: .seconds(4)) { $0.owner(ofShare: 0) == new }
            #expect(isDone, "seed \(seed)")
            #expect(failover.offsets[new] >= failover.offsets[old], "all writes have arrived")
            try failover.settle("the failover was not settled")
            #expect(failover.replicas(of: new) == [old], "seed \(seed)")
        }
        #expect(failover.violations.isEmpty, "seed \(seed)")
    }

    @Test(arguments: 0..<3)
    func `by CLUSTER FAILOVER never stops the other one of two shards`(seed: UInt64) throws {
        var failover = try FailoverCluster(seed: seed, primaries: 2, replicasEach: 1)
        for new in [2, 0, 2, 0] {
            try failover.cluster.administer(new) { (state, now) throws(ClusterError) in
                try state.failover(.agreed, at: now)
            }

            let hasStopped = failover.run(within: .seconds(3)) { !$0.serves(1) }

            #expect(!hasStopped && failover.owner(ofShare: 0) == new, "seed \(seed)")
            try failover.settle("the failover was not settled")
        }
        #expect(failover.violations.isEmpty, "seed \(seed)")
    }

    @Test(arguments: 0..<3)
    func `moves one spare replica to a primary that has lost all of its own`(seed: UInt64) throws {
        var failover = try FailoverCluster(seed: seed, primaries: 3, replicasEach: 2)
        let orphan = failover.replicas(of: 0)

        for number in orphan { failover.cluster.crash(number) }
        let isCovered = failover.run(within: .seconds(20)) { $0.replicas(of: 0).count == 1 }

        #expect(isCovered, "seed \(seed)")
        failover.run(for: .seconds(10))
        let counts = (0..<3).map { failover.replicas(of: $0).count }
        #expect(counts[0] == 1 && counts.reduce(0, +) == 4, "exactly one replica moves; seed \(seed)")
        #expect(failover.violations.isEmpty, "seed \(seed)")
    }

    @Test(arguments: [0, 1, 2, 35])
    func `breaks no safety rule while nodes crash, are cut off, and return`(seed: UInt64) throws {
        var failover = try FailoverCluster(seed: seed, primaries: 3, replicasEach: 2, nodeTimeout: .seconds(1))
        failover.step = .milliseconds(50)
        var random = SeededGenerator(seed: seed)
        for _ in 0..<12 {
            let number = Int.random(in: 0..<9, using: &random)
            if failover.cluster.running.contains(number) {
                if Bool.random(using: &random) {
                    failover.cluster.crash(number, silently: Bool.random(using: &random))
                } else {
                    failover.isolate(number)
                }
            }
            failover.run(for: .milliseconds(Int64.random(in: 100...6000, using: &random)))
            failover.cluster.checkInvariants()
            failover.heal()
            for number in 0..<9 where !failover.cluster.running.contains(number) { failover.cluster.start(number) }
            failover.run(for: .milliseconds(Int64.random(in: 0...3000, using: &random)))
        }

        try failover.settle("the cluster did not recover from the faults")
        let owners = (0..<3).compactMap { failover.owner(ofShare: $0) }
        #expect(Set(owners).count == 3, "seed \(seed)")
        #expect(failover.violations.isEmpty, "seed \(seed): \(failover.violations.first ?? "")")
    }
}

@Suite struct `A simulated lease` {
    /// Cuts off a primary at a random moment.
    ///
    /// - Parameter drift: how many microseconds per second the clocks gain.
    /// - Returns: how long the primary served clients after that, whether a replica was promoted, and which rules were
    ///   broken.
    private func cut(
        seed: UInt64,
        drift: (victim: Int64, others: Int64),
        needsLease: Bool = true
    ) throws -> (served: Duration, isReplaced: Bool, violations: [String]) {
        var failover = try FailoverCluster(seed: seed, primaries: 3, replicasEach: 2) { $1.needsLease = needsLease }
        for number in 0..<9 {
            failover.cluster.driftClock(of: number, perMillion: number == 0 ? drift.victim : drift.others)
        }
        var random = SeededGenerator(seed: seed)
        failover.run(for: .milliseconds(Int64.random(in: 5000...8000, using: &random)))
        failover.step = .milliseconds(1)

        failover.isolate(0)
        var served = Duration.zero
        while failover.serves(0), served < .seconds(10) {
            failover.run(for: failover.step)
            served += failover.step
        }
        failover.step = .milliseconds(5)
        let isReplaced = failover.run(within: .seconds(8)) { $0.owner(ofShare: 0).map { $0 != 0 } ?? false }
        failover.heal()
        try failover.settle("the cluster did not recover from the partition")
        return (served, isReplaced, failover.violations)
    }

    @Test(arguments: 0..<4)
    func `ends before a replica is promoted, even with the greatest clock error allowed`(seed: UInt64) throws {
        for drift in [(-10_000, 10_000), (10_000, -10_000), (0, 0)] as [(Int64, Int64)] {
            let outcome = try cut(seed: seed, drift: (victim: drift.0, others: drift.1))

            // The lease lasts 2 s × 99 ÷ 101 = 1960 ms, or 1980 ms on a clock that is 1 % too slow. It is renewed after
            // half a node timeout, so about half of it may have passed before the primary is cut off.
            #expect(outcome.served <= .milliseconds(1981), "seed \(seed), drift \(drift)")
            #expect(outcome.served >= .milliseconds(700), "seed \(seed), drift \(drift)")
            #expect(outcome.isReplaced, "seed \(seed), drift \(drift)")
            #expect(outcome.violations.isEmpty, "seed \(seed), drift \(drift): \(outcome.violations.first ?? "")")
        }
    }

    @Test func `is needed: without it, two nodes serve the same slot`() throws {
        let isFound = try (UInt64(0)..<30).contains { seed in
            let outcome = try cut(seed: seed, drift: (victim: -10_000, others: 10_000), needsLease: false)
            return outcome.violations.contains { $0.contains("both serve") }
        }

        #expect(isFound, "without this, the test above proves nothing")
    }
}
