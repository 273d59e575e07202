// Tests CLUSTER FAILOVER and REPLICATE as operations of the state machine. The errors are those of Redis 7.0.

import ApusCoordination
import Testing

@testable import ApusCluster

@Suite struct `CLUSTER FAILOVER on a replica` {
    @Test func `pauses the primary's writers, waits for all data, and asks for forced votes`() throws {
        var shard = try Shard(offset: 100)

        try shard.subject.state.failover(.agreed, at: shard.subject.now)
        shard.subject.settle()
        #expect(shard.subject.sent(.manualFailoverStart) == [shard.subject.node(shard.primaries[0])?.outbound])

        shard.primaries[0].header.traits = .paused
        shard.primaries[0].header.replicationOffset = 150
        shard.receive(.ping(Heartbeat()), from: shard.primaries[0])
        shard.live(.seconds(1))
        #expect(shard.subject.state.currentEpoch == 12, "some data is missing")

        shard.subject.handle(.replicationOffset(150))
        let requests = shard.subject.sent.filter { $0.body == .authRequest }
        #expect(requests.count == 3)
        #expect(requests.allSatisfy { $0.header.traits.contains(.forceAck) && $0.header.currentEpoch == 13 })

        shard.vote(1)
        shard.vote(0)
        #expect(shard.myself.isPrimary && shard.myself.configEpoch == 13)
        #expect(shard.subject.state.failover.manualFailover == nil)
    }

    @Test func `deletes the loaded keys of slots that its shard had lost before a restart`() throws {
        var shard = try Shard(offset: 100)
        let own = try #require(shard.subject.node(shard.primaries[0])?.slots.ranges.first?.first)
        let lost = try #require(shard.subject.node(shard.primaries[1])?.slots.ranges.first?.first)
        shard.subject.state.keysWereLoaded(of: SlotSet([own, lost]), at: shard.subject.now)

        try shard.subject.state.failover(.takeOver, at: shard.subject.now)
        shard.subject.settle()

        #expect(shard.myself.isPrimary && shard.subject.effects.contains(.dropKeys(of: SlotSet([lost]))))
    }

    @Test func `waits for the first offset of its own primary`() throws {
        var shard = try Shard(offset: 100)
        try shard.subject.state.failover(.agreed, at: shard.subject.now)
        shard.primaries[1].header.traits = .paused
        shard.receive(.ping(Heartbeat()), from: shard.primaries[1])
        #expect(shard.subject.state.failover.manualFailover?.step == .awaitingOffset)

        shard.primaries[0].header.traits = .paused
        for offset: UInt64 in [200, 100] {
            shard.primaries[0].header.replicationOffset = offset
            shard.receive(.ping(Heartbeat()), from: shard.primaries[0])
        }

        #expect(shard.subject.state.failover.manualFailover?.step == .awaitingData(upTo: 200))
    }

    @Test func `is given up after the timeout, and can be repeated`() throws {
        var shard = try Shard { $0.manualFailoverTimeout = .seconds(2) }
        try shard.subject.state.failover(.agreed, at: shard.subject.now)

        shard.live(.milliseconds(2200))
        #expect(shard.subject.state.failover.manualFailover == nil)
        shard.primaries[0].header.traits = .paused
        shard.receive(.ping(Heartbeat()), from: shard.primaries[0])
        #expect(shard.subject.sent(.authRequest).isEmpty)

        try shard.subject.state.failover(.agreed, at: shard.subject.now)
        shard.receive(.ping(Heartbeat()), from: shard.primaries[0])
        #expect(shard.subject.sent(.authRequest).count == 3)
    }

    @Test func `leaves no election behind if no node votes`() throws {
        var shard = try Shard { $0.manualFailoverTimeout = .seconds(2) }
        try shard.subject.state.failover(.force, at: shard.subject.now)
        shard.subject.settle()
        #expect(shard.subject.sent(.authRequest).count == 3)

        shard.live(.milliseconds(2200))
        shard.vote(1, epoch: 13)
        shard.vote(2, epoch: 13)

        #expect(shard.myself.isReplica)
    }
}

@Suite struct `A primary that receives MFSTART` {
    /// A cluster of four nodes in which this node has a replica.
    private struct Pair {
        var cluster: FourNodes
        var replica: Peer
        let link: LinkID

        init() throws {
            cluster = try FourNodes()
            replica = Peer("e", ip: "10.0.0.9")
            replica.header.flags = [.myself, .replica]
            replica.header.replicaOf = cluster.subject.state.myself.id
            replica.header.slots = cluster.subject.state.myself.slots
            replica.header.configEpoch = cluster.subject.state.myself.configEpoch
            link = try cluster.subject.join(replica)
            cluster.subject.handle(.replicationOffset(70))
            cluster.subject.live(.seconds(3), with: cluster.peers + [replica])
        }
    }

