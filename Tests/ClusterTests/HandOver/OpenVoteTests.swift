// Tests the voter's rules for elections with terms (docs/internals/hand-over.md).

import Testing

@testable import ApusCluster

@Suite struct `A voter with the rules of a majority` {
    private var cluster: FourNodes
    /// A replica of the first peer.
    private var replica: Peer
    private let replicaLink: LinkID

    init() throws {
        cluster = try FourNodes()
        for index in cluster.peers.indices { cluster.peers[index].header.handOver = .isCapable }
        replica = cluster.peers[0]
        (replica.ip, replica.header.sender) = ("10.0.1.2", Peer("e").id)
        (replica.header.flags, replica.header.replicaOf) = ([.myself, .replica], cluster.peers[0].id)
        replicaLink = try cluster.subject.join(replica)
        live(.seconds(3))
    }

    private var primary: Peer { cluster.peers[0] }
    private var hasVoted: Bool { cluster.subject.state.lastVoteEpoch == cluster.subject.state.currentEpoch }

    private mutating func live(_ duration: Duration) { cluster.subject.live(duration, with: cluster.peers + [replica]) }

    /// Asks for a vote in the next epoch. The peer stays a candidate.
    private mutating func ask(
        _ peer: inout Peer,
        on link: LinkID,
        _ reason: ElectionTerms.Reason,
        _ transfers: [SlotTransfer] = []
    ) throws {
        peer.header.currentEpoch = cluster.subject.state.currentEpoch + 1
        peer.header.handOver = [.isCapable, .isCandidate]
        let shard = try #require(cluster.subject.node(peer)).shard
        let terms = ElectionTerms(
            epoch: peer.header.currentEpoch,
            reason: reason,
            shard: shard,
            transfers: transfers,
            knownEpochs: []
        )
        cluster.subject.receive(.module(HandOverMessage.terms(terms).message), from: peer, on: link)
        var request = peer
        request.header.handOver.insert(.hasTerms)
        request.header.traits = .forceAck
        cluster.subject.receive(.authRequest, from: request, on: link)
    }

    private mutating func askAsReplica(_ reason: ElectionTerms.Reason) throws {
        var peer = replica
        try ask(&peer, on: replicaLink, reason)
        replica = peer
    }

    private mutating func askAsPrimary(_ index: Int, taking transfers: [SlotTransfer] = []) throws {
        var peer = cluster.peers[index]
        try ask(&peer, on: cluster.inbound[index], .renewal, transfers)
        cluster.peers[index] = peer
    }

    /// The transfer of one slot of the first peer.
    private func transfer(offeredIn epoch: UInt64) -> SlotTransfer {
        SlotTransfer(name: Peer("9").id, slots: SlotSet(primary.header.slots.prefix(1)), sourceEpoch: epoch)
    }

    private mutating func givesLeaseToPrimary() -> Bool {
        cluster.subject.receive(.ping(Heartbeat()), from: primary, on: cluster.inbound[0])
        return cluster.subject.sent.contains { $0.body.type == .pong && !$0.header.handOver.contains(.withholdsLease) }
    }

    @Test mutating func `waits for the end of the lease that it has given`() throws {
        let isGiven = givesLeaseToPrimary()
        try askAsReplica(.failure)
        #expect(isGiven && !hasVoted)

        cluster.subject.live(cluster.subject.state.configuration.nodeTimeout, with: [replica])
        #expect(!hasVoted)
        cluster.subject.live(.milliseconds(100), with: [replica])
        #expect(hasVoted)
    }

    @Test mutating func `gives no lease to a primary with a rival, also after a long time`() throws {
        try askAsReplica(.offer)
        #expect(hasVoted)

        live(.seconds(60))

        let isGiven = givesLeaseToPrimary()
        #expect(!isGiven)
        #expect(cluster.subject.state.nodesConfiguration.contains(" openVote "))
    }

