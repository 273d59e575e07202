// Tests the roll of voters, its formats, and the rules by which a simulated cluster changes it.

import ApusSimulator
import Testing

@testable import ApusCluster

@Suite struct `The roll of voters` {
    var random = SeededGenerator(seed: 1)

    mutating func ids(_ count: Int) -> [NodeID] { (0..<count).map { _ in .random(using: &random) } }

    /// One primary with replicas, after the roll has settled.
    func cluster(of count: Int) -> Simulation {
        var cluster = Simulation(seed: 1, nodeCount: count, nodeTimeout: .seconds(2)) { _, configuration in
            (configuration.isBusAuthenticated, configuration.allNodesVote) = (true, true)
        }
        cluster.shareSlots(amongFirst: 1)
        for number in 1..<count { try? cluster.meet(0, number) }
        _ = cluster.run(within: .seconds(30)) { $0.allKnow(count) }
        cluster.addReplicas(ofFirst: 1)
        cluster.run(for: .seconds(10))
        return cluster
    }

    @Test mutating func `changes by one voter, and reaches any goal`() {
        let all = ids(9)
        for _ in 0..<200 {
            var roll = VoterRoll(epoch: 1, voters: all.filter { _ in Bool.random(using: &random) })
            let goal = all.filter { _ in Bool.random(using: &random) }
            while let list = roll.neighbours(towards: goal).randomElement(using: &random),
                let next = roll.changed(to: list)
            {
                #expect(next > roll && Set(next.voters).symmetricDifference(roll.voters).count == 1)
                roll = next
            }
            #expect(roll.voters == goal.sorted())
        }
    }

    @Test mutating func `is read back from messages, and damaged ones do no harm`() {
        let rolls = [VoterRoll(), VoterRoll(epoch: .max, step: .max, voters: ids(3))]
        let pieces = ["", " ", "-", ":", ",", "18446744073709551616", "\u{0}"].map { Array($0.utf8) }
        for message in rolls.map({ RollMessage(roll: $0, isQuestion: false, results: "7,a:1") }) {
            #expect(RollMessage(message.message) == message)
            for _ in 0..<500 {
                var payload = message.message.payload
                let start = Int.random(in: 0...payload.count, using: &random)
                let piece = pieces.randomElement(using: &random) ?? []
                payload.replaceSubrange(start..<min(start + 2, payload.count), with: piece)
                let read = RollMessage(ModuleMessage(module: RollMessage.module, type: 1, payload: payload))
                #expect(read.flatMap { RollMessage($0.message) } == read)
            }
        }
        #expect(rolls[1].changed(to: []) == nil)
        #expect(VoterRoll(word: "1:0:\(rolls[1].voters[0]),\(rolls[1].voters[0])") == nil)
    }

    @Test func `outlasts a restart, and is silent when it has settled`() {
        var cluster = cluster(of: 3)
        let roll = cluster[1].nodes.roll
        cluster.losePower(1)
        cluster.start(1)

        #expect(roll.voters.count == 3 && cluster[1].nodes.roll == roll)

        cluster.run(for: .seconds(5))
        let (epoch, sent) = (cluster[0].currentEpoch, cluster[0].statistics.moduleBytesSent)
        cluster.run(for: .seconds(10))
        // Two contact queries of 37 bytes per second at most.
        #expect(cluster[0].currentEpoch == epoch && cluster[0].statistics.moduleBytesSent - sent <= 22 * 37)
    }

    @Test func `keeps a dead voter until it is forgotten`() throws {
        var cluster = cluster(of: 4)
        let dead = "\(cluster[3].myself.id)"
        cluster.crash(3)
        cluster.run(for: .seconds(20))
        #expect(cluster[0].voterCount == 4)

        try cluster.administer(1) { state, now in try state.forget(dead, everywhere: true, at: now) }
        cluster.run(for: .seconds(5))
        #expect(cluster.running.map { cluster[$0].voterCount } == [3, 3, 3])
    }

