// The part of a primary in a hand-over (docs/internals/hand-over.md). It offers its role or slots, accepts the slots of
// others, and renews its epoch in an election, which takes the accepted slots and cancels the overdue offers.

struct HandOver: Sendable {
    private(set) var offers = Offers()
    private(set) var imports = SlotImports()
    private var renewal = Renewal()
    private var candidacy = Candidacy()
    /// A config epoch that this node shares with another primary, and gives up by a `Renewal`.
    private var collidingEpoch: UInt64?

    func publish(to standing: inout Standing) {
        standing.isRenewing = renewal.attempt != nil
        offers.publish(to: &standing)
    }

    /// Takes the next steps of hand-overs after events. Called before the effects of a wakeup are returned.
    mutating func advance(_ lease: inout Lease, _ core: inout ClusterCore) {
        core.outbox.noteDone(.handOver)
        core.closeDecidedVotes()
        offers.endTaken(&core)
        imports.endDecided(&core)
        advanceRenewal(&lease, &core)
    }

    /// Applies the deadlines of offers and imports. Called at every tick.
    mutating func tick(_ core: inout ClusterCore) {
        if offers.expire(at: core.now) { core.schedule(.slotMap) }
        if imports.expireReads(at: core.now) { core.schedule(.slotMap) }
    }

    /// Repeats the questions about undecided transfers. Called at every tick.
    mutating func repeatQuestions(_ core: inout ClusterCore) {
        imports.askAboutOffers(offers, &core)
        offers.alertReplicasOfDeadTargets(&core)
        core.schedule(.handOver)
    }

    /// Restores the undecided hand-overs. An offer may have been repeated up to the present epoch, and is cancelled.
    mutating func restore(_ record: HandOverRecord, _ core: inout ClusterCore) {
        core.slots.unclaimed = SlotSet(
            record.unclaimed.filter { core.slots.owner(of: $0).map { $0 != .myself } ?? false }
        )
        for vote in record.openVotes { core.openVotes.add(vote) }
        if record.offersRole, core.myself.isVotingPrimary {
            pauseAndOfferRole(&core)
            offers.followsRival = true
        }
        for offer in record.offers {
            offers.add(
                SlotOffer(
                    name: offer.name,
                    slots: offer.slots,
                    shard: core.myself.shard,
                    epoch: core.myself.configEpoch
                )
            )
        }
        for transfer in record.imports { imports.add(.init(transfer: transfer, isWanted: false, isOffered: false)) }
    }

    mutating func remove(_ member: NodeIndex) { candidacy.remove(member) }

    mutating func reset(_ core: inout ClusterCore) {
        renewal = Renewal()
        collidingEpoch = nil
        publish(to: &core.standing)
    }

    /// Sets the reason why this primary does not serve its slots, and logs it if it is new.
    mutating func report(obstacle text: String?, _ core: inout ClusterCore) { offers.setObstacle(text, &core) }

    // MARK: Offers

    /// Whether `offer` may be used for a migration to `target`. If not, `Grants` hands the slots over as Valkey does.
    func canOffer(to target: NodeID, _ core: ClusterCore) -> Bool {
        core.decidesByMajority && core.nodes.index(of: target).map { core.nodes[$0].hasMajorityRules } ?? false
    }

    /// Saves an offer in advance, so that clients need not wait for the disk when it is made.
    mutating func prepareOffer(of offered: SlotSet, name: NodeID, _ core: inout ClusterCore) {
        offers.prepared.append(SlotTransfer(name: name, slots: offered, sourceEpoch: core.myself.configEpoch))
        core.schedule(.durableSave)
    }

    /// Forgets a prepared offer if it was not made. Returns whether there was one.
    @discardableResult mutating func discardPreparedOffer(_ name: NodeID, _ core: inout ClusterCore) -> Bool {
        guard let index = offers.prepared.firstIndex(where: { $0.name == name }) else { return false }
        offers.prepared.remove(at: index)
        core.schedule(.save)
        return true
    }

