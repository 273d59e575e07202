// Tests which replica gets the vote of a primary, and that the vote is saved. The rules are those of Redis and Valkey.

import ApusCoordination
import Testing

@testable import ApusCluster

/// A cluster of four nodes whose first peer is dead. Its replica, the candidate, asks this node for its vote.
struct Ballot {
    var cluster: FourNodes
    var candidate: Peer
    var inbound: LinkID

    init() throws {
        cluster = try FourNodes()
        cluster.subject.live(.seconds(3), with: cluster.peers)
        let primary = cluster.peers[0]
        candidate = Peer("e", ip: "10.0.0.9")
        candidate.header.flags = [.myself, .replica]
        candidate.header.replicaOf = primary.id
        candidate.header.slots = primary.header.slots
        candidate.header.configEpoch = primary.header.configEpoch
        candidate.header.currentEpoch = 12
        inbound = try cluster.subject.join(candidate)
        cluster.subject.receive(.fail(primary.id), from: cluster.peers[1], on: cluster.inbound[1])
    }
}

/// Sends the next request of the candidate, and returns whether it gets the vote.
///
/// - Parameter epoch: the epoch of the request, or nil for the candidate's current epoch plus one.
private func isGranted(_ ballot: inout Ballot, epoch: UInt64? = nil) -> Bool {
    ballot.candidate.header.currentEpoch = epoch ?? ballot.candidate.header.currentEpoch + 1
    ballot.cluster.subject.receive(.authRequest, from: ballot.candidate, on: ballot.inbound)
    return ballot.cluster.subject.sent(.authAck) == [ballot.cluster.subject.node(ballot.candidate)?.outbound]
}

@Suite struct `A vote` {
    @Test func `is saved before it is sent, and has the epoch of the request`() throws {
        var ballot = try Ballot()

        #expect(isGranted(&ballot, epoch: 20))

        #expect(ballot.cluster.subject.effects.first == .saveNodesConfiguration(durably: true))
        #expect(ballot.cluster.subject.state.nodesConfiguration.hasSuffix("vars currentEpoch 20 lastVoteEpoch 20\n"))
        let ack = try #require(ballot.cluster.subject.sent.first { $0.body == .authAck })
        #expect(ack.header.currentEpoch == 20)
        #expect(ack.header.slots == ballot.cluster.subject.state.myself.slots, "only primaries with slots may vote")
    }

    @Test func `is given once per epoch`() throws {
        var ballot = try Ballot()

        #expect(isGranted(&ballot, epoch: 20))
        #expect(!isGranted(&ballot, epoch: 20))
        #expect(isGranted(&ballot, epoch: 21), "the same replica may try again")
    }

    @Test func `is not given to another replica while the first one may still win`() throws {
        var ballot = try Ballot()
        let first = ballot.candidate
        var rival = first
        rival.header.sender = Peer("f").id
        rival.ip = "10.0.0.10"
        let link = try ballot.cluster.subject.join(rival)
        func isGrantedToRival(_ ballot: inout Ballot, epoch: UInt64) -> Bool {
            rival.header.currentEpoch = epoch
            ballot.cluster.subject.receive(.authRequest, from: rival, on: link)
            return !ballot.cluster.subject.sent(.authAck).isEmpty
        }

        #expect(isGranted(&ballot, epoch: 20))
        #expect(!isGrantedToRival(&ballot, epoch: 21))
        ballot.cluster.subject.live(.milliseconds(3900), with: ballot.cluster.peers.dropFirst() + [first, rival])
        #expect(!isGrantedToRival(&ballot, epoch: 22))
        ballot.cluster.subject.live(.milliseconds(200), with: ballot.cluster.peers.dropFirst() + [first, rival])
        #expect(isGrantedToRival(&ballot, epoch: 23))

        #expect(!isGranted(&ballot, epoch: 24), "the other replica may still win")
        ballot.cluster.subject.receive(.fail(rival.id), from: ballot.cluster.peers[1], on: ballot.cluster.inbound[1])
        #expect(isGranted(&ballot, epoch: 25), "a dead replica cannot win")
    }

