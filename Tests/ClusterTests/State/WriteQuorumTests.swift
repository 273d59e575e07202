// Tests the rules of `replica-write-quorum` that protect acknowledged writes: which replica may replace a dead primary,
// and what a primary does after a restart.

import ApusProtocol
import Testing

@testable import ApusCluster

@Suite struct `With replica-write-quorum 1, a replica of a dead primary` {
    private func shard(siblings names: [Character]) throws -> Shard {
        try Shard(siblings: names, offset: 100) { $0.replicaWriteQuorum = 1 }
    }

    /// Delivers a PONG from another replica, with that replica's offset and whether it knows of the primary's failure.
    private func report(_ offset: UInt64, of sibling: Int, knowsOfFailure: Bool = true, in shard: inout Shard) {
        if knowsOfFailure { shard.siblings[sibling].header.flags.insert(.primaryFailed) }
        shard.siblings[sibling].header.replicationOffset = offset
        shard.receive(.pong(Heartbeat()), from: shard.siblings[sibling])
    }

    @Test func `has all changes if it is the only one`() throws {
        var shard = try shard(siblings: [])
        shard.losePrimary()

        #expect(timeUntilRequest(&shard) != nil)
    }

    @Test func `first asks another replica for its offset after the failure`() throws {
        var shard = try shard(siblings: ["f"])
        report(90, of: 0, knowsOfFailure: false, in: &shard)
        shard.losePrimary()
        let link = try #require(shard.subject.node(shard.siblings[0])?.outbound)
        #expect(shard.subject.sent(.ping).contains(link))
        #expect(timeUntilRequest(&shard) == nil, "the other replica may have got more since then")

        report(100, of: 0, in: &shard)

        #expect(timeUntilRequest(&shard) != nil)
    }

    @Test func `leaves the election to a replica with more changes`() throws {
        var shard = try shard(siblings: ["f"])
        shard.losePrimary()
        report(101, of: 0, in: &shard)

        #expect(timeUntilRequest(&shard) == nil)
    }

    @Test func `is no candidate if it lacks changes that the primary had when it was elected`() throws {
        var shard = try shard(siblings: [])
        shard.subject.state.failover.eligibility.leastOffsetAsPrimary[try #require(shard.myself.replicaOf)] = 101
        shard.losePrimary()

        #expect(timeUntilRequest(&shard) == nil)
    }

    @Test func `announces the offset 0 until it has synchronized with a new primary`() throws {
        var shard = try shard(siblings: [])
        try shard.subject.state.replicate(shard.primaries[1].id.description, hasKeys: true, at: shard.subject.now)
        shard.receive(.ping(Heartbeat()), from: shard.primaries[2])
        #expect(shard.subject.sent.last?.header.replicationOffset == 0)

        shard.subject.handle(.upToDate(shard.subject.now))
        shard.receive(.ping(Heartbeat()), from: shard.primaries[2])

        #expect(shard.subject.sent.last?.header.replicationOffset == 100)
    }

    @Test func `may lack changes that only one replica has, if two must have them`() throws {
        var shard = try Shard(siblings: ["e", "f"]) { $0.replicaWriteQuorum = 2 }
        shard.losePrimary()
        report(101, of: 0, in: &shard)
        report(100, of: 1, in: &shard)

        #expect(timeUntilRequest(&shard) != nil)
    }
}

@Suite struct `With replica-write-quorum 1, a primary that has restarted` {
    private var cluster: FourNodes
    private var replica: Peer
    private let replicaLink: LinkID

    init() throws {
        cluster = try FourNodes()
        cluster.subject.state.core.configuration.replicaWriteQuorum = 1
        replica = Peer("e", ip: "10.0.1.2")
        replica.header.flags = [.myself, .replica]
        replica.header.replicaOf = cluster.subject.state.myself.id
        replicaLink = try cluster.subject.join(replica)
        cluster.subject.live(.seconds(3), with: cluster.peers + [replica])
        cluster.subject.state.yieldAfterRestart()
    }

    @Test mutating func `sends no packets until it has waited long enough`() throws {
        cluster.subject.wait(.milliseconds(9900))
        #expect(cluster.subject.state.isYielding && cluster.subject.sent.isEmpty)
        cluster.subject.receive(.ping(Heartbeat()), from: replica, on: replicaLink)
        #expect(cluster.subject.sent.isEmpty)

        cluster.subject.wait(.milliseconds(200))
        #expect(!cluster.subject.state.isYielding)
        let link = cluster.subject.accept(from: replica.ip)
        cluster.subject.receive(.ping(Heartbeat()), from: replica, on: link)
        #expect(cluster.subject.sent(.pong) == [link])
    }

    @Test mutating func `follows the replica that replaces it`() throws {
        replica.header.flags = [.myself, .primary]
        replica.header.replicaOf = nil
        replica.header.slots = cluster.subject.state.myself.slots
        replica.header.configEpoch = 20
        replica.header.currentEpoch = 20
        cluster.subject.receive(.ping(Heartbeat()), from: replica, on: replicaLink)
        cluster.subject.wait(.milliseconds(100))

        #expect(cluster.subject.state.myself.isReplica && !cluster.subject.state.isYielding)
    }
}

@Test func `A restarted primary without replicas does not wait for a failover`() throws {
    var cluster = try FourNodes()
    cluster.subject.state.core.configuration.replicaWriteQuorum = 1

    cluster.subject.state.yieldAfterRestart()

    #expect(!cluster.subject.state.isYielding)
}
