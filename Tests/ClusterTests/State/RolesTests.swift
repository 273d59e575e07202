// Tests which primary a node replicates after failovers, after it has lost its last slot, and as a spare replica.

import Testing

@testable import ApusCluster

extension Peer {
    /// The same node as a primary that owns the slots of `former`.
    func promoted(over former: Peer, epoch: UInt64) -> Peer {
        var peer = self
        peer.header.flags = [.myself, .primary]
        peer.header.replicaOf = nil
        peer.header.slots = former.header.slots
        (peer.header.configEpoch, peer.header.currentEpoch) = (epoch, epoch)
        return peer
    }

    /// The same node as a replica of `primary`.
    func demoted(under primary: Peer) -> Peer {
        var peer = self
        peer.header.flags = [.myself, .replica]
        peer.header.replicaOf = primary.id
        peer.header.slots = primary.header.slots
        peer.header.configEpoch = primary.header.configEpoch
        return peer
    }
}

@Suite struct `A primary that loses its last slot` {
    private func lost(_ count: Int, configure: (inout ClusterConfiguration) -> Void = { _ in }) throws -> FourNodes {
        var cluster = try FourNodes()
        var configuration = cluster.subject.state.configuration
        configure(&configuration)
        cluster.subject.handle(.configured(configuration))
        cluster.peers[0].header.slots.formUnion(SlotSet(0..<count))
        cluster.subject.receive(.ping(Heartbeat()), from: cluster.peers[0], on: cluster.inbound[0])
        return cluster
    }

    @Test func `follows the new owner`() throws {
        let cluster = try lost(4096)

        #expect(cluster.subject.state.myself.replicaOf == cluster.subject.state.nodes.index(of: cluster.peers[0].id))
        let id = cluster.peers[0].id
        let source = ReplicationSource(id: id, ip: cluster.peers[0].ip, port: 7000, tlsPort: 0)
        #expect(cluster.subject.effects.contains(.becomeReplica(of: source)))
        #expect(!cluster.subject.effects.contains(.dropKeys(of: SlotSet(0..<4096))), "new data replaces all keys")
    }

    @Test func `stays a primary while it owns another slot`() throws {
        let cluster = try lost(4095)

        #expect(cluster.subject.state.myself.isPrimary)
        #expect(cluster.subject.effects.contains(.dropKeys(of: SlotSet(0..<4095))))
    }

    @Test func `stays a primary if replicas must not migrate`() throws {
        let cluster = try lost(4096) { $0.allowsReplicaMigration = false }

        #expect(cluster.subject.state.myself.isPrimary)
        #expect(cluster.subject.effects.contains(.dropKeys(of: SlotSet(0..<4096))))
    }

    @Test func `follows its own replica, even if replicas must not migrate`() throws {
        var cluster = try FourNodes()
        var configuration = cluster.subject.state.configuration
        configuration.allowsReplicaMigration = false
        cluster.subject.handle(.configured(configuration))
        var myself = Peer("9")
        myself.header.sender = cluster.subject.state.myself.id
        myself.header.slots = cluster.subject.state.myself.slots
        let replica = Peer("e", ip: "10.0.0.9").demoted(under: myself)
        let link = try cluster.subject.join(replica)

        cluster.subject.receive(.pong(Heartbeat()), from: replica.promoted(over: myself, epoch: 40), on: link)

        #expect(cluster.subject.state.myself.replicaOf == cluster.subject.state.nodes.index(of: replica.id))
    }

    @Test func `is followed to the new owner by its replicas`() throws {
        var shard = try Shard()
        var taker = shard.primaries[1]
        taker.header.slots.formUnion(shard.primaries[0].header.slots)

        shard.receive(.ping(Heartbeat()), from: taker)

        #expect(shard.myself.replicaOf == shard.subject.state.nodes.index(of: taker.id))
        #expect(shard.subject.state.core.replication.upToDateAt == nil, "the data belongs to another shard")
    }

    @Test func `follows its own replica, even if it had no slots before`() throws {
        var cluster = try FourNodes()
        try cluster.subject.state.flushSlots(databaseIsEmpty: true, at: cluster.subject.now)
        var myself = Peer("9")
        myself.header.sender = cluster.subject.state.myself.id
        let replica = Peer("e", ip: "10.0.0.9").demoted(under: myself)
        let link = try cluster.subject.join(replica)

        cluster.subject.receive(.pong(Heartbeat()), from: replica.promoted(over: myself, epoch: 40), on: link)

        #expect(cluster.subject.state.myself.replicaOf == cluster.subject.state.nodes.index(of: replica.id))
    }
}

@Suite struct `The primary of a replica` {
    @Test func `is replaced by its own primary if it becomes a replica`() throws {
        var shard = try Shard(siblings: ["e"])
        let winner = shard.siblings[0].promoted(over: shard.primaries[0], epoch: 14)

        // The packet of the former primary arrives before that of the new one.
        shard.receive(.ping(Heartbeat()), from: shard.primaries[0].demoted(under: winner))

        #expect(shard.myself.replicaOf == shard.subject.state.nodes.index(of: winner.id))
        #expect(shard.subject.node(winner)?.slots == shard.primaries[0].header.slots)
        #expect(shard.subject.state.core.replication.upToDateAt != nil, "the data belongs to the same shard")
    }

