// Tests epochs and slots: which claim wins, and what an unknown node cannot change.

import ApusCoordination
import ApusSimulator
import Testing

@testable import ApusCluster

@Suite struct `A claim to a slot` {
    @Test func `with a greater epoch wins, and the former owner deletes its keys`() throws {
        var cluster = try FourNodes()
        var taker = cluster.peers[0]
        taker.header.slots.insert(7)

        cluster.subject.receive(.ping(Heartbeat()), from: taker, on: cluster.inbound[0])

        #expect(cluster.subject.state.myself.slots.ranges == [0..<7, 8..<4096])
        let effects = cluster.subject.effects
        let save = try #require(effects.firstIndex(of: .saveNodesConfiguration(durably: false)))
        let publish = try #require(effects.firstIndex(of: .publishSlotMap))
        let drop = try #require(effects.firstIndex(of: .dropKeys(of: SlotSet([7]))))
        #expect(save < publish && publish < drop)
    }

    @Test func `wins against some owners and loses against others in one packet`() throws {
        var cluster = try FourNodes()
        var claimant = cluster.peers[1]
        claimant.header.slots = SlotSet(0..<16384)

        cluster.subject.receive(.ping(Heartbeat()), from: claimant, on: cluster.inbound[1])

        #expect(cluster.subject.node(claimant)?.slots.ranges == [0..<12288])
        #expect(cluster.subject.node(cluster.peers[0])?.slots.isEmpty == true)
        #expect(cluster.subject.node(cluster.peers[2])?.slots.ranges == [12288..<16384])
    }

    @Test func `is not made for keys that were loaded, if another node owns their slots`() throws {
        var cluster = try FourNodes()
        try cluster.subject.state.deleteSlots([1, 2], at: cluster.subject.now)

        cluster.subject.state.keysWereLoaded(of: SlotSet([1, 3, 5000, 9000]), at: cluster.subject.now)
        cluster.subject.settle()

        #expect(cluster.subject.state.myself.slots.ranges == [0..<2, 3..<4096], "slot 1 had no owner")
        #expect(cluster.subject.effects.contains(.dropKeys(of: SlotSet([5000, 9000]))))
    }

    @Test(arguments: [(["10.0.0.9:7000"], 0), ([], 2)])
    func `for loaded keys is made by a new node only if it has no seeds`(seeds: [String], count: Int) throws {
        var subject = try FourNodes().subject
        var configuration = subject.state.configuration
        configuration.seeds = seeds.compactMap { SeedNode($0) }
        subject.state = ClusterState(configuration: configuration, random: SeededGenerator(seed: 1), at: subject.now)

        subject.state.keysWereLoaded(of: SlotSet([1, 3]), at: subject.now)

        #expect(subject.state.myself.slots.count == count)
    }

    @Test func `with a smaller epoch is answered with an UPDATE`() throws {
        var cluster = try FourNodes()
        var claimant = cluster.peers[0]
        claimant.header.slots.formUnion(cluster.peers[2].header.slots)

        cluster.subject.receive(.ping(Heartbeat()), from: claimant, on: cluster.inbound[0])

        #expect(cluster.subject.node(cluster.peers[0])?.slots == cluster.peers[0].header.slots)
        let owner = cluster.peers[2]
        let claim = SlotClaim(owner: owner.id, configEpoch: 12, slots: owner.header.slots)
        let outbound = try #require(cluster.subject.node(claimant)?.outbound)
        #expect(cluster.subject.sent.contains { $0.body == .update(claim) && $0.link == outbound })
    }

    @Test func `that its owner does not repeat leaves the slot to the next claim`() throws {
        var cluster = try FourNodes()
        let slot = 4096
        cluster.peers[0].header.slots.remove(slot)
        cluster.subject.receive(.ping(Heartbeat()), from: cluster.peers[0], on: cluster.inbound[0])
        #expect(cluster.subject.node(cluster.peers[0])?.slots.contains(slot) == true, "it is owned until then")

        var next = Peer("e", ip: "10.0.0.9")
        next.header.slots = SlotSet([slot])
        next.header.configEpoch = 1
        _ = try cluster.subject.join(next)

        #expect(cluster.subject.node(next)?.slots.contains(slot) == true)
    }

