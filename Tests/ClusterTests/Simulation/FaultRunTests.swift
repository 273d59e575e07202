// Tests the cluster simulator: runs with random faults break no safety rule, a seed repeats a run exactly, broken rules
// are reported, and simulated faults have the intended effect.

import ApusSimulator
import Testing

@testable import ApusCluster

@Suite struct `A run of random faults` {
    @Test(arguments: 0..<6 as Range<UInt64>)
    func `breaks no safety rule, and all nodes agree at the end`(seed: UInt64) {
        var faults = FaultRun(seed: seed, duration: .seconds(300))

        let failure = faults.run()

        let replay = "./test simulate --first \(seed) --seeds 1 --minutes 5"
        #expect(failure == nil, "\(failure?.description ?? "")\nreplay: \(replay)")
    }

    @Test func `has the same events when its seed is the same`() {
        func fingerprint(_ seed: UInt64) -> UInt64 {
            var faults = FaultRun(seed: seed, nodeCount: 5, duration: .seconds(240))
            _ = faults.run()
            return faults.cluster.fingerprint
        }
        #expect(fingerprint(3) == fingerprint(3))
        #expect(fingerprint(3) != fingerprint(4))
    }
}

@Suite struct `The safety watch` {
    /// Three members that share the slots.
    private func trio() throws -> Simulation { try formedCluster(seed: 1, nodeCount: 3) }

    @Test func `reports two owners of a slot with the same epoch, if they can reach each other`() throws {
        var cluster = try formedCluster(seed: 1, nodeCount: 2)
        let names = (0..<2).map { cluster[$0].myself.id.description }
        for number in 0..<2 {
            // The nodes have removed each other, so they cannot resolve the collision.
            try cluster.administer(number) { (state, now) throws(ClusterError) in
                try state.forget(names[1 - number], at: now)
                state.core.epochs.current = 50
                state.core.nodes[.myself].configEpoch = 50
            }
        }

        cluster.run(for: .seconds(20))
        #expect(cluster.violation == nil, "they claim different slots")
        cluster.administer(1) { state, _ in state.core.setOwner(of: 1, to: .myself) }
        cluster.partition([1])
        cluster.run(for: .seconds(20))
        #expect(cluster.violation == nil, "divided nodes cannot tell each other")
        cluster.heal()
        cluster.run(for: .seconds(20))
        #expect(cluster.violation?.rule == .oneOwner)
    }

    @Test func `reports an epoch that decreases`() throws {
        var cluster = try trio()
        cluster.administer(0) { state, _ in state.core.epochs.current -= 1 }
        #expect(cluster.violation?.rule == .epochsAscend)
        #expect(cluster.violation?.node == 0)
    }

    @Test func `reports a synced vote that a restart has lost`() throws {
        var cluster = try trio()
        cluster.administer(0) { state, _ in
            state.core.epochs.current = 9
            state.core.epochs.lastVote = 9
            state.core.schedule(.durableSave)
        }
        cluster.losePower(0)
        cluster.start(0)
        #expect(cluster.violation == nil)
        #expect(cluster[0].lastVoteEpoch == 9)
        cluster.run(for: .seconds(5))  // Lets node 0 reopen its links.

        let other = cluster[1].myself.id
        cluster.administer(0) { state, _ in
            guard let index = state.nodes.index(of: other), let link = state.nodes[index].outbound else { return }
            state.core.epochs.current = 10
            state.core.epochs.lastVote = 10
            state.core.send(.authAck, on: link)  // Without saving the vote.
        }
        cluster.losePower(0)
        cluster.start(0)
        #expect(cluster.violation?.rule == .epochsAscend)
    }

    @Test func `reports a lost claim only if it was sent to another node`() throws {
        var cluster = try trio()
        cluster.administer(0) { state, _ in
            state.core.epochs.current = 9
            state.core.nodes[.myself].configEpoch = 9  // Neither saved nor sent.
        }
        cluster.losePower(0)
        cluster.start(0)
        cluster.run(for: .seconds(5))
        #expect(cluster.violation == nil)

        cluster.administer(0) { state, _ in
            state.core.epochs.current = 9
            state.core.nodes[.myself].configEpoch = 9
            state.core.schedule(.pongBroadcast)
        }
        cluster.losePower(0)
        cluster.start(0)
        #expect(cluster.violation?.rule == .epochsAscend)
    }

