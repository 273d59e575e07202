// Connects the parts of a hand-over with packets, ticks and nodes.conf (docs/internals/hand-over.md).

extension ClusterState {
    /// Whether this node begins hand-overs by the rules of docs/internals/hand-over.md. It does unless it has heard
    /// from a member that lacks them. It follows them as a voter in any case.
    public var decidesByMajority: Bool {
        !configuration.usesClassicHandOvers && !nodes.indices.contains { nodes[$0].handOverFlags == [] }
    }

    /// Whether this node waits for the result of an offer, an import or an election.
    public var hasUndecidedHandOvers: Bool { !offers.isEmpty || !imports.isEmpty || !openVotes.isEmpty || isYielding }

    /// The flags for the headers of this node.
    var handOverFlags: HandOverFlags {
        guard !configuration.usesClassicHandOvers else { return [] }
        let isCandidate = renewal.attempt != nil || election.mayWin(at: now, configuration)
        return voterFlags.union(.isCapable).union(isCandidate ? .isCandidate : []).union(
            isYielding && offers.roleEpoch != nil ? .yields : []
        )
    }

    /// Applies the flags in a member's header, after its epochs.
    mutating func adoptHandOverFlags(_ header: BusHeader, from index: NodeIndex) {
        let isCapable = header.handOver.contains(.isCapable)
        let flags = isCapable ? header.handOver.intersection([.isCapable, .yields, .hasRoll, .wantsToVote]) : []
        // A member that was reset has lost its roll.
        if !flags.contains(.hasRoll), nodes[index].rollMessage?.roll.namesVoters == true {
            nodes[index].rollMessage = nil
        }
        if nodes[index].handOverFlags != flags, index == myself.replicaOf { deferred.election = true }
        if configuration.allowsCrossSlot, nodes[index].handOverFlags != flags { deferred.slotMap = true }
        nodes[index].handOverFlags = flags
        if flags.contains(.yields) { nodes[index].yieldEpoch = header.configEpoch }
        if isCapable, !header.handOver.contains(.isCandidate) { noteEndOfCandidacy(header, of: index) }
    }

    /// Takes the next steps of hand-overs after events. Called before the effects of a wakeup are returned.
    mutating func advanceHandOvers() {
        deferred.handOver = false
        closeDecidedVotes()
        endTakenOffers()
        endDecidedImports()
        advanceRenewal()
    }

    /// Repeats questions, and applies deadlines. Called at every tick.
    mutating func tickHandOvers() {
        if offers.expire(at: now) { deferred.slotMap = true }
        if imports.expireReads(at: now) { deferred.slotMap = true }
        if let request = postponedRequest.take() { answer(request) }
        askAboutOffers()
        alertReplicasOfDeadTargets()
        deferred.handOver = true
    }

    // MARK: Messages

    /// - Parameter header: nil for a light message.
    mutating func receive(_ message: HandOverMessage, from sender: NodeIndex, _ header: BusHeader?, on link: LinkID) {
        guard !configuration.usesClassicHandOvers else { return }
        switch (message, header) {
        case (.terms(let terms), _): nodes[sender].electionTerms = terms
        case (.openVotes(let votes), _): adopt(votes)
        case (.positionQuestion(let round), _): send(.position(position, round: round), on: link)
        case (.position(let position, let round), let header?):
            survey.add(.init(position: position, primary: header.replicaOf), of: header.sender, in: round)
            (deferred.election, deferred.handOver) = (myself.isReplica, true)
        case (.offerQuestion(let transfer), _): answerQuestion(about: transfer, on: link)
        case (.offer(let name, let stands), let header?): noteOffer(name, stands: stands, in: header.configEpoch)
        case (.position, nil), (.offer, nil): break
        }
    }

    mutating func send(_ message: HandOverMessage, on link: LinkID) {
        switch message {
        case .terms, .openVotes: send(BusMessage.light(.module(message.message)).encoded(), of: .module, on: link)
        default: send(.module(message.message), on: link)
        }
    }

    /// Sends a message on the link to a member, if that is known to understand it.
    mutating func send(_ message: HandOverMessage, to index: NodeIndex) {
        if nodes[index].hasMajorityRules, let link = nodes[index].outbound { send(message, on: link) }
    }

    // MARK: nodes.conf

    var handOverRecord: HandOverRecord {
        HandOverRecord(
            openVotes: openVotes.all,
            offersRole: offers.roleEpoch != nil,
            lacksChanges: restartWait?.rule == .prefersReplica,
            offers: offers.prepared
                + offers.slots.map { SlotTransfer(name: $0.name, slots: $0.slots, sourceEpoch: $0.epoch) },
            imports: imports.transfers,
            unclaimed: slots.unclaimed
        )
    }

    /// Restores the undecided hand-overs. An offer may have been repeated up to the present epoch, and is cancelled.
    mutating func restore(_ record: HandOverRecord) {
        slots.unclaimed = SlotSet(record.unclaimed.filter { slots.owner(of: $0).map { $0 != .myself } ?? false })
        for vote in record.openVotes { openVotes.add(vote) }
        if record.lacksChanges { yieldAfterRestart() }
        if record.offersRole, myself.isVotingPrimary {
            pauseAndOfferRole()
            offers.followsRival = true
        }
        for offer in record.offers {
            offers.add(SlotOffer(name: offer.name, slots: offer.slots, shard: myself.shard, epoch: myself.configEpoch))
        }
        for transfer in record.imports { imports.add(.init(transfer: transfer, isWanted: false, isOffered: false)) }
    }

    // MARK: For administrators

    /// The fields of CLUSTER INFO. No value has a colon, because clients split the lines there.
    var handOverFields: [(name: String, value: String)] {
        let pendingCount = (offers.roleEpoch == nil ? 0 : 1) + offers.slots.count + imports.entries.count
        return [
            ("cluster_handover_rules", decidesByMajority ? "majority" : "classic"),
            ("cluster_handover_pending", "\(pendingCount)"),
            ("cluster_handover_open_votes", "\(openVotes.all.count)"),
            ("cluster_handover_obstacle", (myself.isReplica ? election.obstacle?.text : obstacle) ?? "none"),
        ]
    }

    /// Sets the reason why this primary does not serve its slots, and logs it if it is new.
    mutating func report(obstacle text: String?) {
        if let text, text != obstacle { log(.warning, text) }
        obstacle = text
    }
}
