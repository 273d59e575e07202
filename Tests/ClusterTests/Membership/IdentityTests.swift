// Tests the id of a cluster, and which MEETs join two clusters.

import ApusCoordination
import ApusProtocol
import ApusSimulator
import Testing

@testable import ApusCluster

/// Two clusters of two primaries each, the nodes 0 and 1, and 2 and 3. Node 4 is new.
private func twoClusters(secondOwns range: Range<Int> = 0..<slotCount) throws -> Simulation {
    var cluster = Simulation(seed: 1, nodeCount: 5)
    for (first, slots) in [(0, 0..<100), (2, range)] {
        try cluster.administer(first + 1) { state, now in try state.addSlots(Array(slots), at: now) }
        try cluster.meet(first, first + 1)
        cluster.run(for: .seconds(3))
    }
    return cluster
}

extension Simulation {
    fileprivate var memberCounts: [Int] { running.map { self[$0].nodes.count } }

    fileprivate mutating func giveKeys(to numbers: Int...) {
        for number in numbers { handle(.holdsKeys(true), on: number) }
        run(for: .milliseconds(200))
    }
}

@Suite struct `The id of a cluster` {
    @Test func `is the same on all members, and differs from that of another cluster`() throws {
        let cluster = try twoClusters()

        let ids = cluster.running.map { cluster[$0].clusterID }
        #expect(ids[0] == ids[1] && ids[2] == ids[3] && ids[0] != ids[2])
        #expect(ids.map { $0 != nil } == [true, true, true, true, false])
        #expect(cluster[0].infoText.contains("cluster_id:\(try #require(ids[0]))\r\n"))
    }

    @Test(arguments: [(0, 4), (4, 0)])
    func `stays when a node joins, and after a restart`(one: Int, other: Int) throws {
        var cluster = try twoClusters()
        let id = cluster[0].clusterID

        try cluster.meet(one, other)
        cluster.run(for: .seconds(3))
        cluster.crash(4)
        cluster.start(4)

        #expect([0, 1, 4].allSatisfy { cluster[$0].clusterID == id })
    }

    @Test(arguments: [(0, 2), (2, 0)])
    func `is that of the older one when two clusters are joined`(one: Int, other: Int) throws {
        var cluster = try twoClusters(secondOwns: 100..<200)
        cluster.giveKeys(to: 1, 3)
        let id = cluster[0].clusterID

        try cluster.meet(one, other)
        cluster.run(for: .seconds(5))

        #expect(cluster.memberCounts == [4, 4, 4, 4, 1])
        #expect((0..<4).allSatisfy { cluster[$0].clusterID == id })
    }

    @Test func `is agreed on by members whose files have none`() {
        var cluster = Simulation(seed: 1, nodeCount: 6, keepsHistory: false, formed: 6, replicas: 3)

        cluster.run(for: .seconds(3))

        #expect(Set(cluster.running.map { cluster[$0].clusterID }).count == 1)
        #expect(cluster.isServing && cluster.allKnow(6))
    }
}

@Suite struct `A MEET between two clusters with the same slots` {
    @Test(arguments: [[1, 3], [1], [3]], [(0, 2), (2, 0)])
    func `is refused if keys would be deleted`(holders: [Int], pair: (Int, Int)) throws {
        var cluster = try twoClusters()
        for number in holders { cluster.giveKeys(to: number) }

        try cluster.meet(pair.0, pair.1)
        cluster.run(for: .seconds(30))

        #expect(cluster.memberCounts == [2, 2, 2, 2, 1])
        for number in [0, 2] {
            #expect(cluster[number].infoText.contains("cluster_meet_refusals:1\r\n"))
            #expect(cluster[number].infoText.contains("both clusters own 100 slots that may hold keys"))
        }
    }

    @Test func `joins them without keys`() throws {
        var cluster = try twoClusters()

        try cluster.meet(0, 2)
        cluster.run(for: .seconds(5))

        #expect(cluster.memberCounts == [4, 4, 4, 4, 1])
    }

    @Test func `joins them with FORCE`() throws {
        var cluster = try twoClusters()
        cluster.giveKeys(to: 1, 3)

        try cluster.administer(0) { state, now in
            try state.meet(ip: Simulation.ip(of: 2), port: "7000", busPort: nil, isForced: true, at: now)
        }
        cluster.run(for: .seconds(5))

        #expect(cluster.memberCounts == [4, 4, 4, 4, 1])
    }

    @Test(arguments: [(0, 2), (2, 0)])
    func `is refused if the other cluster has no identity`(one: Int, other: Int) throws {
        var cluster = try twoClusters()
        for number in [2, 3] { cluster.configure(number) { $0.usesClassicMembership = true } }
        cluster.giveKeys(to: 1)

        try cluster.meet(one, other)
        cluster.run(for: .seconds(30))

        #expect(cluster.memberCounts == [2, 2, 2, 2, 1])
    }
}