    @Test func `pauses its writers for twice the timeout, then sends the offset`() throws {
        var pair = try Pair()

        pair.cluster.subject.receive(.manualFailoverStart, from: pair.replica, on: pair.link)
        let now = pair.cluster.subject.now
        #expect(pair.cluster.subject.effects.contains(.pauseWrites(until: now + .seconds(10))))
        #expect(pair.cluster.subject.sent.isEmpty)
        pair.cluster.subject.handle(.writesPaused(at: 77))

        let ping = try #require(pair.cluster.subject.sent.first)
        #expect(ping.body.type == .ping && ping.link == pair.cluster.subject.node(pair.replica)?.outbound)
        #expect(ping.header.traits == [.paused, .extensions] && ping.header.replicationOffset == 77)
        pair.cluster.subject.handle(.replicationOffset(80))
        pair.cluster.subject.wait(.milliseconds(100))
        #expect(pair.cluster.subject.sent.last?.header.replicationOffset == 77, "the offset does not change")
        #expect(pair.cluster.subject.sent(.ping).contains(ping.link), "the replica gets a PING at every tick")
    }

    @Test func `resumes its writers after the timeout`() throws {
        var pair = try Pair()
        pair.cluster.subject.receive(.manualFailoverStart, from: pair.replica, on: pair.link)
        pair.cluster.subject.handle(.writesPaused(at: 77))

        pair.cluster.subject.live(.milliseconds(4900), with: pair.cluster.peers + [pair.replica])
        #expect(pair.cluster.subject.state.failover.manualFailover != nil)
        pair.cluster.subject.wait(.milliseconds(200))

        #expect(pair.cluster.subject.effects.contains(.resumeWrites))
        pair.cluster.subject.receive(.ping(Heartbeat()), from: pair.replica, on: pair.link)
        #expect(pair.cluster.subject.sent.first?.header.traits == .extensions)
    }

    @Test func `follows the elected replica, and then resumes its writers`() throws {
        var pair = try Pair()
        pair.cluster.subject.receive(.manualFailoverStart, from: pair.replica, on: pair.link)
        pair.cluster.subject.handle(.writesPaused(at: 77))
        var winner = pair.replica
        winner.header.flags = [.myself, .primary]
        winner.header.replicaOf = nil
        winner.header.configEpoch = 40
        winner.header.currentEpoch = 40

        pair.cluster.subject.receive(.pong(Heartbeat()), from: winner, on: pair.link)

        let subject = pair.cluster.subject
        #expect(subject.state.myself.replicaOf == subject.state.nodes.index(of: winner.id))
        let map = try #require(subject.effects.firstIndex(of: .publishSlotMap))
        let resume = try #require(subject.effects.firstIndex(of: .resumeWrites))
        #expect(map < resume, "writers need the new slot map")
        let isFlushed = subject.effects.contains { if case .dropKeys = $0 { true } else { false } }
        #expect(!isFlushed, "the data of the new primary replaces the keys")
    }

    @Test func `ignores nodes that are not its replicas`() throws {
        var pair = try Pair()
        pair.cluster.subject.receive(.manualFailoverStart, from: pair.cluster.peers[0], on: pair.cluster.inbound[0])

        #expect(pair.cluster.subject.state.failover.manualFailover == nil)
    }
}

@Suite struct `CLUSTER FAILOVER` {
    @Test func `is refused on a primary, and while the primary is dead`() throws {
        var subject = Subject()
        #expect(throws: ClusterError.failoverOnPrimary) { try subject.state.failover(.force, at: subject.now) }

        var shard = try Shard()
        shard.losePrimary()
        #expect(throws: ClusterError.primaryDown) { try shard.subject.state.failover(.agreed, at: shard.subject.now) }
        let link = try #require(shard.subject.node(shard.primaries[0])?.outbound)
        shard.subject.handle(.linkClosed(link))
        #expect(throws: ClusterError.primaryDown) { try shard.subject.state.failover(.agreed, at: shard.subject.now) }
    }

    @Test func `is refused if the primary is unknown`() throws {
        let saved = """
            07c37dfeb235213a872192d90877d0cd55635b91 127.0.0.1:7000@17000 myself,slave - 0 0 1 connected
            vars currentEpoch 6 lastVoteEpoch 0

            """
        let parsed = try NodesConfiguration(parsing: Array(saved.utf8), busUsesTLS: false)
        var subject = Subject()
        subject.state = ClusterState(
            restoring: parsed,
            configuration: subject.state.configuration,
            random: SeededGenerator(seed: 1),
            at: subject.now
        )

        #expect(throws: ClusterError.primaryUnknown) { try subject.state.failover(.takeOver, at: subject.now) }
    }