    @Test func `does not count handshakes towards its limit of nodes`() {
        var core = cluster(of: 3)[0].core
        for port in 1...UInt16(VoterRoll.nodeLimit) {
            Addresses.locateMember(ip: "192.0.2.1", port: port, busPort: port, &core)
        }

        #expect(core.nodes.count > VoterRoll.nodeLimit && RollAuthor.obstacle(core) == nil)
    }

    @Test func `lets no lease lapse while it grows and ends`() {
        var cluster = cluster(of: 5)
        for allNodesVote in [false, true] {
            for number in 0..<5 { cluster.configure(number) { $0.allNodesVote = allNodesVote } }
            for _ in 0..<1000 {
                cluster.run(for: .milliseconds(5))
                #expect(cluster[0].servesClients(at: cluster.time(of: 0)))
            }
            #expect(cluster.running.allSatisfy { cluster[$0].voterCount == (allNodesVote ? 5 : 1) })
        }
    }

    @Test func `ends an election when it changes`() throws {
        var failover = try FailoverCluster(seed: 1, primaries: 3, replicasEach: 1, nodeTimeout: .seconds(2))
        for number in 0..<6 {
            failover.cluster.configure(number) { ($0.isBusAuthenticated, $0.allNodesVote) = (true, true) }
        }
        failover.run(for: .seconds(10))
        for number in 1..<6 { failover.cluster.slow(number, byMilliseconds: 20) }
        failover.cluster.crash(0)
        var candidate: Int?
        for _ in 0..<2000 where candidate == nil {
            failover.run(for: .milliseconds(5))
            candidate = failover.cluster.running.first { failover.cluster[$0].failover.electionEpoch != nil }
        }
        let cluster = failover.cluster
        let number = try #require(candidate)
        let roll = cluster[number].nodes.roll
        let smaller = try #require(roll.changed(to: Array(roll.voters.dropLast())))
        var (state, effects) = (cluster[number], [ClusterEffect]())

        RollExchange.adopt(smaller, &state.lease, &state.core)
        state.settle(at: cluster.time(of: number), into: &effects)

        #expect(state.failover.electionEpoch == nil)
    }

    @Test(arguments: [false, true])
    func `has voters that wait after a restart for a replica that they have not heard`(isSilent: Bool) throws {
        var cluster = cluster(of: 5)
        if isSilent { cluster.crash(2) }
        cluster.losePower(1)
        cluster.start(1)
        cluster.run(for: .seconds(1))
        let primary = try #require(cluster[1].core.nodes.index(of: cluster[0].myself.id))
        let shard = cluster[0].myself.shard
        let terms = ElectionTerms(epoch: 99, reason: .renewal, shard: shard, transfers: [], knownEpochs: [])

        #expect(VoteRules.hasPromisedLease(against: primary, terms, cluster[1].core) == isSilent)

        cluster.run(for: .seconds(15))
        #expect(!VoteRules.hasPromisedLease(against: primary, terms, cluster[1].core))
    }

    @Test(arguments: [false, true])
    func `is overruled by an administrator only without a majority`(byForgetting: Bool) throws {
        var cluster = cluster(of: 3)
        let dead = [1, 2].map { "\(cluster[$0].myself.id)" }
        cluster.crash(1)
        cluster.run(for: .seconds(10))
        cluster.administer(0) { state, now in _ = state.bumpEpoch(at: now) }
        #expect(cluster[0].voterCount == 3)

        cluster.crash(2)
        cluster.run(for: .seconds(10))
        #expect(!cluster[0].servesClients(at: cluster.time(of: 0)))

        try cluster.administer(0) { state, now in
            if byForgetting { for id in dead { try state.forget(id, at: now) } } else { _ = state.bumpEpoch(at: now) }
        }
        cluster.run(for: .seconds(5))
        #expect(cluster[0].voterCount == 1 && cluster[0].servesClients(at: cluster.time(of: 0)))
    }
}
