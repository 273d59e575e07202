// A node that starts from an old copy of its folder cannot know that, but the members do. So a restarted node asks each
// what it remembers. A node that has gone back in time takes up its newest claim again, and offers it to its replicas.

internal import ApusProtocol

extension ClusterState {
    // MARK: On a member

    /// Whether a restarted node contradicts the claim that it has made. Its packets then count for nothing, until it has
    /// read this node's recollection. Otherwise its slots would lose their owner, and its replicas their shard.
    func isDoubtful(_ header: BusHeader, from index: NodeIndex) -> Bool {
        guard header.asksForRecollection, nodes[index].isVotingPrimary else { return false }
        guard header.replicaOf == nil, header.configEpoch >= nodes[index].configEpoch else { return true }
        return header.configEpoch == nodes[index].configEpoch
            && !inheritance(of: index).subtracting(header.slots).isEmpty
    }

    /// Answers a PING with the recollection of its sender, and with gossip about the replicas that it names.
    mutating func sendRecollection(
        of index: NodeIndex,
        on id: LinkID,
        _ flags: HandOverFlags,
        mark: MembershipMark.Flags = []
    ) {
        var recollection = Recollection(shard: nodes[index].shard)
        if configuration.isBusAuthenticated, !links[id].hasFormerSecret, !sharing.table.isEmpty {
            recollection.digest = sharing.table.digest
        }
        var gossip = nextGossip(for: index)
        if nodes[index].isVotingPrimary {
            // A replica that only nodes.conf names may have left long ago.
            let replicas = nodes.replicas(of: index).filter { $0 == .myself || nodes[$0].bytesReceived != nil }
                .prefix(Recollection.replicaLimit)
            (recollection.epoch, recollection.offset) = (nodes[index].configEpoch, nodes[index].presence.changeOffset)
            (recollection.slots, recollection.replicas) = (inheritance(of: index), replicas.map { nodes[$0].id })
            let mentioned = gossip.map(\.id) + [myself.id]
            gossip += replicas.filter { !mentioned.contains(nodes[$0].id) }.map(gossipEntry(about:))
        }
        send(.pong, with: gossip, on: id, to: index, flags, mark: mark, adding: recollection.pingExtension)
    }

    // MARK: On the restarted node

    /// Whether the packets on a link ask for a recollection.
    func asksForRecollection(on id: LinkID) -> Bool {
        reentry.asksMembers && !(links[id].node.map { nodes[$0].hasRecollected } ?? false)
    }

    /// Whether a member could still tell this node that it has gone back in time.
    func awaitsRecollection(of index: NodeIndex) -> Bool {
        reentry.asksMembers && nodes[index].presence.run != nil && !nodes[index].hasRecollected
    }

    /// Asks the members again that have answered without a recollection. Called at every tick.
    mutating func askForRecollections() {
        guard reentry.asksMembers, tickCount % 3 == 0 else { return }
        for index in nodes.indices where awaitsRecollection(of: index) { ping(index) }
    }

    mutating func receive(_ recollection: Recollection, with gossip: [GossipEntry], from sender: NodeIndex) {
        guard !nodes[sender].hasRecollected else { return }
        if recollection.digest ?? sharing.table.digest == sharing.table.digest { noteSharedStateIsCurrent() }
        if hasGoneBack(from: recollection) {
            // The loading would take the new role for that of the files.
            guard !replication.isLoadingFiles else { return }
            resumeClaim(of: recollection, with: gossip)
        } else if reentry.start?.hasServed == false, myself.isVotingPrimary, recollection.epoch == myself.configEpoch {
            let lackedChanges = reentry.lacksChanges
            reentry.start?.noteRecollectedOffset(recollection.offset)
            if addReplicas(of: recollection, with: gossip) || reentry.lacksChanges != lackedChanges {
                log(.notice, "The files of this node lack replicas or changes that node \(nodes[sender].id) knows of")
                waitForReplicas()
            }
        }
        nodes[sender].hasRecollected = true
        deferred.view = true
        // The member has ignored this node so far.
        if !recollection.slots.isEmpty, recollection.slots != myself.slots { ping(sender) }
    }