    @Test func `is valid again if its owner repeats it`() throws {
        var cluster = try FourNodes()
        let whole = cluster.peers[0]
        cluster.peers[0].header.slots.remove(4096)
        cluster.subject.receive(.ping(Heartbeat()), from: cluster.peers[0], on: cluster.inbound[0])
        cluster.subject.receive(.ping(Heartbeat()), from: whole, on: cluster.inbound[0])

        var next = Peer("e", ip: "10.0.0.9")
        next.header.slots = SlotSet([4096])
        next.header.configEpoch = 1
        _ = try cluster.subject.join(next)

        #expect(cluster.subject.node(whole)?.slots.contains(4096) == true)
    }

    @Test func `about another node is accepted from a member if its epoch is greater`() throws {
        var cluster = try FourNodes()
        let owner = cluster.peers[1].id
        let old = SlotClaim(owner: owner, configEpoch: 11, slots: SlotSet(0..<10))
        cluster.subject.receive(.update(old), from: cluster.peers[0], on: cluster.inbound[0])
        #expect(cluster.subject.state.myself.slots.count == 4096)

        let new = SlotClaim(owner: owner, configEpoch: 20, slots: SlotSet(0..<10))
        cluster.subject.receive(.update(new), from: cluster.peers[0], on: cluster.inbound[0])

        #expect(cluster.subject.state.myself.slots.ranges == [10..<4096])
        #expect(cluster.subject.node(cluster.peers[1])?.configEpoch == 20)
    }

    @Test func `about this node or an unknown one is ignored`() throws {
        var cluster = try FourNodes()
        let before = cluster.subject.state.nodesConfiguration
        for owner in [cluster.subject.state.myself.id, Peer("9").id] {
            let claim = SlotClaim(owner: owner, configEpoch: 99, slots: SlotSet(5000..<6000))
            cluster.subject.receive(.update(claim), from: cluster.peers[0], on: cluster.inbound[0])
        }

        #expect(cluster.subject.state.nodesConfiguration == before)
    }

    @Test func `of a third node ends an import of the slot`() throws {
        var cluster = try FourNodes()
        let source = cluster.peers[0].id.description
        try cluster.subject.state.setSlot(4096, .importing(from: source), at: cluster.subject.now)
        #expect(cluster.subject.state.nodesConfiguration.contains("[4096-<-\(source)]"))
        cluster.peers[1].header.slots.insert(4096)

        cluster.subject.receive(.ping(Heartbeat()), from: cluster.peers[1], on: cluster.inbound[1])

        #expect(cluster.subject.node(cluster.peers[1])?.slots.contains(4096) == true)
        #expect(!cluster.subject.state.nodesConfiguration.contains("[4096"))
    }

    @Test func `of the target ends the migration`() throws {
        var cluster = try FourNodes()
        try cluster.subject.state.setSlot(7, .migrating(to: cluster.peers[0].id.description), at: cluster.subject.now)
        cluster.peers[0].header.slots.insert(7)

        cluster.subject.receive(.ping(Heartbeat()), from: cluster.peers[0], on: cluster.inbound[0])

        #expect(!cluster.subject.state.nodesConfiguration.contains("[7"))
    }
}

@Suite struct `An epoch` {
    @Test func `collision makes the primary with the smaller id take a new epoch`() throws {
        for (name, gives) in [("f" as Character, true), ("0", false)] {
            var subject = Subject()
            let peer = Peer(name)
            let inbound = try subject.join(peer)
            // The nodes had the same epoch when they met: both started with 0.
            #expect(subject.state.myself.configEpoch == (gives ? 1 : 0))
            #expect(subject.state.currentEpoch == (gives ? 1 : 0))

            subject.receive(.ping(Heartbeat()), from: peer, on: inbound)
            #expect(subject.state.myself.configEpoch == (gives ? 1 : 0), "the epoch changes once")
        }
    }