    @Test func `is given once per epoch, even after a restart`() throws {
        var ballot = try Ballot()
        #expect(isGranted(&ballot, epoch: 20))
        let subject = ballot.cluster.subject
        let saved = try NodesConfiguration(parsing: Array(subject.state.nodesConfiguration.utf8), busUsesTLS: false)

        ballot.cluster.subject.state = ClusterState(
            restoring: saved,
            configuration: subject.state.configuration,
            random: SeededGenerator(seed: 2),
            at: subject.now
        )
        ballot.cluster.subject.settle()
        ballot.cluster.subject.live(.seconds(3), with: ballot.cluster.peers.dropFirst() + [ballot.candidate])
        let link = ballot.cluster.subject.accept(from: ballot.candidate.ip)

        for (epoch, isGranted) in [(20, false), (21, true)] as [(UInt64, Bool)] {
            ballot.candidate.header.currentEpoch = epoch
            ballot.cluster.subject.receive(.authRequest, from: ballot.candidate, on: link)
            #expect(ballot.cluster.subject.sent(.authAck).count == (isGranted ? 1 : 0))
        }
    }

    @Test func `is not given in a past epoch`() throws {
        var ballot = try Ballot()
        ballot.cluster.peers[1].header.currentEpoch = 30
        ballot.cluster.subject.receive(.ping(Heartbeat()), from: ballot.cluster.peers[1], on: ballot.cluster.inbound[1])

        #expect(!isGranted(&ballot, epoch: 29))
        #expect(isGranted(&ballot, epoch: 30))
    }

    @Test func `is not given while the primary is alive, unless the request is forced`() throws {
        var ballot = try Ballot()
        ballot.cluster.subject.live(.seconds(6), with: ballot.cluster.peers + [ballot.candidate])
        #expect(!ballot.cluster.flags(of: 0).contains(.failed))

        #expect(!isGranted(&ballot))
        ballot.candidate.header.traits = .forceAck
        #expect(isGranted(&ballot))
    }

    @Test func `is not given to a primary, or to a replica of an unknown primary`() throws {
        var ballot = try Ballot()
        ballot.candidate.header.replicaOf = Peer("9").id
        ballot.cluster.subject.receive(.ping(Heartbeat()), from: ballot.candidate, on: ballot.inbound)
        #expect(!isGranted(&ballot))

        ballot.candidate.header.replicaOf = nil
        ballot.candidate.header.slots = SlotSet()
        ballot.cluster.subject.receive(.ping(Heartbeat()), from: ballot.candidate, on: ballot.inbound)
        #expect(!isGranted(&ballot))
    }

    @Test func `is not given if a slot has a newer owner, and the candidate is told`() throws {
        var ballot = try Ballot()
        var owner = ballot.cluster.peers[2]
        owner.header.configEpoch = 19
        owner.header.slots.insert(4096)
        ballot.cluster.subject.receive(.ping(Heartbeat()), from: owner, on: ballot.cluster.inbound[2])

        #expect(!isGranted(&ballot, epoch: 20))
        let claim = SlotClaim(owner: owner.id, configEpoch: 19, slots: owner.header.slots)
        let outbound = ballot.cluster.subject.node(ballot.candidate)?.outbound
        #expect(ballot.cluster.subject.sent.contains { $0.body == .update(claim) && $0.link == outbound })

        ballot.candidate.header.slots.remove(4096)
        #expect(isGranted(&ballot, epoch: 20), "a refusal does not use up the vote")
    }

    @Test func `is not given by a node without slots`() throws {
        var ballot = try Ballot()
        try ballot.cluster.subject.state.deleteSlots(Array(0..<4096), at: ballot.cluster.subject.now)

        #expect(!isGranted(&ballot))
    }

    @Test func `is not given in the first two seconds after a start`() throws {
        var cluster = try FourNodes()
        cluster.subject.receive(.fail(cluster.peers[0].id), from: cluster.peers[1], on: cluster.inbound[1])
        var replica = Peer("e", ip: "10.0.0.9")
        replica.header.flags = [.myself, .replica]
        replica.header.replicaOf = cluster.peers[0].id
        replica.header.configEpoch = cluster.peers[0].header.configEpoch
        replica.header.currentEpoch = 20
        let inbound = try cluster.subject.join(replica)

        cluster.subject.receive(.authRequest, from: replica, on: inbound)
        #expect(cluster.subject.sent(.authAck).isEmpty)

        cluster.subject.live(.seconds(2), with: Array(cluster.peers.dropFirst()) + [replica])
        cluster.subject.receive(.authRequest, from: replica, on: inbound)
        #expect(cluster.subject.sent(.authAck).count == 1)
    }

    @Test func `is neither given nor used up while the worker threads do not respond`() throws {
        var ballot = try Ballot()

        ballot.cluster.subject.handle(.workersRespond(false))
        #expect(!isGranted(&ballot, epoch: 20))
        ballot.cluster.subject.handle(.workersRespond(true))
        ballot.inbound = ballot.cluster.subject.accept(from: ballot.candidate.ip)
        #expect(isGranted(&ballot, epoch: 20))
    }
}