    @Test func `FORCE asks for votes without the primary`() throws {
        var shard = try Shard()

        try shard.subject.state.failover(.force, at: shard.subject.now)
        shard.subject.settle()

        #expect(shard.subject.sent(.manualFailoverStart).isEmpty)
        let requests = shard.subject.sent.filter { $0.body == .authRequest }
        #expect(requests.count == 3 && requests.allSatisfy { $0.header.traits.contains(.forceAck) })
    }

    @Test func `TAKEOVER asks no other node, and takes the greatest epoch`() throws {
        var shard = try Shard()

        try shard.subject.state.failover(.takeOver, at: shard.subject.now)
        shard.subject.settle()

        #expect(shard.subject.sent(.authRequest).isEmpty)
        #expect(shard.myself.isPrimary && shard.myself.slots == shard.primaries[0].header.slots)
        #expect(shard.myself.configEpoch == 13)
        #expect(shard.subject.effects.first == .saveNodesConfiguration(durably: true))
        #expect(shard.subject.sent(.pong).count == 3)
    }
}

@Suite struct `CLUSTER REPLICATE` {
    @Test func `makes an empty primary a replica`() throws {
        let shard = try Shard()

        #expect(shard.myself.isReplica && shard.subject.node(shard.primaries[0])?.shard == shard.myself.shard)
        let primary = shard.primaries[0]
        #expect(shard.subject.state.nodesConfiguration.contains("myself,slave \(primary.id) "))
        let role = ReplicationState.Role.replica(of: .init(id: primary.id, ip: primary.ip, port: 7000, tlsPort: 0))
        #expect(shard.subject.state.core.replication.role == role)
    }

    @Test func `is refused with the errors of Redis`() throws {
        var shard = try Shard(siblings: ["e"])
        var subject = shard.subject
        let unknown = String(repeating: "9", count: 40)
        func refusal(_ text: String, of subject: inout Subject, hasKeys: Bool = false) -> ClusterError? {
            do throws(ClusterError) {
                try subject.state.replicate(text, hasKeys: hasKeys, at: subject.now)
                return nil
            } catch { return error }
        }
        #expect(refusal(unknown, of: &subject) == .unknownNode(unknown))
        #expect(refusal(subject.state.myself.id.description, of: &subject) == .cannotReplicateMyself)
        #expect(refusal(shard.siblings[0].id.description, of: &subject) == .cannotReplicateReplica)

        var cluster = try FourNodes()
        let primary = cluster.peers[0].id.description
        #expect(refusal(primary, of: &cluster.subject) == .notEmptyEnoughToReplicate)
        try cluster.subject.state.flushSlots(databaseIsEmpty: true, at: cluster.subject.now)
        #expect(refusal(primary, of: &cluster.subject, hasKeys: true) == .notEmptyEnoughToReplicate)

        #expect(refusal(shard.primaries[1].id.description, of: &shard.subject, hasKeys: true) == nil)
        shard.subject.settle()
        #expect(shard.subject.state.core.replication.upToDateAt == nil, "the data belongs to another shard")
    }

    @Test func `NO ONE makes a replica an empty primary in a new shard`() throws {
        var shard = try Shard()
        let former = shard.myself.shard

        shard.subject.state.replicateNoOne(at: shard.subject.now)
        shard.subject.settle()

        #expect(shard.myself.isPrimary && shard.myself.slots.isEmpty && shard.myself.shard != former)
        let promotion = try #require(shard.subject.effects.firstIndex(of: .startPromotion))
        let drop = try #require(shard.subject.effects.firstIndex(of: .dropAllKeys))
        #expect(promotion < drop)
        let before = shard.subject.state.nodesConfiguration
        shard.subject.state.replicateNoOne(at: shard.subject.now)
        #expect(shard.subject.state.nodesConfiguration == before)
    }

    @Test func `is repeated after a restart, and when the primary's address changes`() throws {
        var shard = try Shard()
        let primary = shard.primaries[0]
        let text = shard.subject.state.nodesConfiguration
        let saved = try NodesConfiguration(parsing: Array(text.utf8), busUsesTLS: false)
        shard.subject.state = ClusterState(
            restoring: saved,
            configuration: shard.subject.state.configuration,
            random: SeededGenerator(seed: 2),
            at: shard.subject.now
        )
        shard.subject.settle()
        let source = ReplicationSource(id: primary.id, ip: primary.ip, port: 7000, tlsPort: 0)
        #expect(shard.subject.effects.contains(.becomeReplica(of: source)))

        let link = shard.subject.accept(from: "10.0.9.9")
        shard.subject.receive(.ping(Heartbeat()), from: primary, on: link)

        let moved = ReplicationSource(id: primary.id, ip: "10.0.9.9", port: 7000, tlsPort: 0)
        #expect(shard.subject.effects.contains(.becomeReplica(of: moved)))
    }
}
