// The owners of slots. Nodes claim slots in headers and UPDATE messages, and the claim with the greatest epoch wins.

internal import ApusProtocol

extension ClusterState {
    /// Applies the slots that a member's header claims. If this node knows a newer owner, it sends the member an
    /// UPDATE.
    mutating func adoptSlots(of sender: NodeIndex, from header: BusHeader) {
        if core.nodes[sender].isPrimary {
            apply(header.slots, claimedBy: sender, epoch: header.configEpoch)
            if sender == core.myself.replicaOf {
                core.replication.noteClaim(of: header.slots, deletedBy: core.now + core.nodeTimeout)
            }
        }
        let primary = core.nodes[sender].replicaOf ?? sender
        guard header.slots != core.nodes[primary].slots else { return }
        for slot in header.slots.subtracting(core.nodes[primary].slots) {
            guard let owner = core.slots.owner(of: slot), owner != sender,
                core.nodes[owner].configEpoch > header.configEpoch
            else { continue }
            core.log(
                .verbose,
                "Node \(core.nodes[sender].id) claims slot \(slot) with an old epoch: sending it the owner"
            )
            return core.sendUpdate(about: owner, to: sender)
        }
    }

    /// Applies an UPDATE: the slots and the epoch of an owner, which may be another node than the sender.
    mutating func receive(_ claim: SlotClaim) {
        guard let owner = core.nodes.index(of: claim.owner), owner != .myself, !core.nodes[owner].isInHandshake,
            core.nodes[owner].configEpoch < claim.configEpoch
        else { return }
        core.becomePrimary(owner)
        core.nodes[owner].configEpoch = claim.configEpoch
        core.schedule(.durableSave)
        apply(claim.slots, claimedBy: owner, epoch: claim.configEpoch)
    }

    /// Gives `claimant` each claimed slot for which its claim wins. Returns early in the usual case, in which the claim
    /// equals the slots that are recorded for `claimant` and no slot is `unclaimed`.
    ///
    /// A primary that has lost its last slot becomes a replica of the new owner, and so do its replicas. If the new
    /// owner is in another shard, this happens only with `cluster-allow-replica-migration`.
    private mutating func apply(_ claim: SlotSet, claimedBy claimant: NodeIndex, epoch: UInt64) {
        let record = core.nodes[claimant].slots
        let primary = core.myself.replicaOf ?? .myself
        var isMyShardsLoss = false
        guard claim != record || !core.slots.unclaimed.isEmpty else { return }
        core.slots.unclaimed.subtract(claim.intersection(record))
        // The two links of a node can deliver an older claim after a newer one.
        if epoch >= core.nodes[claimant].configEpoch || !core.nodes[claimant].hasMajorityRules {
            core.slots.unclaimed.formUnion(record.subtracting(claim))
        }
        let formerSlots = core.nodes[primary].slots
        var lost = SlotSet()
        var predecessor: NodeIndex?
        var won = claim.subtracting(record)
        for owner in core.slots.owners(of: won) {
            let contested = won.intersection(core.nodes[owner].slots)
            var taken = contested
            if core.nodes[owner].configEpoch >= epoch {
                var yielded = core.slots.unclaimed
                if owner == .myself { yielded.formUnion(Grants.slots(grantedTo: claimant, core)) }
                taken.formIntersection(yielded)
                won.subtract(contested.subtracting(taken))
            }
            guard !taken.isEmpty else { continue }
            if owner == .myself { lost = taken }
            if core.nodes[owner].shard == core.nodes[claimant].shard { predecessor = owner }
            if owner == primary { isMyShardsLoss = true }
        }
        if core.slots.hasOpenSlots { for slot in won { OpenSlotTracking.settle(slot, takenBy: claimant, &core) } }
        // A replica may be promoted before the note of its primary arrives.
        if core.nodes[claimant].shard == core.myself.shard { core.noteArrival(of: won) }
        core.setOwner(of: won, to: claimant)
        if !won.isEmpty { core.schedule(.save) }
        if record.isEmpty, !won.isEmpty { lease.requestFirstContact(with: claimant, &core) }
        if let predecessor { releaseHandedOverSlots(of: predecessor) }
        if !lost.isEmpty {
            core.log(.notice, "Node \(core.nodes[claimant].id) owns the slots \(lost) now, with epoch \(epoch)")
        }
        guard isMyShardsLoss else { return }
        let next = nextPrimary(after: primary, losingSlotsTo: claimant)
        if next != nil || core.myself.isReplica {
            core.replication.noteLoss(of: formerSlots.subtracting(core.nodes[next ?? primary].slots))
            core.schedule(.election)
        }
        // The new primary's data replaces all keys here, so none have to be deleted.
        if let next { return follow(next) }
        guard !lost.isEmpty else { return }
        core.add(.dropKeys(of: lost))
        if core.myself.slots.isEmpty { core.log(.notice, "This node owns no slot any more") }
    }