    @Test func `reports a second vote in one epoch`() throws {
        var cluster = try trio()
        func vote(_ cluster: inout Simulation, to other: Int) {
            let name = cluster[other].myself.id
            cluster.administer(0) { state, _ in
                guard let index = state.nodes.index(of: name), let link = state.nodes[index].outbound else { return }
                state.core.send(.authAck, on: link)
            }
        }
        vote(&cluster, to: 1)
        #expect(cluster.violation == nil)
        vote(&cluster, to: 2)
        #expect(cluster.violation?.rule == .oneVote)
    }

    @Test func `reports an id that no node ever had`() throws {
        var cluster = try trio()
        cluster.administer(0) { state, now in
            let ghost = ClusterNode(
                id: Peer("e").id,
                shard: ShardID(Peer("e").id),
                flags: .primary,
                ip: "10.0.0.9",
                busPort: 17000,
                createdAt: now
            )
            _ = state.core.nodes.insert(ghost)
        }
        #expect(cluster.violation?.rule == .knownNames)
    }

    @Test func `reports links that are never closed`() throws {
        var cluster = try trio()
        cluster.administer(0) { state, now in
            for _ in 0..<100 { _ = state.acceptLink(peerIP: "10.0.0.2", localIP: "10.0.0.1", at: now) }
        }
        cluster.run(for: .seconds(1))
        #expect(cluster.violation?.rule == .boundedMemory)
    }

    @Test func `stops the run when a rule is broken, and describes the last events`() throws {
        var cluster = try trio()
        cluster.administer(0) { state, _ in state.core.epochs.current -= 1 }
        let moment = cluster.now

        cluster.run(for: .seconds(10))

        #expect(cluster.now == moment)
        #expect(cluster.recentEvents(50).contains { $0.contains("ping of epochs") })
    }
}

@Suite struct `A simulated fault` {
    @Test func `that cuts the power sometimes loses unsynced data`() throws {
        let outcomes = try (0..<20 as Range<UInt64>).map { seed in
            var cluster = Simulation(seed: seed, nodeCount: 2)
            let synced = try #require(cluster.savedConfiguration(of: 0))
            try cluster.meet(0, 1)
            cluster.run(for: .seconds(2))
            cluster.administer(0) { state, _ in
                state.core.epochs.current += 5
                state.core.schedule(.save)
            }
            let written = try #require(cluster.savedConfiguration(of: 0))
            #expect(written != synced)
            cluster.losePower(0)
            return cluster.savedConfiguration(of: 0) == written
        }
        #expect(outcomes.contains(true) && outcomes.contains(false))
    }

    @Test func `in one direction is noticed by the node that gets no answer`() throws {
        var cluster = try formedCluster(seed: 1, nodeCount: 3)
        let name = cluster[1].myself.id
        cluster.cut(from: 1, to: 0)

        cluster.run(for: .seconds(8))

        let seen = try #require(cluster[0].nodes.index(of: name).map { cluster[0].nodes[$0] })
        #expect(seen.isSuspected, "packets from node 1 to node 0 are lost")
        #expect(!cluster[2].nodes.indices.contains { cluster[2].nodes[$0].isFailed }, "one of three is not a majority")
    }

    @Test func `that pauses a process ends, and the process reads what has arrived`() throws {
        var cluster = try formedCluster(seed: 1, nodeCount: 3)
        let name = cluster[1].myself.id
        cluster.pause(1)
        cluster.run(for: .seconds(8))
        let seen = try #require(cluster[0].nodes.index(of: name).map { cluster[0].nodes[$0] })
        #expect(seen.isFailed)

        cluster.resume(1)

        let isWell = cluster.run(within: .seconds(20)) { $0.allKnow(3) && $0.allNodesAgree && $0.isServing }
        #expect(isWell)
    }
}

@Suite struct `A run of failovers` {
    @Test(arguments: 0..<4 as Range<UInt64>)
    func `never has two nodes that serve the same slot`(seed: UInt64) {
        var run = FailoverRun(seed: seed)

        let failure = run.run()

        #expect(failure == nil, "\(failure?.description ?? "")\nseed \(seed)")
    }

    @Test func `reports two nodes that serve the same slot without a lease`() {
        let findings = (0..<4 as Range<UInt64>).compactMap { seed in
            var run = FailoverRun(seed: seed) { $1.needsLease = false }
            return run.run()?.finding
        }

        #expect(findings.contains { $0.contains("both serve") })
    }
}
