// The owner's part in a hand-over: it offers its role or slots, and serves them again only if a majority has cancelled
// the offer.

extension ClusterState {
    // MARK: Making an offer

    /// Whether `offer` may be used for a migration to `target`. If not, `grant` hands the slots over as Valkey does.
    public func canOffer(to target: NodeID) -> Bool {
        decidesByMajority && nodes.index(of: target).map { nodes[$0].hasMajorityRules } ?? false
    }

    /// Saves an offer in advance, so that clients need not wait for the disk when it is made.
    public mutating func prepareOffer(of offered: SlotSet, name: NodeID) {
        offers.prepared.append(SlotTransfer(name: name, slots: offered, sourceEpoch: myself.configEpoch))
        deferred.durableSave = true
    }

    /// Forgets a prepared offer if it was not made. Returns whether there was one.
    @discardableResult public mutating func discardPreparedOffer(_ name: NodeID) -> Bool {
        guard let index = offers.prepared.firstIndex(where: { $0.name == name }) else { return false }
        offers.prepared.remove(at: index)
        deferred.save = true
        return true
    }

    /// Offers slots to the target of the migration `name`, which has all their keys. The offer must be sent only after
    /// the effects were carried out. `offerDidEnd` tells the result.
    public mutating func offer(_ offered: SlotSet, name: NodeID, at now: Instant) throws(ClusterError) -> SlotTransfer {
        self.now = now
        guard !isYielding, myself.slots.intersection(offered) == offered else { throw .slotsOfOtherNode }
        let deadline = now + SlotOffer.duration
        offers.add(
            SlotOffer(name: name, slots: offered, shard: myself.shard, epoch: myself.configEpoch, deadline: deadline)
        )
        if !discardPreparedOffer(name) { deferred.durableSave = true }
        deferred.slotMap = true
        return SlotTransfer(name: name, slots: offered, sourceEpoch: myself.configEpoch)
    }

    /// Records that replicas may replace this node in its present epoch. The caller pauses the writes.
    mutating func offerRole() {
        offers.roleEpoch = myself.configEpoch
        renewal.abandon()
        (deferred.durableSave, deferred.slotMap, deferred.handOver) = (true, true, true)
    }

    mutating func pauseAndOfferRole() {
        offerRole()
        add(.pauseWrites(until: endlessPause))
    }

    /// The end of a pause that only `resumeWrites` ends.
    var endlessPause: Instant { now + .milliseconds(1 << 40) }

    /// Whether this node wants the offer to be taken. If the target may have won, only its shard can decide.
    func stands(_ offer: SlotOffer) -> Bool {
        offer.deadline != nil || openVotes.transfers.contains { $0.name == offer.name }
    }

    /// The slots whose commands wait for a decision, and those whose commands are refused because it is overdue.
    var undecidedSlots: (waiting: SlotSet, refused: SlotSet) {
        // While the offer of the role stands, the pause holds writes back.
        guard offers.roleEpoch == nil || manualFailover != nil else { return (SlotSet(), myself.slots) }
        return offers.slots.reduce(into: (SlotSet(), SlotSet())) { result, offer in
            if offer.deadline == nil { result.1.formUnion(offer.slots) } else { result.0.formUnion(offer.slots) }
        }
    }

    // MARK: Questions

    /// Tells a node whether the offer stands, or has ended. While it is being cancelled, there is no answer.
    mutating func answerQuestion(about transfer: SlotTransfer, on link: LinkID) {
        guard myself.slots.overlaps(transfer.slots) else { return }
        guard let offer = offers[transfer.name] else {
            return send(.offer(name: transfer.name, stands: false), on: link)
        }
        guard stands(offer) else { return }
        offers.noteRepetition(of: offer.name, in: myself.configEpoch)
        send(.offer(name: offer.name, stands: true), on: link)
    }

    /// Tells the replicas of a dead target that it may have won slots. They replace it even if it has no other slots.
    mutating func alertReplicasOfDeadTargets() {
        guard tickCount % 10 == 0 else { return }
        for vote in openVotes.all where vote.transfers.contains(where: { offers[$0.name] != nil }) {
            guard let target = nodes.index(of: vote.candidate), nodes[target].isFailed else { continue }
            for replica in nodes.replicas(of: target) { send(.openVotes([vote]), to: replica) }
        }
        if offers.slots.contains(where: { $0.deadline == nil && stands($0) }) { reportOpenOffers() }
    }

    // MARK: Ending an offer

    /// Ends the offers whose slots belong to other nodes now.
    mutating func endTakenOffers() {
        guard !offers.isEmpty else { return }
        if !myself.isVotingPrimary { endOfferOfRole() }
        let own = myself.slots
        endOffers { !$0.slots.overlaps(own) }
    }

    /// Ends the offers that were last made before `epoch`, which a majority has saved as this node's.
    mutating func cancelOffers(madeBefore epoch: UInt64) {
        if let offered = offers.roleEpoch, offered < epoch {
            log(.notice, "A majority has cancelled the failover. This node stays the primary")
            endOfferOfRole()
        }
        endOffers { $0.deadline == nil && $0.epoch < epoch }
    }

    /// Ends all offers without a majority, for an administrator's command.
    ///
    /// - Returns: whether any was open.
    @discardableResult mutating func withdrawOffers() -> Bool {
        guard !offers.isEmpty || isYielding else { return false }
        stopYielding()
        endManualFailover()
        endOfferOfRole()
        endOffers { _ in true }
        return true
    }

    private mutating func endOfferOfRole() {
        guard offers.roleEpoch.take() != nil else { return }
        offers.followsRival = false
        add(.resumeWrites)
        noteEndOfOffer()
    }

    private mutating func endOffers(where hasEnded: (SlotOffer) -> Bool) {
        for offer in offers.remove(where: hasEnded) {
            let isTaken = !nodes.indices.contains {
                nodes[$0].shard == offer.shard && nodes[$0].slots.overlaps(offer.slots)
            }
            if !isTaken { log(.notice, "The offer of the slots \(offer.slots) has ended. Their owner stays the same") }
            add(.offerDidEnd(name: offer.name, isTaken: isTaken))
            noteEndOfOffer()
        }
    }

    private mutating func noteEndOfOffer() {
        (deferred.save, deferred.slotMap) = (true, true)
        if offers.isEmpty { report(obstacle: nil) }
    }

    mutating func reportOpenOffers() {
        let refused = undecidedSlots.refused
        guard !refused.isEmpty else { return }
        report(
            obstacle:
                "The slots \(refused) wait for a majority to decide their hand-over. If the nodes that are missing "
                + "are gone for good, CLUSTER BUMPEPOCH on this node keeps the slots here"
        )
    }
}