    /// Offers slots to the target of the migration `name`, which has all their keys. The offer must be sent only after
    /// the effects were carried out. `offerDidEnd` tells the result.
    mutating func offer(_ offered: SlotSet, name: NodeID, _ core: inout ClusterCore) throws(ClusterError)
        -> SlotTransfer
    {
        guard !core.isYielding, core.myself.slots.intersection(offered) == offered else { throw .slotsOfOtherNode }
        let deadline = core.now + SlotOffer.duration
        offers.add(
            SlotOffer(
                name: name,
                slots: offered,
                shard: core.myself.shard,
                epoch: core.myself.configEpoch,
                deadline: deadline
            )
        )
        if !discardPreparedOffer(name, &core) { core.schedule(.durableSave) }
        core.schedule(.slotMap)
        return SlotTransfer(name: name, slots: offered, sourceEpoch: core.myself.configEpoch)
    }

    /// Records that replicas may replace this node in its present epoch. The caller pauses the writes.
    mutating func offerRole(_ core: inout ClusterCore) {
        offers.roleEpoch = core.myself.configEpoch
        renewal.abandon()
        publish(to: &core.standing)
        core.schedule([.durableSave, .slotMap, .handOver])
    }

    mutating func pauseAndOfferRole(_ core: inout ClusterCore) {
        offerRole(&core)
        core.add(.pauseWrites(until: Self.endlessPause(core)))
    }

    /// The end of a pause that only `resumeWrites` ends.
    static func endlessPause(_ core: ClusterCore) -> Instant { core.now + .milliseconds(1 << 40) }

    /// Tells a node whether the offer stands, or has ended. While it is being cancelled, there is no answer.
    mutating func answerQuestion(about transfer: SlotTransfer, on link: LinkID, _ core: inout ClusterCore) {
        guard core.myself.slots.overlaps(transfer.slots) else { return }
        guard let offer = offers[transfer.name] else {
            return core.send(.offer(name: transfer.name, stands: false), on: link)
        }
        guard Offers.stands(offer, core) else { return }
        offers.noteRepetition(of: offer.name, in: core.myself.configEpoch)
        core.send(.offer(name: offer.name, stands: true), on: link)
    }

    /// Ends all offers without a majority.
    mutating func withdrawAll(_ core: inout ClusterCore) { offers.endAll(&core) }

    // MARK: Imports

    /// Accepts the offer of slots whose keys this node has. `importDidEnd` tells the result.
    ///
    /// - Parameter readsUntil: until when this node may answer reads of the slots. Their owner accepts no write for
    ///   `SlotOffer.duration` after the offer, so the keys here are current.
    mutating func accept(_ transfer: SlotTransfer, readsUntil: Instant?, _ core: inout ClusterCore) throws(ClusterError)
    {
        guard core.myself.isPrimary else { throw .migrationOnReplica }
        guard !core.hasFailingNodesFile else { throw .cannotSave }
        imports.add(.init(transfer: transfer, isWanted: true, isOffered: true, readsUntil: readsUntil))
        core.schedule([.save, .slotMap, .handOver])
    }

    /// Stops asking for the slots of an accepted offer, because their keys were deleted.
    mutating func giveUpImport(_ name: NodeID, _ core: inout ClusterCore) {
        imports.giveUp(name)
        if renewal.attempt?.terms.transfers.contains(where: { $0.name == name }) == true { giveUpRenewal(&core) }
        core.schedule(.slotMap)
    }

    /// Applies the answer of an owner whose config epoch is `epoch`.
    mutating func noteOffer(_ name: NodeID, stands: Bool, in epoch: UInt64, _ core: inout ClusterCore) {
        guard let transfer = (imports.transfers + core.openVotes.transfers).first(where: { $0.name == name }),
            epoch >= transfer.sourceEpoch  // A former owner knows nothing of the offer.
        else { return }
        if stands {
            imports.noteOffer(name, in: epoch)
            core.openVotes.noteOffer(name, in: epoch)
        } else {
            imports.endTransfer(name, &core)
        }
        if core.myself.isReplica { core.schedule(.election) }
        core.schedule(.handOver)
    }

    // MARK: Renewal

