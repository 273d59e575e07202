// Tests when a node is suspected (PFAIL), dead (FAIL) and alive again, when the cluster state is ok, and that a node
// with stuck worker threads sends no packets.

import Testing

@testable import ApusCluster

/// The node under test and three peers, each with a quarter of the slots.
struct FourNodes {
    var subject: Subject
    var peers: [Peer]
    var inbound: [LinkID] = []

    init(nodeTimeout: Duration = .seconds(2)) throws {
        subject = Subject(nodeTimeout: nodeTimeout)
        peers = ["b", "c", "d"].map { Peer($0, ip: "10.0.0.1\($0)") }
        try subject.state.addSlots(Array(0..<4096), at: subject.now)
        for index in peers.indices {
            peers[index].ip = "10.0.0.\(index + 2)"
            peers[index].header.slots = SlotSet(4096 * (index + 1)..<4096 * (index + 2))
            peers[index].header.configEpoch = UInt64(index + 10)
            peers[index].header.currentEpoch = 12
            inbound.append(try subject.join(peers[index]))
        }
    }

    /// Peer `reporter` reports that `peer` does not answer, or that it answers again.
    mutating func report(by reporter: Int, that peer: Int, isFailing: Bool = true) {
        let entry = peers[peer].gossipEntry(isFailing ? [.primary, .suspected] : .primary)
        subject.receive(.ping(Heartbeat(gossip: [entry])), from: peers[reporter], on: inbound[reporter])
    }

    func flags(of peer: Int) -> NodeFlags { subject.node(peers[peer])?.flags ?? [] }
}

@Suite struct `A silent node` {
    @Test func `is suspected even if its machine accepts new connections`() throws {
        var cluster = try FourNodes()
        cluster.subject.live(.seconds(3), with: cluster.peers)

        for _ in 0..<8 {
            let links = cluster.peers.compactMap { cluster.subject.node($0)?.outbound }
            if let link = links.first { cluster.subject.handle(.linkClosed(link)) }
            cluster.subject.live(.milliseconds(500), with: Array(cluster.peers.dropFirst()))
            if let link = cluster.subject.node(cluster.peers[0])?.outbound {
                cluster.subject.handle(.linkConnected(link, localIP: "10.0.0.1"))
            }
        }

        #expect(cluster.flags(of: 0).contains(.suspected))
    }

    @Test func `is suspected after the node timeout, and not before`() throws {
        var cluster = try FourNodes()
        cluster.subject.live(.seconds(3), with: cluster.peers)
        #expect(!cluster.flags(of: 0).contains(.suspected))

        let alive = Array(cluster.peers.dropFirst())
        // Peer 0 may have just answered. It gets a PING after half a node timeout, and is suspected one timeout later.
        cluster.subject.live(.milliseconds(1900), with: alive)
        #expect(!cluster.flags(of: 0).contains(.suspected))
        cluster.subject.live(.milliseconds(1500), with: alive)

        #expect(cluster.flags(of: 0).contains(.suspected))
        #expect(!cluster.flags(of: 1).contains(.suspected))
        #expect(cluster.subject.state.infoText.contains("cluster_slots_pfail:4096\r\n"))
    }

    @Test func `is not suspected while it sends other packets`() throws {
        var cluster = try FourNodes()
        cluster.subject.live(.seconds(3), with: cluster.peers)

        for _ in 0..<10 {
            cluster.subject.live(.milliseconds(500), with: Array(cluster.peers.dropFirst()))
            cluster.subject.receive(.ping(Heartbeat()), from: cluster.peers[0], on: cluster.inbound[0])
        }

        #expect(!cluster.flags(of: 0).contains(.suspected))
    }

    @Test func `is suspected if it refuses connections`() throws {
        var cluster = try FourNodes()
        cluster.subject.live(.seconds(3), with: cluster.peers)
        let link = try #require(cluster.subject.node(cluster.peers[0])?.outbound)
        cluster.subject.handle(.linkClosed(link))

        for _ in 0..<25 {
            cluster.subject.live(.milliseconds(100), with: Array(cluster.peers.dropFirst()))
            if let link = cluster.subject.node(cluster.peers[0])?.outbound { cluster.subject.handle(.linkClosed(link)) }
        }

        #expect(cluster.flags(of: 0).contains(.suspected))
    }

    @Test func `is suspected a node timeout after it has closed its connection`() throws {
        var cluster = try FourNodes()
        cluster.subject.live(.seconds(3), with: cluster.peers)
        let link = try #require(cluster.subject.node(cluster.peers[0])?.outbound)
        cluster.subject.handle(.linkClosed(link))

        cluster.subject.live(.milliseconds(1900), with: Array(cluster.peers.dropFirst()))
        #expect(!cluster.flags(of: 0).contains(.suspected))
        cluster.subject.live(.milliseconds(200), with: Array(cluster.peers.dropFirst()))

        #expect(cluster.flags(of: 0).contains(.suspected))
    }