    /// The node that this one must follow, because `primary` has lost its last slot; nil if there is none.
    private func nextPrimary(after primary: NodeIndex, losingSlotsTo claimant: NodeIndex) -> NodeIndex? {
        guard core.nodes[primary].slots.isEmpty else { return nil }
        guard core.nodes[claimant].shard != core.myself.shard else { return claimant }
        // The claim of the successor may have come before that of a node to which the primary had given slots.
        return core.successor(of: primary) ?? (core.configuration.allowsReplicaMigration ? claimant : nil)
    }

    /// Unassigns the rest of a replaced primary's slots, if it has offered or given all of them to other shards. Its
    /// successor has not claimed them, so they were taken.
    private mutating func releaseHandedOverSlots(of predecessor: NodeIndex) {
        var rest = core.inheritance(of: predecessor)
        if predecessor == .myself { for offer in handOver.offers.slots { rest.subtract(offer.slots) } }
        guard rest.isEmpty else { return }
        core.setOwner(of: core.nodes[predecessor].slots, to: nil)
    }

    // MARK: After a restart

    /// Records that this node has set data files aside. It then joins a cluster, but forms none.
    package mutating func noteDataAside() { core.keyReport.hasDataAside = true }

    /// Handles the slots that have keys after the server has loaded its files. This node takes those without an owner,
    /// unless it has seeds and no slot yet. It deletes the keys of those that were moved to other nodes after the files
    /// were written.
    ///
    /// - Parameter savedAt: when the files last had all data of this node. A replica with keys of its shard can be
    ///   elected, unless that is too long ago.
    public mutating func keysWereLoaded(of loaded: SlotSet, savedAt: Instant? = nil, at now: Instant) {
        core.now = now
        if !loaded.isEmpty {
            core.keyReport.holdsKeys = true
            restart.noteLoadedKeys(&core)
        }
        if let primary = core.myself.replicaOf, loaded.overlaps(core.nodes[primary].slots),
            core.configuration.replicaWriteQuorum == 0
        {
            core.replication.noteFiles(savedAt: savedAt.map { min($0, now) })
        }
        // The primary may have failed before it could delete the keys of the slots that it has lost.
        if let primary = core.myself.replicaOf {
            let lost = loaded.filter {
                (core.slots.owner(of: $0) ?? primary) != primary && core.slots.importing[$0] == nil
            }
            if !lost.isEmpty { core.replication.noteLoss(of: SlotSet(lost)) }
        }
        guard core.myself.isPrimary, !loaded.isEmpty else { return }
        let loaded = loaded.subtracting(handOver.imports.slots)
        // Files that may be old prove no claim: a node that was not heard yet may have won the slots.
        let unowned = restart.doubtsFiles ? SlotSet() : SlotSet(loaded.filter { core.slots.owner(of: $0) == nil })
        let foreign = SlotSet(
            loaded.filter { (core.slots.owner(of: $0) ?? .myself) != .myself && core.slots.importing[$0] == nil }
        )
        if !unowned.isEmpty, core.myself.slots.isEmpty, !core.configuration.seeds.isEmpty {
            core.log(
                .warning,
                "This node has keys in slots without a known owner, and takes none of them, because the cluster of its "
                    + "seeds may own them. If they belong to no cluster, start it once without cluster-seeds"
            )
        } else if !unowned.isEmpty {
            core.log(.notice, "This node takes the slots \(unowned), because it has keys in them and no node owns them")
            for slot in unowned { core.slots.importing[slot] = nil }
            core.assignToMyself(unowned)
            core.schedule(.save)
        }
        if !foreign.isEmpty {
            core.log(.notice, "The keys of the slots \(foreign) are deleted, because other nodes own them")
            core.add(.dropKeys(of: foreign))
        }
    }

