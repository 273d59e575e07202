// Tests the lease: a primary stops serving clients unless it has recent contacts (answers to its own messages) with a
// majority of the primaries. docs/internals/lease.md has the reasons.

import ApusProtocol
import Testing

@testable import ApusCluster

@Suite struct `The lease of a primary` {
    /// A healthy cluster of four nodes with a node timeout of two seconds. This node and two of the others make a
    /// majority.
    private func serving(configure: (inout ClusterConfiguration) -> Void = { _ in }) throws -> FourNodes {
        var cluster = try FourNodes()
        var configuration = cluster.subject.state.configuration
        configure(&configuration)
        cluster.subject.handle(.configured(configuration))
        cluster.subject.live(.seconds(5), with: cluster.peers)
        // Answers the PINGs that are outstanding since the peers joined.
        for peer in cluster.peers {
            guard let link = cluster.subject.node(peer)?.outbound else { continue }
            while !cluster.subject.state.core.links[link].unansweredSince.isEmpty {
                cluster.subject.receive(.pong(Heartbeat()), from: peer, on: link)
            }
        }
        #expect(cluster.subject.state.health == .ok)
        return cluster
    }

    /// Sends a PING to each of these peers now. Returns their links.
    private func ping(_ peers: [Peer], in cluster: inout FourNodes) throws -> [LinkID] {
        cluster.subject.state.core.now = cluster.subject.now
        return try peers.map { peer in
            let link = try #require(cluster.subject.node(peer)?.outbound)
            cluster.subject.state.core.sendHeartbeat(.ping, on: link)
            return link
        }
    }

    @Test func `begins when an answered PING was sent, and is shorter than the node timeout`() throws {
        var cluster = try serving()
        let links = try ping(Array(cluster.peers[..<2]), in: &cluster)
        let sent = cluster.subject.now

        cluster.subject.now = sent + .milliseconds(90)
        for (peer, link) in zip(cluster.peers, links) {
            cluster.subject.receive(.pong(Heartbeat()), from: peer, on: link)
        }
        cluster.subject.handle(.tick)

        // The lease lasts 99/101 of the node timeout of 2 s, which allows for 1 % of drift in each clock.
        #expect(cluster.subject.state.lease.end == sent + .milliseconds(1960))
        #expect(cluster.subject.effects.contains(.renewLease(until: sent + .milliseconds(1960))))
    }

    @Test func `depends on the oldest contact that the majority needs`() throws {
        var cluster = try serving()
        let start = cluster.subject.now
        for (index, peer) in cluster.peers.enumerated() {
            cluster.subject.now = start + .milliseconds(10 * (index + 1))
            let links = try ping([peer], in: &cluster)
            cluster.subject.receive(.pong(Heartbeat()), from: peer, on: links[0])
        }

        cluster.subject.now = start + .milliseconds(100)
        cluster.subject.handle(.tick)

        #expect(cluster.subject.state.lease.end == start + .milliseconds(20 + 1960))
    }

    @Test func `matches an answer with its own PING, not with a later one`() throws {
        var cluster = try serving()
        let first = cluster.subject.now
        let links = try ping(cluster.peers, in: &cluster)
        cluster.subject.now = first + .milliseconds(500)
        _ = try ping(cluster.peers, in: &cluster)

        for (peer, link) in zip(cluster.peers, links) {
            cluster.subject.receive(.pong(Heartbeat()), from: peer, on: link)
        }
        cluster.subject.handle(.tick)

        #expect(cluster.subject.state.lease.end == first + .milliseconds(1960))
    }

    @Test func `is not renewed by packets that answer nothing`() throws {
        var cluster = try serving()
        let before = try #require(cluster.subject.state.lease.end)

        for _ in 0..<15 {
            cluster.subject.wait(.milliseconds(100))
            for (peer, link) in zip(cluster.peers, cluster.inbound) {
                var news = cluster.peers.filter { $0.id != peer.id }.map { $0.gossipEntry() }
                for index in news.indices { news[index].pongReceivedSeconds = cluster.subject.now.gossipSeconds }
                cluster.subject.receive(.ping(Heartbeat(gossip: news)), from: peer, on: link)
                cluster.subject.receive(.pong(Heartbeat()), from: peer, on: link)
            }
        }

        #expect(cluster.subject.state.lease.end == before, "perhaps the peers receive nothing from this node")
    }

    @Test func `makes the cluster state fail when it ends`() throws {
        var cluster = try serving()
        let end = try #require(cluster.subject.state.lease.end)

        cluster.subject.now = end + .milliseconds(-1)
        cluster.subject.handle(.tick)
        #expect(cluster.subject.state.health == .ok)
        cluster.subject.now = end
        cluster.subject.handle(.tick)

        #expect(cluster.subject.state.health == .fail)
        let map = cluster.subject.state.slotMap
        #expect(map.route(0, .write) { .init(distinctCount: 1, missingCount: 0) } == .down)
    }