    @Test mutating func `gives the lease again when the rival has given up`() throws {
        try askAsReplica(.offer)

        replica.header.handOver = .isCapable
        cluster.subject.receive(.pong(Heartbeat()), from: replica, on: replicaLink)

        let isGiven = givesLeaseToPrimary()
        #expect(isGiven)
    }

    @Test mutating func `keeps its vote open if the rival has won and was replaced`() throws {
        try askAsReplica(.offer)

        replica.header.handOver = .isCapable
        replica.header.currentEpoch += 1
        replica.header.configEpoch = replica.header.currentEpoch
        cluster.subject.receive(.pong(Heartbeat()), from: replica, on: replicaLink)

        let isGiven = givesLeaseToPrimary()
        #expect(!isGiven)
    }

    @Test mutating func `lets nobody else claim slots that a target may have won`() throws {
        try askAsPrimary(1, taking: [transfer(offeredIn: primary.header.configEpoch)])
        #expect(hasVoted)

        try askAsPrimary(0)
        #expect(!hasVoted, "the source must not cancel the offer")
        try askAsReplica(.offer)
        #expect(!hasVoted, "its replica must not inherit the slot")
    }

    @Test mutating func `votes for a successor that knows the result of an open transfer`() throws {
        let slots = SlotSet(cluster.peers[1].header.slots.prefix(1))
        let offer = SlotTransfer(name: Peer("9").id, slots: slots, sourceEpoch: cluster.peers[1].header.configEpoch)
        try askAsPrimary(0, taking: [offer])

        replica.header.configEpoch = primary.header.currentEpoch
        replica.header.slots.formUnion(slots)
        try askAsReplica(.offer)

        #expect(hasVoted)
    }

    @Test mutating func `does not vote for its own replica that takes it for dead`() throws {
        let myself = cluster.subject.state.myself
        (replica.header.replicaOf, replica.header.slots) = (myself.id, myself.slots)
        replica.header.configEpoch = myself.configEpoch
        cluster.subject.receive(.pong(Heartbeat()), from: replica, on: replicaLink)

        try askAsReplica(.failure)

        #expect(!hasVoted)
    }

    @Test mutating func `refuses a transfer that rests on an older epoch of the source`() throws {
        let offer = transfer(offeredIn: primary.header.configEpoch)
        cluster.peers[0].header.configEpoch = 50
        cluster.peers[0].header.currentEpoch = 50
        cluster.subject.receive(.pong(Heartbeat()), from: primary, on: cluster.inbound[0])

        try askAsPrimary(1, taking: [offer])

        #expect(!hasVoted)
    }

    @Test mutating func `that was replaced during its own offer follows its successor with all keys`() throws {
        var successor = Peer("f", ip: "10.0.1.3")
        (successor.header.flags, successor.header.handOver) = ([.myself, .replica], .isCapable)
        successor.header.replicaOf = cluster.subject.state.myself.id
        let link = try cluster.subject.join(successor)
        _ = try cluster.subject.state.handOver.offer(SlotSet([7]), name: Peer("9").id, &cluster.subject.state.core)

        (successor.header.flags, successor.header.replicaOf) = ([.myself, .primary], nil)
        successor.header.slots = cluster.subject.state.myself.slots.subtracting(SlotSet([7]))
        (successor.header.configEpoch, successor.header.currentEpoch) = (50, 50)
        cluster.subject.receive(.pong(Heartbeat()), from: successor, on: link)

        #expect(cluster.subject.state.primaryID == successor.id)
        #expect(!cluster.subject.effects.contains { if case .dropKeys = $0 { true } else { false } })
        #expect(cluster.subject.effects.contains(.offerDidEnd(name: Peer("9").id, isTaken: true)))
    }

    @Test mutating func `refuses a transfer from a source that may have been replaced`() throws {
        try askAsReplica(.offer)

        try askAsPrimary(1, taking: [transfer(offeredIn: primary.header.configEpoch)])

        #expect(!hasVoted)
    }
}