    mutating func receive(_ recollection: Recollection, with gossip: [GossipEntry], from sender: NodeIndex) {
        guard !core.nodes[sender].hasRecollected else { return }
        if recollection.digest.map({ $0 == core.standing.sharedDigest ?? 0 }) ?? true {
            reentry.noteSharedStateIsCurrent(&core)
        }
        if restart.hasGoneBack(from: recollection, core) {
            // The loading would take the new role for that of the files.
            guard !core.replication.isLoadingFiles else { return }
            resumeClaim(of: recollection, with: gossip)
        } else {
            restart.compareFiles(with: recollection, gossip, from: sender, &core)
        }
        core.nodes[sender].hasRecollected = true
        core.schedule(.view)
        // The member has ignored this node so far.
        if !recollection.slots.isEmpty, recollection.slots != core.myself.slots { core.ping(sender) }
    }

    /// Becomes the primary that the members remember, unless they have replaced it. It serves nothing while a replica
    /// may have the data.
    private mutating func resumeClaim(of recollection: Recollection, with gossip: [GossipEntry]) {
        // The files also lack the votes that this node has given since.
        core.epochs.current = max(core.epochs.current, recollection.epoch)
        core.epochs.lastVote = core.epochs.current
        core.schedule(.durableSave)
        let claim = SlotSet(
            recollection.slots.filter { slot in
                guard let owner = core.slots.owner(of: slot), owner != .myself else { return true }
                return core.nodes[owner].configEpoch < recollection.epoch || core.slots.unclaimed.contains(slot)
            }
        )
        let isReplaced = core.nodes.indices.contains {
            core.nodes[$0].shard == recollection.shard && core.nodes[$0].isVotingPrimary
                && core.nodes[$0].configEpoch > recollection.epoch
        }
        guard !claim.isEmpty, !isReplaced else { return }
        core.log(
            .warning,
            "The files of this node are outdated. It has owned the slots \(claim) in epoch \(recollection.epoch)"
        )

        failover.endManualFailover(&core)
        withdrawOffers()
        for transfer in handOver.imports.transfers { handOver.giveUpImport(transfer.name, &core) }
        failover.endElection(&core)
        core.slots.closeAll()
        core.becomePrimary(.myself)
        core.nodes[.myself].configEpoch = recollection.epoch
        core.nodes[.myself].shard = recollection.shard
        core.setOwner(of: core.myself.slots.subtracting(claim), to: nil)
        core.setOwner(of: claim, to: .myself)
        for replica in core.nodes.replicas(of: .myself) where core.nodes[replica].bytesReceived == nil {
            core.nodes[replica].replicaOf = nil
        }
        Recollections.addReplicas(of: recollection, with: gossip, &core)
        for replica in core.nodes.replicas(of: .myself) { core.setShard(recollection.shard, of: replica) }
        core.epochs.votesSince = core.now
        restart.discardFiles(&core)
        core.add(.dropKeys(of: SlotSet(0..<slotCount).subtracting(claim)))
        restart.waitForReplicas(hasGoneBack: true, &core)
        lease.renew(&core)
        core.schedule(.pongBroadcast)
    }
}
