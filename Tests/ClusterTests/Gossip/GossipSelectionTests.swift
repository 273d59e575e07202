// Tests which nodes a heartbeat mentions, which nodes get failure reports, and which heartbeats the bandwidth limit
// delays.

import ApusSimulator
import Testing

@testable import ApusCluster

/// Returns a node under test with `count` peers. Each peer owns one slot and has just sent a PONG.
private func subjectWithPeers(_ count: Int, configure: (inout ClusterConfiguration) -> Void = { _ in }) -> Subject {
    var subject = Subject(nodeTimeout: .seconds(15), configure: configure)
    for number in 0..<count {
        var node = ClusterNode(
            id: .random(using: &subject.state.core.random),
            shard: .random(using: &subject.state.core.random),
            flags: .primary,
            ip: "10.0.\(number / 250).\(number % 250 + 2)",
            port: 7000,
            busPort: 17000,
            createdAt: subject.now - .seconds(3600)
        )
        node.pongReceived = subject.now
        guard let index = subject.state.core.nodes.insert(node) else { continue }
        subject.state.core.setOwner(of: number, to: index)
        let link = subject.state.core.links.open(.outbound, node: index, peerIP: node.ip, localIP: "", at: subject.now)
        subject.state.core.nodes[index].outbound = link
        subject.state.membership.linkConnected(
            link,
            localIP: "10.0.0.1",
            subject.state.secretChange,
            &subject.state.core
        )
        subject.state.core.nodes[index].pingSent = nil
    }
    subject.settle()
    return subject
}

@Suite struct `A frugal heartbeat` {
    @Test func `mentions a twenty-fifth of the nodes, and all of them in turn`() {
        var subject = subjectWithPeers(500)
        let addressee = subject.state.nodes.indices[1]
        var mentioned: Set<NodeID> = []
        for _ in 0..<25 {
            let entries = subject.state.core.nextGossip(for: addressee)
            #expect(entries.count == 20, "a twenty-fifth of 501")
            mentioned.formUnion(entries.map(\.id))
        }
        #expect(mentioned.count == 499, "all except the sender and the receiver")
    }

    @Test func `leaves out nodes that the receiver knows better or that were silent`() {
        var subject = subjectWithPeers(100)
        let indices = subject.state.nodes.indices
        for index in indices[2..<50] { subject.state.core.nodes[index].heardThrough = indices[1] }
        for index in indices[50..<90] { subject.state.core.nodes[index].pongReceived = subject.now - .seconds(5) }

        var mentioned: Set<NodeID> = []
        for _ in 0..<20 { mentioned.formUnion(subject.state.core.nextGossip(for: indices[1]).map(\.id)) }

        #expect(mentioned == Set(indices[90...].map { subject.state.nodes[$0].id }))
    }

    @Test func `mentions a new node several times in succession`() {
        var subject = subjectWithPeers(100)
        let (old, new) = (subject.state.nodes.indices[1], subject.state.nodes.indices[40])
        subject.state.core.announceNewNode(new)
        let name = subject.state.nodes[new].id

        let mentions = (0..<14).map { _ in subject.state.core.nextGossip(for: old).contains { $0.id == name } }

        #expect(mentions.allSatisfy { $0 }, "a hundred nodes take seven doublings")
        #expect(subject.state.core.outbox.gossip.newNodes.isEmpty)
    }

    @Test func `mentions suspected nodes in turn if there are many`() {
        var subject = subjectWithPeers(200)
        let indices = subject.state.nodes.indices
        for index in indices[100...] { subject.state.core.nodes[index].flags.insert(.suspected) }
        subject.state.core.outbox.gossip.suspectedCount = 101

        var mentioned: Set<NodeID> = []
        for _ in 0..<11 {
            let suspects = subject.state.core.nextGossip(for: indices[1]).filter { $0.flags.contains(.suspected) }
            #expect(suspects.count <= 10)
            mentioned.formUnion(suspects.map(\.id))
        }
        #expect(mentioned.count == 101)
    }
}

@Suite struct `A suspicion` {
    @Test func `is reported to the three voting primaries with the smallest ids`() {
        var subject = subjectWithPeers(50)
        subject.state.core.setOwner(of: 16383, to: .myself)
        subject.settle()
        let indices = Array(subject.state.nodes.indices.dropFirst())
        let byName = indices.sorted { subject.state.nodes[$0].id < subject.state.nodes[$1].id }
        subject.state.core.nodes[byName[1]].flags.insert(.failed)
        let victim = byName[20]
        let name = subject.state.nodes[victim].id
        subject.state.failureDetector.suspect(victim, &subject.state.core)

        subject.wait(.milliseconds(100))

        let told = subject.sent.filter { message in
            guard case .pong(let heartbeat) = message.body else { return false }
            return heartbeat.gossip.contains { $0.id == name && $0.flags.contains(.suspected) }
        }.compactMap { subject.state.core.links[$0.link].node }
        #expect(told == [byName[0], byName[2], byName[3]])

        subject.wait(.milliseconds(100))
        #expect(!subject.sent.contains { $0.body.type == .pong }, "it must not be repeated")
    }
}

@Suite struct `The heartbeat limit` {
    @Test func `delays PINGs that are not urgent, but no answers`() {
        var subject = subjectWithPeers(300) { $0.heartbeatBytesPerSecond = 50_000 }
        let due = subject.now + .seconds(6)
        subject.now = due
        for index in subject.state.nodes.indices where index != .myself {
            subject.state.core.nodes[index].bytesReceived = nil
        }

        subject.wait(.seconds(1))
        let pings = subject.sent(.ping).count
        #expect(pings > 0)
        #expect(pings * 2256 <= 80_000, "the saved bytes and those of a second")

        let peer = subject.state.nodes.indices[1]
        var stranger = Peer("b")
        stranger.header.flags = .primary
        let inbound = subject.accept()
        subject.receive(.ping(Heartbeat()), from: stranger, on: inbound)
        #expect(subject.sent(.pong) == [inbound])
        #expect(subject.state.nodes.contains(peer))
    }

    @Test(arguments: [1, 2] as [UInt64])
    func `is kept while many nodes fail, and their failure is detected in time`(seed: UInt64) throws {
        // Sending one full header to each of 59 peers every half node timeout already takes 53 kB/s.
        let ceiling = 150_000
        var measurement = Measurement(nodeCount: 60, seed: seed, nodeTimeout: .seconds(5)) { _, configuration in
            configuration.heartbeatBytesPerSecond = ceiling
        }
        measurement.run(for: .seconds(10))
        var copy = measurement
        let victims = Array(32..<60)

        let detection = copy.timeToFail(victims, silently: true, limit: .seconds(20))
        let duration = try #require(detection)
        #expect(duration <= .seconds(9), "1.5 node timeouts and the time for gossip")

        for victim in victims { measurement.kill(victim) }
        measurement.run(for: .seconds(2))
        let traffic = measurement.traffic(over: 10)
        #expect(traffic.greatestHeartbeatBytes <= Double(ceiling), "seed \(seed)")
    }
}