    @Test func `gets a new link before it is suspected`() throws {
        var cluster = try FourNodes()
        cluster.subject.live(.seconds(3), with: cluster.peers)
        let former = try #require(cluster.subject.node(cluster.peers[0])?.outbound)

        cluster.subject.live(.milliseconds(1900), with: Array(cluster.peers.dropFirst()))

        #expect(!cluster.flags(of: 0).contains(.suspected))
        #expect(cluster.subject.node(cluster.peers[0])?.outbound != former)
    }

    @Test func `is dead when a majority of the voting primaries suspects it`() throws {
        var cluster = try FourNodes()
        cluster.subject.live(.seconds(3), with: cluster.peers)
        cluster.subject.live(.milliseconds(3500), with: Array(cluster.peers.dropFirst()))
        #expect(cluster.flags(of: 0).isSuperset(of: .suspected))

        cluster.report(by: 1, that: 0)
        #expect(!cluster.flags(of: 0).contains(.failed), "two of four are not a majority")
        cluster.report(by: 2, that: 0)

        #expect(cluster.flags(of: 0).contains(.failed))
        #expect(!cluster.flags(of: 0).contains(.suspected))
        #expect(cluster.subject.sent(.fail).count == 2)
        #expect(cluster.subject.effects.first == .saveNodesConfiguration(durably: false))
        #expect(cluster.subject.sent.contains { $0.body == .fail(cluster.peers[0].id) })
    }

    @Test func `is dead as soon as this node suspects it, if the others reported it before`() throws {
        var cluster = try FourNodes()
        cluster.subject.live(.seconds(3), with: cluster.peers)
        cluster.subject.live(.milliseconds(1900), with: Array(cluster.peers.dropFirst()))
        cluster.report(by: 1, that: 0)
        cluster.report(by: 2, that: 0)
        #expect(cluster.flags(of: 0).isDisjoint(with: [.suspected, .failed]), "this node does not suspect it yet")

        cluster.subject.live(.milliseconds(1500), with: Array(cluster.peers.dropFirst()))

        #expect(cluster.flags(of: 0).contains(.failed))
    }

    /// It takes a PONG to clear the failure flag, so a dead node must get PINGs even while it sends PINGs itself.
    @Test func `gets a PING if it is dead and sends packets again`() throws {
        var cluster = try FourNodes()
        cluster.subject.live(.seconds(3), with: cluster.peers)
        cluster.subject.live(.milliseconds(3500), with: Array(cluster.peers.dropFirst()))
        cluster.report(by: 1, that: 0)
        cluster.report(by: 2, that: 0)
        #expect(cluster.flags(of: 0).contains(.failed))

        for _ in 0..<100 {
            cluster.subject.live(.milliseconds(100), with: cluster.peers)
            cluster.subject.receive(.ping(Heartbeat()), from: cluster.peers[0], on: cluster.inbound[0])
        }

        #expect(!cluster.flags(of: 0).contains(.failed))
    }

    @Test func `has reports for two node timeouts, or until the reporter withdraws them`() throws {
        var cluster = try FourNodes()
        let id = cluster.peers[0].id.description
        func count(_ cluster: inout FourNodes) throws -> Int {
            try cluster.subject.state.countFailureReports(of: id, at: cluster.subject.now)
        }
        cluster.report(by: 1, that: 0)
        cluster.report(by: 2, that: 0)
        #expect(try count(&cluster) == 2)

        cluster.report(by: 2, that: 0, isFailing: false)
        #expect(try count(&cluster) == 1)

        cluster.subject.now = cluster.subject.now + .milliseconds(4000)
        #expect(try count(&cluster) == 1)
        cluster.subject.now = cluster.subject.now + .milliseconds(1)
        #expect(try count(&cluster) == 0)
    }

    @Test func `has no reports by removed nodes`() throws {
        var cluster = try FourNodes()
        cluster.report(by: 1, that: 0)
        cluster.report(by: 2, that: 0)

        try cluster.subject.state.forget(cluster.peers[1].id.description, at: cluster.subject.now)

        let id = cluster.peers[0].id.description
        #expect(try cluster.subject.state.countFailureReports(of: id, at: cluster.subject.now) == 1)
    }