@Suite struct `A MEET` {
    @Test(arguments: [BusMessageType.meet, .ping, .pong], [false, true])
    func `succeeds although its first packets are lost`(type: BusMessageType, closesLink: Bool) throws {
        var cluster = try twoClusters()
        for number in [0, 4] {
            cluster.administer(number) { state, _ in
                (state.droppedPackets, state.closesLinkOnDrop) = (.type(type.rawValue), closesLink)
            }
        }

        for _ in 0..<3 { try cluster.meet(0, 4) }
        cluster.run(for: .milliseconds(800))
        for number in [0, 4] { cluster.administer(number) { state, _ in state.droppedPackets = nil } }
        cluster.run(for: .seconds(10))

        #expect(cluster.memberCounts == [3, 3, 2, 2, 3])
    }

    @Test(arguments: [(0, 4), (4, 0), (0, 2)])
    func `is repeated if the other half of the handshake times out`(one: Int, other: Int) throws {
        var cluster = try twoClusters(secondOwns: 100..<200)
        cluster.administer(other) { state, _ in state.droppedPackets = .type(BusMessageType.pong.rawValue) }

        try cluster.meet(one, other)
        cluster.run(for: .seconds(3))
        #expect(cluster[other].nodes.index(of: cluster[one].myself.id) == nil)
        cluster.administer(other) { state, _ in state.droppedPackets = nil }
        cluster.run(for: .seconds(15))

        #expect(cluster[other].nodes.index(of: cluster[one].myself.id) != nil)
        #expect(cluster[other].clusterID == cluster[one].clusterID)
    }

    @Test(arguments: [(0, 4), (4, 0)])
    func `brings a forgotten node back to all members at once`(one: Int, other: Int) throws {
        var cluster = try twoClusters()
        try cluster.meet(0, 4)
        cluster.run(for: .seconds(3))
        let id = "\(cluster[4].myself.id)"
        for number in [0, 1] { try cluster.administer(number) { state, now in try state.forget(id, at: now) } }
        cluster.run(for: .seconds(10))
        #expect(cluster.memberCounts == [2, 2, 2, 2, 3])

        try cluster.meet(one, other)
        cluster.run(for: .seconds(5))

        #expect(cluster.memberCounts == [3, 3, 2, 2, 3])
    }

    @Test func `that Valkey repeats on an old link is refused`() throws {
        var subject = Subject()
        _ = try subject.join(Peer("b"))
        let link = subject.accept(from: "10.0.0.3")

        subject.receive(.ping(Heartbeat()), from: Peer("c"), on: link)
        subject.receive(.meet(Heartbeat(gossip: [Peer("b").gossipEntry()])), from: Peer("c"), on: link)

        #expect(subject.sent(.pong) == [link])
        #expect(subject.state.nodes.count == 2)
    }
}

@Suite struct `A node that was reset` {
    @Test func `answers its former members under another id, also after a restart`() throws {
        var subject = Subject()
        _ = try subject.join(Peer("b"))
        try subject.state.reset(hard: false, hasKeys: false, at: subject.now)
        let saved = try NodesConfiguration(parsing: Array(subject.state.nodesConfiguration.utf8), busUsesTLS: false)
        subject.state = ClusterState(
            restoring: saved,
            configuration: subject.state.configuration,
            random: SeededGenerator(seed: 2),
            at: subject.now
        )

        for (peer, isNamed) in [(Peer("b"), false), (Peer("c"), true)] {
            subject.receive(.ping(Heartbeat()), from: peer, on: subject.accept())
            #expect(subject.sent.map { $0.header.sender == subject.state.myself.id } == [isNamed])
        }
        #expect(!subject.state.replicaRoster.admits(ReplicaClaim(id: Peer("b").id, run: nil, host: "", port: 0)))
        #expect(subject.state.clusterID == nil)
    }
}

@Suite struct `Seeds of two clusters` {
    private let seeds = [4, 3, 1].compactMap { SeedNode("\(Simulation.ip(of: $0)):7000") }

    @Test func `let a new node join only the first`() throws {
        var cluster = try twoClusters()

        cluster.configure(4) { $0.seeds = seeds }
        cluster.run(for: .seconds(60))

        #expect(cluster.memberCounts == [2, 2, 3, 3, 3])
    }

    @Test func `do not let a member that is cut off join the other`() throws {
        var cluster = try twoClusters(secondOwns: 100..<200)
        cluster.configure(0) { $0.seeds = Array(seeds.dropFirst()) }

        cluster.crash(1)
        cluster.run(for: .seconds(60))

        #expect(cluster.memberCounts == [2, 2, 2, 1])
    }
}