    @Test func `does not change with packets from before a failover`() throws {
        // "e" has replaced this node, which is its replica now. Then a packet from before the failover arrives.
        var cluster = try FourNodes()
        var myself = Peer("9")
        myself.header.sender = cluster.subject.state.myself.id
        myself.header.slots = cluster.subject.state.myself.slots
        let replica = Peer("e", ip: "10.0.0.9").demoted(under: myself)
        let link = try cluster.subject.join(replica)
        let winner = replica.promoted(over: myself, epoch: 40)
        cluster.subject.receive(.pong(Heartbeat()), from: winner, on: link)
        let before = cluster.subject.state.nodesConfiguration

        cluster.subject.receive(.ping(Heartbeat()), from: replica, on: link)

        #expect(cluster.subject.state.nodesConfiguration == before)
        #expect(cluster.subject.node(winner)?.slots == winner.header.slots)
    }
}

@Suite struct `A packet from before a failover` {
    @Test func `does not demote the replica that has replaced a dead primary`() throws {
        var shard = try Shard(siblings: ["e", "f"])
        let winner = shard.siblings[0].promoted(over: shard.primaries[0], epoch: 14)
        shard.receive(.fail(shard.primaries[0].header.sender), from: shard.primaries[1])
        shard.receive(.pong(Heartbeat()), from: winner)

        shard.receive(.pong(Heartbeat()), from: shard.siblings[0])

        #expect(shard.subject.node(winner)?.slots == winner.header.slots)
    }

    @Test func `changes nothing`() throws {
        var shard = try Shard(siblings: ["e", "f"])
        let stale: [Peer] = [shard.primaries[0], shard.siblings[0], shard.siblings[1]]
        let winner = shard.siblings[0].promoted(over: shard.primaries[0], epoch: 14)
        shard.receive(.pong(Heartbeat()), from: winner)
        shard.receive(.ping(Heartbeat()), from: shard.primaries[0].demoted(under: winner))
        let slots = shard.subject.state.slotRanges

        for peer in stale where peer.id != winner.id { shard.receive(.ping(Heartbeat()), from: peer) }

        #expect(shard.subject.state.slotRanges.map(\.slots) == slots.map(\.slots))
        #expect(shard.subject.node(winner)?.slots == winner.header.slots)
        #expect(shard.subject.node(winner)?.configEpoch == 14)
        #expect(shard.myself.replicaOf == shard.subject.state.nodes.index(of: winner.id))
        let told = shard.subject.sent.contains { sent in
            guard case .update(let claim) = sent.body else { return false }
            return claim.owner == winner.id && claim.configEpoch == 14
        }
        #expect(told, "the sender must learn the new owner")
    }
}

@Suite struct `A spare replica` {
    /// This node and `sibling` are replicas of the first primary. The second has lost its only replica, "f". The third
    /// never had one.
    private func orphaned(
        sibling: Character = "e",
        configure: (inout ClusterConfiguration) -> Void = { _ in }
    ) throws -> Shard {
        var shard = try Shard(siblings: [sibling], configure: configure)
        let lost = Peer("f", ip: "10.0.3.2").demoted(under: shard.primaries[1])
        shard.inbound[lost.id] = try shard.subject.join(lost)
        shard.primaries[1].header.flags.insert(.attractsReplicas)
        shard.live(.seconds(4))
        shard.receive(.fail(lost.id), from: shard.primaries[2])
        return shard
    }

    private func target(of shard: Shard) -> NodeID? {
        shard.myself.replicaOf.map { shard.subject.state.nodes[$0].id }
    }

    @Test func `moves to a primary that has had no replica for five seconds`() throws {
        // The id of this node begins with 07c3. The replica with the smaller id moves.
        var shard = try orphaned()

        shard.live(.milliseconds(4900))
        #expect(target(of: shard) == shard.primaries[0].id)
        shard.live(.milliseconds(400))

        #expect(target(of: shard) == shard.primaries[1].id)
        #expect(shard.subject.node(shard.primaries[1])?.flags.contains(.attractsReplicas) == true)
    }

    @Test func `stays if another spare replica has the smaller id`() throws {
        var shard = try orphaned(sibling: "0")
        shard.live(.seconds(8))

        #expect(target(of: shard) == shard.primaries[0].id)
    }

    @Test func `stays if replicas must not migrate, or its primary must keep more`() throws {
        for configure: (inout ClusterConfiguration) -> Void in [
            { $0.allowsReplicaMigration = false }, { $0.migrationBarrier = 2 }, { $0.hasNoFailover = true },
        ] {
            var shard = try orphaned(configure: configure)
            shard.live(.seconds(8))

            #expect(target(of: shard) == shard.primaries[0].id)
        }
    }

    @Test func `stays if the other primary's replica returns in time`() throws {
        var shard = try orphaned()
        shard.live(.seconds(3))
        let back = Peer("f", ip: "10.0.3.2").demoted(under: shard.primaries[1])
        let link = try #require(shard.subject.node(back)?.outbound)
        shard.subject.receive(.pong(Heartbeat()), from: back, on: link)
        #expect(shard.subject.node(back)?.isFailed == false)
        shard.live(.milliseconds(2500))

        #expect(target(of: shard) == shard.primaries[0].id)
    }

    @Test func `stays if it is the last replica of its primary`() throws {
        var shard = try orphaned()
        shard.receive(.fail(shard.siblings[0].id), from: shard.primaries[2])
        shard.siblings = []
        shard.live(.seconds(8))

        #expect(target(of: shard) == shard.primaries[0].id)
    }
}