    /// Takes a new epoch if a primary with a greater id has the same epoch as this one. Otherwise, both could claim a
    /// slot forever.
    ///
    /// A node that may have been replaced must not outrank its successor. So a node that has slots, and replicas or an
    /// offer, asks for votes. Only an administrator can give two nodes the same slot and epoch, and the voters then
    /// disagree on the owner. So this case needs no votes either.
    mutating func resolveEpochCollision(with index: NodeIndex, claiming claim: SlotSet, _ core: inout ClusterCore) {
        guard core.nodes[index].isPrimary, core.myself.isPrimary,
            core.nodes[index].configEpoch == core.myself.configEpoch,
            core.myself.id < core.nodes[index].id, !Recollections.awaitsRecollection(of: index, core)
        else { return }
        let mayBeReplaced = core.myself.isVotingPrimary && (!core.shardMembers.isEmpty || !offers.isEmpty)
        if mayBeReplaced, !claim.overlaps(core.myself.slots), core.decidesByMajority {
            collidingEpoch = core.myself.configEpoch
            core.schedule(.handOver)
            return
        }
        core.takeNewEpoch()
        core.log(
            .notice,
            "Node \(core.nodes[index].id) had the same epoch. This node's epoch is \(core.myself.configEpoch) now"
        )
        core.schedule(.pongBroadcast)
    }

    /// Counts a vote for this primary (AUTH_ACK).
    mutating func receiveVote(from voter: NodeIndex, _ header: BusHeader, _ core: inout ClusterCore) {
        candidacy.noteVote(of: voter, header)
        if renewal.addVote(of: core.nodes[voter].id, in: header.currentEpoch) { core.schedule(.handOver) }
    }

    /// Ends the attempt if another primary has got its epoch, or a later one.
    mutating func abandonRenewal(overtakenBy epoch: UInt64, _ core: inout ClusterCore) {
        if let attempt = renewal.attempt, attempt.terms.epoch <= epoch { giveUpRenewal(&core) }
    }

    /// Begins, ends or wins the election of this primary.
    private mutating func advanceRenewal(_ lease: inout Lease, _ core: inout ClusterCore) {
        guard core.myself.isPrimary, core.takesPart, !core.isYielding, !core.standing.isInPlannedFailover else {
            renewal.abandon()
            return publish(to: &core.standing)
        }
        // A rival that has won without the transfers has deleted their keys, and may be elected again later.
        if core.hasRival(.myself) {
            for entry in imports.entries where entry.isWanted { giveUpImport(entry.transfer.name, &core) }
        }
        if let attempt = renewal.attempt { advance(attempt, &lease, &core) }
        guard renewal.attempt == nil else { return }
        guard needsRenewal(core) else { return renewal = Renewal() }
        guard renewal.mayBegin(at: core.now), core.standing.canSave,
            let terms = Candidacy.terms(for: .renewal, taking: imports.next, core),
            isFreeOfConflicts(terms, core),
            !VoteRules.hasPromisedLease(against: .myself, terms, core)
        else { return }
        // This is also the node's vote for itself. It counts only when the node wins, which is synced.
        core.epochs.current = terms.epoch
        core.epochs.lastVote = terms.epoch
        core.schedule(.save)
        renewal.begin(terms, shownEpoch: core.myself.configEpoch, at: core.now, core.configuration)
        publish(to: &core.standing)
        if let transfer = imports.next { imports.noteRequest(for: transfer.name) }
        core.log(.notice, "This node asks for votes for the new epoch \(terms.epoch)")
        Candidacy.requestVotes(on: terms, [], &core)
        core.schedule(.handOver)  // The only voter has won already.
    }

    private func isFreeOfConflicts(_ terms: ElectionTerms, _ core: ClusterCore) -> Bool {
        VoteRules.conflict(
            with: terms,
            of: .myself,
            claiming: core.myself.slots,
            in: core.myself.configEpoch,
            offers,
            core
        ) == nil
    }

    private func needsRenewal(_ core: ClusterCore) -> Bool {
        if imports.next != nil || offers.roleEpoch != nil || offers.slots.contains(where: { !Offers.stands($0, core) })
        {
            return true
        }
        guard core.myself.isVotingPrimary else { return false }
        // A voter would refuse before a node timeout has passed. Until then, the rival's claim usually arrives.
        let limit = core.now - core.nodeTimeout
        return core.hasRival(.myself) || collidingEpoch == core.myself.configEpoch || RollAuthor.needsEpoch(core)
            || core.nodes.indices.contains {
                core.nodes.isVoter($0) && core.nodes[$0].leaseTimes.knowsRivalSince ?? core.now < limit
            }
    }