    private func hasGoneBack(from recollection: Recollection) -> Bool {
        guard let start = reentry.start, !recollection.slots.isEmpty else { return false }
        if recollection.epoch > max(start.epoch, myself.configEpoch) { return true }
        // An administrator can add slots without a new epoch.
        guard !start.hasServed, myself.isPrimary, recollection.epoch == myself.configEpoch,
            recollection.offset > start.loaded?.offset ?? 0
        else { return false }
        return recollection.slots.contains { slots.owner(of: $0) == nil || slots.unclaimed.contains($0) }
    }

    /// Becomes the primary that the members remember, unless they have replaced it. It serves nothing while a replica
    /// may have the data.
    private mutating func resumeClaim(of recollection: Recollection, with gossip: [GossipEntry]) {
        // The files also lack the votes that this node has given since.
        currentEpoch = max(currentEpoch, recollection.epoch)
        (lastVoteEpoch, deferred.durableSave) = (currentEpoch, true)
        let claim = SlotSet(
            recollection.slots.filter { slot in
                guard let owner = slots.owner(of: slot), owner != .myself else { return true }
                return nodes[owner].configEpoch < recollection.epoch || slots.unclaimed.contains(slot)
            }
        )
        let isReplaced = nodes.indices.contains {
            nodes[$0].shard == recollection.shard && nodes[$0].isVotingPrimary
                && nodes[$0].configEpoch > recollection.epoch
        }
        guard !claim.isEmpty, !isReplaced else { return }
        log(
            .warning,
            "The files of this node are outdated. It has owned the slots \(claim) in epoch \(recollection.epoch)"
        )

        endManualFailover()
        withdrawOffers()
        for transfer in imports.transfers { giveUpImport(transfer.name) }
        election = Election()
        slots.closeAll()
        becomePrimary(.myself)
        (nodes[.myself].configEpoch, nodes[.myself].shard) = (recollection.epoch, recollection.shard)
        for slot in myself.slots.subtracting(claim) { setOwner(of: slot, to: nil) }
        for slot in claim { setOwner(of: slot, to: .myself) }
        for replica in nodes.replicas(of: .myself) where nodes[replica].bytesReceived == nil {
            nodes[replica].replicaOf = nil
        }
        addReplicas(of: recollection, with: gossip)
        for replica in nodes.replicas(of: .myself) { setShard(recollection.shard, of: replica) }
        votesSince = now
        replication.noteOutdatedFiles()
        reentry.start?.loaded = (0, 0)
        add(.dropKeys(of: SlotSet(0..<slotCount).subtracting(claim)))
        waitForReplicas(hasGoneBack: true)
        renewLease()
        deferred.pongBroadcast = true
    }

    /// Makes the nodes that a member names replicas of this node, unless they have said otherwise themselves.
    ///
    /// - Returns: whether this node has not compared its data with one of them.
    @discardableResult
    private mutating func addReplicas(of recollection: Recollection, with gossip: [GossipEntry]) -> Bool {
        for entry in gossip where recollection.replicas.contains(entry.id) && nodes.index(of: entry.id) == nil {
            addNode(gossiped: entry)
        }
        let named = recollection.replicas.compactMap(nodes.index(of:)).filter { $0 != .myself }
        for index in named where nodes[index].bytesReceived == nil && nodes[index].slots.isEmpty {
            nodes[index].flags = nodes[index].flags.subtracting(.primary).union(.replica)
            (nodes[index].replicaOf, deferred.save) = (.myself, true)
            setShard(myself.shard, of: index)
        }
        return named.contains { nodes[$0].replicaOf == .myself && !nodes[$0].wasInShardAtStart }
    }
}

extension BusHeader {
    var asksForRecollection: Bool { membership?.status.contains(.asksForRecollection) == true }
}