    @Test func `has no reports by nodes without slots`() throws {
        var cluster = try FourNodes()
        let slotless = Peer("e", ip: "10.0.0.9")
        let inbound = try cluster.subject.join(slotless)
        let entry = cluster.peers[0].gossipEntry([.primary, .failed])

        cluster.subject.receive(.ping(Heartbeat(gossip: [entry])), from: slotless, on: inbound)

        let id = cluster.peers[0].id.description
        #expect(try cluster.subject.state.countFailureReports(of: id, at: cluster.subject.now) == 0)
    }

    @Test func `is dead when a member sends FAIL`() throws {
        var cluster = try FourNodes()

        cluster.subject.receive(.fail(cluster.peers[0].id), from: cluster.peers[1], on: cluster.inbound[1])
        #expect(cluster.flags(of: 0).contains(.failed))

        let stranger = cluster.subject.accept()
        cluster.subject.receive(.fail(cluster.peers[2].id), from: Peer("9"), on: stranger)
        #expect(!cluster.flags(of: 2).contains(.failed), "FAIL from an unknown node does not count")
        cluster.subject.receive(.fail(cluster.subject.state.myself.id), from: cluster.peers[1], on: cluster.inbound[1])
        #expect(!cluster.subject.state.myself.isFailed, "a node never declares itself dead")
    }

    @Test func `with slots is alive again if it answers two node timeouts after its failure`() throws {
        var cluster = try FourNodes()
        cluster.subject.live(.seconds(3), with: cluster.peers)
        cluster.subject.receive(.fail(cluster.peers[0].id), from: cluster.peers[1], on: cluster.inbound[1])

        cluster.subject.live(.seconds(4), with: cluster.peers)
        #expect(cluster.flags(of: 0).contains(.failed))
        cluster.subject.live(.seconds(2), with: cluster.peers)

        #expect(!cluster.flags(of: 0).contains(.failed))
    }

    @Test func `without slots is alive again as soon as it answers`() throws {
        var cluster = try FourNodes()
        let slotless = Peer("e", ip: "10.0.0.9")
        _ = try cluster.subject.join(slotless)
        cluster.subject.receive(.fail(slotless.id), from: cluster.peers[1], on: cluster.inbound[1])
        #expect(cluster.subject.node(slotless)?.isFailed == true)

        cluster.subject.live(.seconds(2), with: cluster.peers + [slotless])

        #expect(cluster.subject.node(slotless)?.isFailed == false)
    }
}

@Suite struct `The cluster state` {
    @Test func `is ok only while all slots are served`() throws {
        var cluster = try FourNodes(nodeTimeout: .seconds(1))
        #expect(cluster.subject.state.health == .fail)
        cluster.subject.live(.seconds(4), with: cluster.peers)
        #expect(cluster.subject.state.health == .ok)

        cluster.subject.receive(.fail(cluster.peers[0].id), from: cluster.peers[1], on: cluster.inbound[1])

        #expect(cluster.subject.state.health == .fail)
        #expect(cluster.subject.effects.contains(.publishSlotMap))
        #expect(cluster.subject.effects.contains(.log(.warning, "Cluster state changed: fail")))
    }

    @Test func `is ok with unserved slots if full coverage is not required`() throws {
        var subject = Subject(nodeTimeout: .seconds(1)) { $0.requiresFullCoverage = false }
        try subject.state.addSlots([1], at: subject.now)

        subject.wait(.seconds(4))

        #expect(subject.state.health == .ok)
    }

    @Test func `is fail without a majority of the voting primaries`() throws {
        var cluster = try FourNodes(nodeTimeout: .seconds(1))
        cluster.subject.live(.seconds(4), with: cluster.peers)

        cluster.subject.live(.seconds(3), with: Array(cluster.peers.dropFirst(2)))

        #expect(cluster.subject.state.health == .fail)
        #expect(cluster.flags(of: 0).contains(.suspected))
        #expect(!cluster.flags(of: 0).contains(.failed))
    }
}

@Suite struct `A node whose worker threads do not respond` {
    @Test func `sends no packets until they respond again`() throws {
        var cluster = try FourNodes()
        cluster.subject.live(.seconds(3), with: cluster.peers)

        cluster.subject.handle(.workersRespond(false))
        cluster.subject.receive(.ping(Heartbeat()), from: cluster.peers[0], on: cluster.inbound[0])
        #expect(cluster.subject.sent.isEmpty)
        cluster.subject.wait(.seconds(5))
        #expect(cluster.subject.sent.isEmpty)
        cluster.subject.handle(.workersRespond(true))
        #expect(Set(cluster.subject.closed) == Set(cluster.inbound), "the peers must open new links and send new PINGs")
        let link = cluster.subject.accept()
        cluster.subject.receive(.ping(Heartbeat()), from: cluster.peers[0], on: link)

        #expect(cluster.subject.sent(.pong) == [link])
    }
}