    private mutating func advance(_ attempt: Renewal.Attempt, _ lease: inout Lease, _ core: inout ClusterCore) {
        // A transfer that another node has decided meanwhile is missing in `imports` and `openVotes`.
        let known = imports.transfers + core.openVotes.transfers
        guard attempt.shownEpoch == core.myself.configEpoch,
            attempt.terms.transfers.allSatisfy({ transfer in known.contains { $0.name == transfer.name } })
        else { return giveUpRenewal(&core) }
        guard core.now <= attempt.end, isFreeOfConflicts(attempt.terms, core) else {
            core.log(.notice, "This node has got no majority for the epoch \(attempt.terms.epoch)")
            renewal.fail(among: core.nodes.voterCount, at: core.now, using: &core.random)
            publish(to: &core.standing)
            offers.reportOpenOffers(&core)
            return core.schedule(.pongBroadcast)
        }
        let voters = candidacy.countedVoters(attempt.voters, core)
        guard voters.count >= votesNeededForRenewal(core), hasRivalNoQuorum(attempt, &core) else { return }
        win(attempt, by: voters, &lease, &core)
    }

    /// Ends the attempt, and tells the voters, who then close their votes.
    mutating func giveUpRenewal(_ core: inout ClusterCore) {
        for transfer in renewal.attempt?.terms.transfers ?? [] {
            imports.noteOffer(transfer.name, in: transfer.sourceEpoch)
        }
        renewal.fail(among: core.nodes.voterCount, at: core.now, using: &core.random)
        publish(to: &core.standing)
        core.schedule([.pongBroadcast, .handOver])
    }

    /// The votes of other nodes that this primary needs. A rival has its lease from half of the voters, so a primary
    /// with a rival needs enough votes to include one of these.
    private func votesNeededForRenewal(_ core: ClusterCore) -> Int {
        guard core.isVoter else { return core.nodes.quorum }
        return (core.nodes.voterCount + (core.mayHaveLostVote(.myself) ? 1 : 0)) / 2
    }

    /// Whether no rival can have acknowledged a write. Asks the nodes of the shard, after the votes have come. The
    /// question also shows them this node's epoch.
    private mutating func hasRivalNoQuorum(_ attempt: Renewal.Attempt, _ core: inout ClusterCore) -> Bool {
        guard core.configuration.replicaWriteQuorum > 0, core.hasRival(.myself) || offers.followsRival else {
            return true
        }
        if !attempt.hasMajority { core.survey.begin() }
        renewal.noteMajority()
        let members = core.shardMembers
        core.ask(members)
        return core.survey.strays(among: members.map { core.nodes[$0].id }, from: core.myself.id).count
            <= core.configuration.replicaWriteQuorum
    }

    private mutating func win(
        _ attempt: Renewal.Attempt,
        by voters: [NodeIndex],
        _ lease: inout Lease,
        _ core: inout ClusterCore
    ) {
        core.log(.notice, "This node has won the election for the new epoch \(attempt.terms.epoch)")
        renewal = Renewal()
        publish(to: &core.standing)
        core.survey.end()
        // A replica that does not know the new epoch would follow the rival, and discard what it has confirmed. So this
        // node serves no client until the next renewal has asked them.
        offers.followsRival = core.hasRival(.myself) && core.configuration.replicaWriteQuorum > 0
        if offers.followsRival {
            offerRole(&core)
            core.add(.forgetConfirmations)
        }
        core.nodes[.myself].configEpoch = attempt.terms.epoch
        core.epochs.lastWon = attempt.terms.epoch
        for index in core.nodes.indices { core.nodes[index].leaseTimes.knowsRivalSince = nil }
        for voter in voters { core.noteContact(with: voter, at: attempt.requestedAt) }
        Candidacy.take(attempt.terms.transfers, &core)
        offers.cancel(madeBefore: attempt.shownEpoch, &core)
        core.closeDecidedVotes()
        imports.endDecided(&core)
        lease.renew(&core)
        core.schedule([.durableSave, .pongBroadcast])
    }
}