    @Test func `is saved before it is sent`() throws {
        var subject = Subject()
        let peer = Peer("f")
        try subject.state.meet(ip: peer.ip, port: "7000", busPort: nil, at: subject.now)
        subject.wait(.milliseconds(100))
        let link = try #require(subject.opened.first).link
        subject.handle(.linkConnected(link, localIP: "10.0.0.1"))

        subject.receive(.pong(Heartbeat()), from: peer, on: link)

        #expect(subject.effects.first == .saveNodesConfiguration(durably: true))
        #expect(subject.sent.first?.header.configEpoch == 1)
    }

    @Test func `of another node is saved before anything that relies on it`() throws {
        var cluster = try FourNodes()
        cluster.peers[0].header.configEpoch = 20
        let claim = SlotClaim(owner: cluster.peers[1].id, configEpoch: 21, slots: cluster.peers[1].header.slots)

        for (body, epoch) in [(.ping(Heartbeat()), 20), (.update(claim), 21)] as [(BusBody, Int)] {
            cluster.subject.receive(body, from: cluster.peers[0], on: cluster.inbound[0])

            #expect(cluster.subject.effects.first == .saveNodesConfiguration(durably: true), "epoch \(epoch)")
            #expect(cluster.subject.state.nodesConfiguration.contains(" \(epoch) connected"))
        }
    }

    @Test func `is taken over from members if it is greater, and never decreases`() throws {
        var subject = Subject()
        var peer = Peer("0")
        peer.header.currentEpoch = 40
        peer.header.configEpoch = 39
        let inbound = try subject.join(peer)
        #expect(subject.state.currentEpoch == 40)
        #expect(subject.node(peer)?.configEpoch == 39)

        peer.header.currentEpoch = 3
        peer.header.configEpoch = 2
        subject.receive(.ping(Heartbeat()), from: peer, on: inbound)

        #expect(subject.state.currentEpoch == 40)
        #expect(subject.node(peer)?.configEpoch == 39)
    }

    @Test func `may have its greatest value`() throws {
        var subject = Subject()
        var peer = Peer("f")
        peer.header.currentEpoch = .max
        peer.header.configEpoch = .max
        let inbound = try subject.join(peer)

        #expect(subject.state.bumpEpoch(at: subject.now) == .bumped(.max))
        subject.receive(.ping(Heartbeat()), from: peer, on: inbound)

        #expect(subject.state.currentEpoch == .max)
    }
}

@Suite struct `A replica` {
    @Test func `owns no slots and belongs to the shard of its primary`() throws {
        var cluster = try FourNodes()
        var replica = Peer("e", ip: "10.0.0.9")
        replica.header.replicaOf = cluster.peers[0].id
        replica.header.flags = [.myself, .replica]
        replica.header.slots = cluster.peers[0].header.slots
        replica.header.configEpoch = cluster.peers[0].header.configEpoch
        replica.header.replicationOffset = 5

        _ = try cluster.subject.join(replica)

        let node = try #require(cluster.subject.node(replica))
        let primary = try #require(cluster.subject.node(cluster.peers[0]))
        #expect(node.isReplica && node.slots.isEmpty && node.shard == primary.shard)
        #expect(primary.slots == cluster.peers[0].header.slots)
        #expect(cluster.subject.sent(.update).isEmpty)
        let text = cluster.subject.state.nodesText(for: ClientView())
        #expect(text.contains("slave \(cluster.peers[0].id) "))
        let range = try #require(cluster.subject.state.slotRanges.first { $0.slots.contains(4096) })
        #expect(range.nodes.map(\.id) == [cluster.peers[0].id, replica.id])
        let shard = try #require(cluster.subject.state.shards.first { $0.id == node.shard })
        #expect(shard.nodes.map(\.isPrimary) == [true, false])
    }