    @Test func `returns with new contacts, and clients are served after the rejoin delay`()
        throws
    {
        var cluster = try serving()
        cluster.subject.wait(.seconds(3))
        #expect(cluster.subject.state.health == .fail)

        cluster.subject.live(.seconds(1), with: cluster.peers)
        #expect(cluster.subject.state.core.holdsLease && cluster.subject.state.health == .fail)
        cluster.subject.live(.seconds(3), with: cluster.peers)

        #expect(cluster.subject.state.health == .ok)
    }

    @Test func `counts as lapsed even if new contacts arrive before the next tick`() throws {
        var cluster = try serving()
        cluster.subject.now = try #require(cluster.subject.state.lease.end) + .milliseconds(10)
        let links = try ping(cluster.peers, in: &cluster)
        for (peer, link) in zip(cluster.peers, links) {
            cluster.subject.receive(.pong(Heartbeat()), from: peer, on: link)
        }

        cluster.subject.handle(.tick)

        #expect(cluster.subject.state.core.holdsLease)
        #expect(cluster.subject.state.health == .fail, "another node may own the slots now")
        cluster.subject.live(.seconds(3), with: cluster.peers)
        #expect(cluster.subject.state.health == .ok)
    }

    @Test func `does not end while all nodes answer, even if gossip saves most heartbeats`() throws {
        var cluster = try serving()
        for _ in 0..<300 {
            cluster.subject.live(.milliseconds(100), with: cluster.peers)
            for (peer, link) in zip(cluster.peers, cluster.inbound) {
                var news = cluster.peers.filter { $0.id != peer.id }.map { $0.gossipEntry() }
                for index in news.indices { news[index].pongReceivedSeconds = cluster.subject.now.gossipSeconds }
                cluster.subject.receive(.ping(Heartbeat(gossip: news)), from: peer, on: link)
            }
            let end = try #require(cluster.subject.state.lease.end)
            #expect(end - cluster.subject.now > .milliseconds(700), "contacts are renewed early")
        }
    }

    @Test(arguments: 20..<60)
    func `is held from the first slot on, even if gossip has saved most heartbeats`(slotsAt: Int) throws {
        var cluster = try serving()
        try cluster.subject.state.flushSlots(databaseIsEmpty: true, at: cluster.subject.now)
        for number in 0..<slotsAt + 5 {
            cluster.subject.live(.milliseconds(100), with: cluster.peers)
            for (peer, link) in zip(cluster.peers, cluster.inbound) {
                var news = cluster.peers.filter { $0.id != peer.id }.map { $0.gossipEntry() }
                for index in news.indices { news[index].pongReceivedSeconds = cluster.subject.now.gossipSeconds }
                cluster.subject.receive(.ping(Heartbeat(gossip: news)), from: peer, on: link)
            }
            if number == slotsAt { try cluster.subject.state.addSlots(Array(0..<4096), at: cluster.subject.now) }
            #expect(cluster.subject.state.core.holdsLease, "tick \(number)")
        }
        #expect(cluster.subject.state.lease.end != nil)
    }

    @Test func `continues when any minority fails`() throws {
        for dead in 0..<3 {
            var cluster = try serving()
            let living = cluster.peers.enumerated().filter { $0.offset != dead }.map(\.element)
            for _ in 0..<80 {
                cluster.subject.live(.milliseconds(100), with: living)
                #expect(cluster.subject.state.core.holdsLease)
            }
        }
    }

    @Test func `is not needed by a single node, without slots, or if it is switched off`() throws {
        var alone = Subject()
        try alone.state.addSlots(Array(0..<slotCount), at: alone.now)
        alone.wait(.seconds(3))
        #expect(alone.state.lease.end == nil && alone.state.health == .ok)

        var cluster = try serving { $0.needsLease = false }
        cluster.subject.wait(.milliseconds(2100))
        #expect(cluster.subject.state.lease.end == nil)

        // A node timeout below 500 ms disables the lease, because ticks of 100 ms could not renew it in time.
        cluster = try serving { $0.nodeTimeout = .milliseconds(499) }
        #expect(cluster.subject.state.lease.end == nil)

        cluster = try serving()
        try cluster.subject.state.flushSlots(databaseIsEmpty: true, at: cluster.subject.now)
        cluster.subject.wait(.milliseconds(100))
        #expect(cluster.subject.state.lease.end == nil)
    }

    @Test func `begins with the request for votes after an election`() throws {
        var shard = try Shard()
        shard.losePrimary()
        #expect(timeUntilRequest(&shard) != nil)
        let asked = shard.subject.now
        shard.subject.now = asked + .milliseconds(40)

        shard.vote(1)
        shard.vote(2)

        let end = try #require(shard.subject.state.lease.end)
        #expect(end == asked + Lease.duration(nodeTimeout: Shard.nodeTimeout))
        #expect(shard.subject.state.core.holdsLease)
    }

    @Test func `is held after TAKEOVER as soon as other nodes answer`() throws {
        var shard = try Shard()
        try shard.subject.state.failover(.takeOver, at: shard.subject.now)
        shard.subject.settle()

        shard.subject.live(.seconds(1), with: shard.primaries)

        #expect(shard.subject.state.core.holdsLease && shard.subject.state.health == .ok)
    }
}
