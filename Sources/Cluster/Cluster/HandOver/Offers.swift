// The offers of a primary. It accepts no write for offered slots until they are taken, or a majority has cancelled the
// offer.

/// The offer of slots to the target of a migration.
struct SlotOffer: Equatable, Sendable {
    let name: NodeID
    let slots: SlotSet
    /// The shard that has made the offer. A source that loses its last slot joins the shard of the target.
    let shard: ShardID
    /// The config epoch in which the offer was last made.
    var epoch: UInt64
    /// When the primary begins to cancel the offer; nil after that.
    var deadline: Instant?

    /// How long the target has to win its election. The target's time for reads (`SlotImports`) must be shorter.
    static let duration = Duration.seconds(2)
}

struct Offers: Sendable {
    /// The config epoch in which this node has last offered its role; nil if no such offer is open.
    var roleEpoch: UInt64?
    /// Whether the replicas may not know that this node has outranked a rival.
    var followsRival = false
    private(set) var slots: [SlotOffer] = []
    /// The offers that are in nodes.conf, but were not made yet. After a restart, they count as made.
    var prepared: [SlotTransfer] = []
    /// The last logged reason why this primary does not serve its slots.
    private(set) var obstacle: String?

    var isEmpty: Bool { roleEpoch == nil && slots.isEmpty }

    subscript(name: NodeID) -> SlotOffer? { slots.first { $0.name == name } }

    mutating func add(_ offer: SlotOffer) { slots.append(offer) }

    mutating func noteRepetition(of name: NodeID, in epoch: UInt64) {
        for index in slots.indices where slots[index].name == name { slots[index].epoch = epoch }
    }

    /// Marks the offers whose deadline has passed, and returns whether there were any.
    mutating func expire(at now: Instant) -> Bool {
        let expired = slots.indices.filter { slots[$0].deadline.map { $0 <= now } ?? false }
        for index in expired { slots[index].deadline = nil }
        return !expired.isEmpty
    }

    /// Removes and returns the offers of slots that have ended.
    mutating func remove(where hasEnded: (SlotOffer) -> Bool) -> [SlotOffer] {
        let ended = slots.filter(hasEnded)
        slots.removeAll(where: hasEnded)
        return ended
    }

    func publish(to standing: inout Standing) { standing.offersRole = roleEpoch != nil }

    /// Whether this node wants the offer to be taken. If the target may have won, only its shard can decide.
    static func stands(_ offer: SlotOffer, _ core: ClusterCore) -> Bool {
        offer.deadline != nil || core.openVotes.transfers.contains { $0.name == offer.name }
    }

    /// The slots whose commands wait for a decision, and those whose commands are refused because it is overdue.
    func undecidedSlots(_ core: ClusterCore) -> (waiting: SlotSet, refused: SlotSet) {
        // While the offer of the role stands, the pause holds writes back.
        guard roleEpoch == nil || core.standing.isInPlannedFailover else { return (SlotSet(), core.myself.slots) }
        return slots.reduce(into: (SlotSet(), SlotSet())) { result, offer in
            if offer.deadline == nil { result.1.formUnion(offer.slots) } else { result.0.formUnion(offer.slots) }
        }
    }

    /// Tells the replicas of a dead target that it may have won slots. They replace it even if it has no other slots.
    mutating func alertReplicasOfDeadTargets(_ core: inout ClusterCore) {
        guard core.tickCount % 10 == 0 else { return }
        for vote in core.openVotes.all where vote.transfers.contains(where: { self[$0.name] != nil }) {
            guard let target = core.nodes.index(of: vote.candidate), core.nodes[target].isFailed else { continue }
            for replica in core.nodes.replicas(of: target) { core.send(.openVotes([vote]), to: replica) }
        }
        if slots.contains(where: { $0.deadline == nil && Self.stands($0, core) }) { reportOpenOffers(&core) }
    }

    // MARK: Ending an offer

    /// Ends the offers whose slots belong to other nodes now.
    mutating func endTaken(_ core: inout ClusterCore) {
        guard !isEmpty else { return }
        if !core.myself.isVotingPrimary { endOfferOfRole(&core) }
        let own = core.myself.slots
        endOffers(&core) { !$0.slots.overlaps(own) }
    }

    /// Ends the offers that were last made before `epoch`, which a majority has saved as this node's.
    mutating func cancel(madeBefore epoch: UInt64, _ core: inout ClusterCore) {
        if let offered = roleEpoch, offered < epoch {
            core.log(.notice, "A majority has cancelled the failover. This node stays the primary")
            endOfferOfRole(&core)
        }
        endOffers(&core) { $0.deadline == nil && $0.epoch < epoch }
    }

    /// Ends all offers without a majority.
    mutating func endAll(_ core: inout ClusterCore) {
        endOfferOfRole(&core)
        endOffers(&core) { _ in true }
    }

    private mutating func endOfferOfRole(_ core: inout ClusterCore) {
        guard roleEpoch.take() != nil else { return }
        followsRival = false
        publish(to: &core.standing)
        core.add(.resumeWrites)
        noteEndOfOffer(&core)
    }

    private mutating func endOffers(_ core: inout ClusterCore, where hasEnded: (SlotOffer) -> Bool) {
        for offer in remove(where: hasEnded) {
            let isTaken = !core.nodes.indices.contains {
                core.nodes[$0].shard == offer.shard && core.nodes[$0].slots.overlaps(offer.slots)
            }
            if isTaken {
                core.journal.add(SlotEvent(offer.slots, .gave(offer.name.prefix)))
            } else {
                core.log(.notice, "The offer of the slots \(offer.slots) has ended. Their owner stays the same")
            }
            core.add(.offerDidEnd(name: offer.name, isTaken: isTaken))
            noteEndOfOffer(&core)
        }
    }

    private mutating func noteEndOfOffer(_ core: inout ClusterCore) {
        core.schedule([.save, .slotMap])
        if isEmpty { setObstacle(nil, &core) }
    }

    mutating func reportOpenOffers(_ core: inout ClusterCore) {
        let refused = undecidedSlots(core).refused
        guard !refused.isEmpty else { return }
        setObstacle(
            "The slots \(refused) wait for a majority to decide their hand-over. If the nodes that are missing "
                + "are gone for good, CLUSTER BUMPEPOCH on this node keeps the slots here",
            &core
        )
    }

    /// Sets `obstacle`, and logs it if it is new.
    mutating func setObstacle(_ text: String?, _ core: inout ClusterCore) {
        if let text, text != obstacle { core.log(.warning, text) }
        obstacle = text
    }
}