    @Test func `that has won owns the slots, even if the former primary reports it first`() throws {
        var cluster = try FourNodes()
        var (loser, winner) = (cluster.peers[0], Peer("e", ip: "10.0.0.9"))
        winner.header.replicaOf = loser.id
        winner.header.flags = [.myself, .replica]
        winner.header.slots = loser.header.slots
        winner.header.configEpoch = loser.header.configEpoch
        _ = try cluster.subject.join(winner)

        loser.header.replicaOf = winner.id
        loser.header.flags = [.myself, .replica]
        loser.header.configEpoch = 30
        cluster.subject.receive(.ping(Heartbeat()), from: loser, on: cluster.inbound[0])

        #expect(cluster.subject.node(winner)?.isPrimary == true)
        #expect(cluster.subject.node(winner)?.slots == loser.header.slots)
        #expect(cluster.subject.node(winner)?.configEpoch == 30)
        #expect(cluster.subject.node(loser)?.replicaOf == cluster.subject.state.nodes.index(of: winner.id))
    }
}

@Suite struct `An unknown node` {
    @Test(arguments: 0..<4)
    func `cannot change slots or epochs with any packet`(seed: UInt64) throws {
        var cluster = try FourNodes()
        let before = cluster.subject.state.nodesConfiguration
        var random = SeededGenerator(seed: seed)
        let packets = CapturedPacket.all.map(\.bytes)
        for _ in 0..<250 {
            guard var bytes = packets.randomElement(using: &random) else { return }
            for _ in 0..<Int.random(in: 0...3, using: &random) {
                bytes[Int.random(in: 0..<bytes.count, using: &random)] = UInt8.random(in: 0...255, using: &random)
            }
            let link = cluster.subject.accept()
            cluster.subject.handle(.received(bytes, on: link))
            cluster.subject.handle(.linkClosed(link))
        }

        // A MEET may tell this node its own IP address, so the comparison of nodes.conf ignores that address.
        func withoutAddress(_ text: String) -> [Substring] {
            text.split(separator: "\n").map { $0.contains("myself") ? $0.drop { $0 != ":" } : $0 }
        }
        #expect(withoutAddress(cluster.subject.state.nodesConfiguration) == withoutAddress(before), "seed \(seed)")
    }

    @Test(arguments: 0..<4)
    func `cannot end the process with mutated packets of members`(seed: UInt64) throws {
        var cluster = try FourNodes()
        var random = SeededGenerator(seed: seed)
        let owner = cluster.peers[1].id
        let bodies: [BusBody] = [
            .ping(Heartbeat(gossip: cluster.peers.map { $0.gossipEntry() })), .pong(Heartbeat()), .meet(Heartbeat()),
            .fail(owner), .update(SlotClaim(owner: owner, configEpoch: 50, slots: SlotSet(0..<99))), .authRequest,
            .ping(Heartbeat(gossip: [], extensions: [.forgotten(owner, secondsLeft: 9), .hostname("h")])),
        ]
        for round in 0..<250 {
            guard let body = bodies.randomElement(using: &random) else { return }
            var bytes = BusMessage.full(cluster.peers[round % 3].header, body).encoded()
            for _ in 0..<Int.random(in: 0...4, using: &random) {
                let offset = Int.random(in: 8..<bytes.count, using: &random)
                bytes[offset] = UInt8.random(in: 0...255, using: &random)
            }
            let outbound = cluster.subject.node(cluster.peers[round % 3])?.outbound
            let link = round % 2 == 0 ? cluster.subject.accept() : outbound ?? cluster.subject.accept()
            cluster.subject.handle(.received(bytes, on: link))
            if round % 10 == 0 { cluster.subject.wait(.milliseconds(100)) }
        }
        #expect(cluster.subject.state.nodes.count >= 1)
    }

    @Test func `loses its link if it does not begin with a full message`() {
        var subject = Subject()
        let web = subject.accept()
        subject.handle(.received(Array("GET / HTTP/1.1\r\n\r\n".utf8), on: web))
        #expect(subject.closed == [web])

        let light = subject.accept()
        subject.handle(.received(CapturedPacket.lightPublish.bytes, on: light))
        #expect(subject.closed == [light])
    }

    @Test func `cannot send packets longer than a heartbeat, but a member can`() throws {
        let head = Array("RCmb".utf8) + [0x10, 0, 0, 0, 0, 1, 0, 0, 0, 4]  // PUBLISH, 256 MB
        var subject = Subject()
        let member = try subject.join(Peer("b"))
        let stranger = subject.accept()

        subject.handle(.received(head, on: member))
        #expect(subject.closed.isEmpty)
        subject.handle(.received(head, on: stranger))

        #expect(subject.closed == [stranger])
        let reason = "it announces a packet of 268435456 bytes; a node that is not a member may send 164432"
        let line = "Closing the link from an unknown node at 10.0.0.2: \(reason)"
        #expect(subject.effects.contains(.log(.warning, line)))
    }

    @Test func `can send a long packet first when it has become a member on another link`() throws {
        var subject = Subject()
        let (peer, early) = (Peer("b"), subject.accept())
        subject.receive(.ping(Heartbeat()), from: peer, on: early)
        try subject.state.meet(ip: peer.ip, port: "\(peer.header.port)", busPort: nil, isForced: true, at: subject.now)
        subject.wait(.milliseconds(100))
        let outbound = try #require(subject.opened.last).link
        subject.handle(.linkConnected(outbound, localIP: "10.0.0.1"))
        subject.receive(.pong(Heartbeat()), from: peer, on: outbound)

        subject.handle(.received(Array("RCmb".utf8) + [0x10, 0, 0, 0, 0, 1, 0, 0, 0, 4], on: early))

        #expect(subject.state.core.links.contains(early) && subject.state.core.links[early].node == nil)
    }

    @Test func `can publish a long message after a first packet without the id of the cluster`() throws {
        var (subject, peer) = (Subject(), Peer("b"))
        _ = try subject.join(peer)
        let link = subject.accept()
        peer.header.membership = MembershipMark()
        subject.receive(.ping(Heartbeat()), from: peer, on: link)
        try #require(subject.state.core.links[link].node == nil)
        let publication = Publication(channel: Array("news".utf8), message: Array(repeating: 1, count: 1 << 20))

        peer.header.membership?.addressee = subject.state.myself.id.prefix
        subject.receive(.publish(publication), from: peer, on: link)

        #expect(subject.effects.contains(.deliver(publication, sharded: false)))
    }

    @Test func `cannot send longer packets during a handshake either`() throws {
        var subject = Subject()
        try subject.state.meet(ip: "10.0.0.2", port: "7000", busPort: nil, at: subject.now)
        subject.wait(.milliseconds(100))
        let link = try #require(subject.opened.first).link
        subject.handle(.linkConnected(link, localIP: "10.0.0.1"))

        subject.handle(.received(Array("RCmb".utf8) + [0, 0x10, 0, 0, 0, 1, 0, 0, 0, 1], on: link))

        #expect(subject.closed == [link])
    }

    @Test func `can send light messages after it has become a member`() throws {
        var subject = Subject()
        let inbound = try subject.join(Peer("b"))

        subject.handle(.received(CapturedPacket.lightPublish.bytes, on: inbound))

        #expect(subject.closed.isEmpty)
        #expect(subject.state.statistics.received[Int(BusMessageType.publish.rawValue)] == 1)
    }

    @Test func `with a newer bus version is ignored, and its link stays open`() {
        var subject = Subject()
        let link = subject.accept()
        var bytes = CapturedPacket.meetOfRedis.bytes
        bytes[9] = 2

        subject.handle(.received(bytes, on: link))

        #expect(subject.closed.isEmpty && subject.sent.isEmpty)
    }
}

@Suite struct `A change of owners` {
    @Test(arguments: 0..<4)
    func `of many slots equals that of one after the other`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var core = try FourNodes().subject.state.core
        var expected = (0..<16384).map(core.slots.owner)
        let choices: [NodeIndex?] = [nil] + core.nodes.indices

        for _ in 0..<20 {
            let first = Int.random(in: 0..<16384, using: &random)
            let range = first..<Int.random(in: first...16384, using: &random)
            let gap = Int.random(in: 2...300, using: &random)
            let moved = range.filter { $0 % gap != 0 }
            let owner = choices[Int.random(in: choices.indices, using: &random)]

            core.setOwner(of: SlotSet(moved), to: owner)

            for slot in moved { expected[slot] = owner }
            #expect((0..<16384).map(core.slots.owner) == expected)
            core.slots.checkInvariants(core.nodes)
        }
    }
}
