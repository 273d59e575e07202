// The owners of slots. Nodes claim slots in headers and UPDATE messages, and the claim with the greatest epoch wins.

extension ClusterState {
    /// Changes the owner of a slot, in `slots` and in the bitmaps of both nodes. Nil: the slot has no owner.
    mutating func setOwner(of slot: Int, to owner: NodeIndex?) {
        if let former = slots.owner(of: slot) { nodes[former].slots.remove(slot) }
        slots.setOwner(of: slot, to: owner)
        if let owner {
            if nodes[owner].slots.isEmpty, nodes.indices.contains(where: { nodes[$0].isReplica }) {
                nodes[owner].flags.insert(.attractsReplicas)
            }
            nodes[owner].slots.insert(slot)
        }
        deferred.slotMap = true
        deferred.healthCheck = true
    }

    /// The slots that a successor of this primary takes. By the rules of Redis, these include the slots that the
    /// primary has handed over to a node that was not heard yet.
    func inheritance(of primary: NodeIndex) -> SlotSet {
        slots.unclaimed.isEmpty || !decidesByMajority
            ? nodes[primary].slots : nodes[primary].slots.subtracting(slots.unclaimed)
    }

    /// Handles the slots that have keys after the server has loaded its files. This node takes those without an owner,
    /// and deletes the keys of those that were moved to other nodes after the files were written.
    ///
    /// - Parameter savedAt: when the files last had all data of this node. A replica with keys of its shard can be
    ///   elected, unless that is too long ago.
    public mutating func keysWereLoaded(of loaded: SlotSet, savedAt: Instant? = nil, at now: Instant) {
        self.now = now
        if !loaded.isEmpty {
            keyReport.holdsKeys = true
            reentry.start?.hasLoadedKeys = true
        }
        if let primary = myself.replicaOf, loaded.overlaps(nodes[primary].slots), configuration.replicaWriteQuorum == 0
        {
            replication.noteFiles(savedAt: savedAt.map { min($0, now) })
        }
        guard myself.isPrimary, !loaded.isEmpty else { return }
        restartWait?.hasLoadedKeys = true
        let loaded = loaded.subtracting(imports.slots)
        // Files that may be old prove no claim: a node that was not heard yet may have won the slots.
        let isDoubtful = restartWait.map { $0.rule != .protectsCopies } ?? false
        let unowned = isDoubtful ? SlotSet() : SlotSet(loaded.filter { slots.owner(of: $0) == nil })
        let foreign = SlotSet(
            loaded.filter { (slots.owner(of: $0) ?? .myself) != .myself && slots.importing[$0] == nil }
        )
        if !unowned.isEmpty {
            log(.notice, "This node takes the slots \(unowned), because it has keys in them and no node owns them")
            for slot in unowned {
                slots.importing[slot] = nil
                setOwner(of: slot, to: .myself)
            }
            deferred.save = true
        }
        if !foreign.isEmpty {
            log(.notice, "The keys of the slots \(foreign) are deleted, because other nodes own them")
            add(.dropKeys(of: foreign))
        }
    }

    /// Applies the slots that a member's header claims. If this node knows a newer owner, it sends the member an
    /// UPDATE.
    mutating func adoptSlots(of sender: NodeIndex, from header: BusHeader) {
        if nodes[sender].isPrimary {
            apply(header.slots, claimedBy: sender, epoch: header.configEpoch)
            if sender == myself.replicaOf {
                replication.noteClaim(of: header.slots, deletedBy: now + configuration.nodeTimeout)
            }
        }
        let primary = nodes[sender].replicaOf ?? sender
        guard header.slots != nodes[primary].slots else { return }
        for slot in header.slots.subtracting(nodes[primary].slots) {
            guard let owner = slots.owner(of: slot), owner != sender, nodes[owner].configEpoch > header.configEpoch
            else { continue }
            log(.verbose, "Node \(nodes[sender].id) claims slot \(slot) with an old epoch: sending it the owner")
            return sendUpdate(about: owner, to: sender)
        }
    }

    /// Applies an UPDATE: the slots and the epoch of an owner, which may be another node than the sender.
    mutating func receive(_ claim: SlotClaim) {
        guard let owner = nodes.index(of: claim.owner), owner != .myself, !nodes[owner].isInHandshake,
            nodes[owner].configEpoch < claim.configEpoch
        else { return }
        becomePrimary(owner)
        nodes[owner].configEpoch = claim.configEpoch
        deferred.durableSave = true
        apply(claim.slots, claimedBy: owner, epoch: claim.configEpoch)
    }

    mutating func sendUpdate(about owner: NodeIndex, to recipient: NodeIndex) {
        guard let link = nodes[recipient].outbound else { return }
        let claim = SlotClaim(
            owner: nodes[owner].id,
            configEpoch: nodes[owner].configEpoch,
            slots: nodes[owner].slots.subtracting(slots.unclaimed)
        )
        send(.update(claim), on: link)
    }

    /// Gives `claimant` each claimed slot for which its claim wins. Returns early in the usual case, in which the claim
    /// equals the slots that are recorded for `claimant` and no slot is `unclaimed`.
    ///
    /// A primary that has lost its last slot becomes a replica of the new owner, and so do its replicas. If the new
    /// owner is in another shard, this happens only with `cluster-allow-replica-migration`.
    private mutating func apply(_ claim: SlotSet, claimedBy claimant: NodeIndex, epoch: UInt64) {
        let record = nodes[claimant].slots
        let primary = myself.replicaOf ?? .myself
        var isMyShardsLoss = false
        guard claim != record || !slots.unclaimed.isEmpty else { return }
        slots.unclaimed.subtract(claim.intersection(record))
        // The two links of a node can deliver an older claim after a newer one.
        if epoch >= nodes[claimant].configEpoch || !nodes[claimant].hasMajorityRules {
            slots.unclaimed.formUnion(record.subtracting(claim))
        }
        let formerSlots = nodes[primary].slots
        var lost = SlotSet()
        var predecessor: NodeIndex?
        for slot in claim.subtracting(record) {
            let owner = slots.owner(of: slot)
            if let owner {
                guard
                    slots.unclaimed.contains(slot) || nodes[owner].configEpoch < epoch
                        || owner == .myself && isGranted(slot, to: claimant)
                else { continue }
                if owner == .myself { lost.insert(slot) }
                if nodes[owner].shard == nodes[claimant].shard { predecessor = owner }
                if owner == primary { isMyShardsLoss = true }
            }
            settleOpenSlot(slot, takenBy: claimant)
            setOwner(of: slot, to: claimant)
            deferred.save = true
        }
        if let predecessor { releaseHandedOverSlots(of: predecessor) }
        if !lost.isEmpty { log(.notice, "Node \(nodes[claimant].id) owns the slots \(lost) now, with epoch \(epoch)") }
        guard isMyShardsLoss else { return }
        let next = nextPrimary(after: primary, losingSlotsTo: claimant)
        if next != nil || myself.isReplica {
            replication.noteLoss(of: formerSlots.subtracting(nodes[next ?? primary].slots))
            deferred.election = true
        }
        // The new primary's data replaces all keys here, so none have to be deleted.
        if let next { return follow(next) }
        guard !lost.isEmpty else { return }
        add(.dropKeys(of: lost))
        if myself.slots.isEmpty { log(.notice, "This node owns no slot any more") }
    }

    /// The node that this one must follow, because `primary` has lost its last slot; nil if there is none.
    private func nextPrimary(after primary: NodeIndex, losingSlotsTo claimant: NodeIndex) -> NodeIndex? {
        guard nodes[primary].slots.isEmpty else { return nil }
        guard nodes[claimant].shard != myself.shard else { return claimant }
        // The claim of the successor may have come before that of a node to which the primary had given slots.
        return successor(of: primary) ?? (configuration.allowsReplicaMigration ? claimant : nil)
    }

    /// Unassigns the rest of a replaced primary's slots, if it has offered or given all of them to other shards. Its
    /// successor has not claimed them, so they were taken.
    private mutating func releaseHandedOverSlots(of predecessor: NodeIndex) {
        var rest = inheritance(of: predecessor)
        if predecessor == .myself { for offer in offers.slots { rest.subtract(offer.slots) } }
        guard rest.isEmpty else { return }
        for slot in nodes[predecessor].slots { setOwner(of: slot, to: nil) }
    }

    /// The node that has replaced a primary without slots in its shard; nil if there is none.
    func successor(of primary: NodeIndex) -> NodeIndex? {
        guard nodes[primary].slots.isEmpty else { return nil }
        return nodes.indices.first {
            nodes[$0].shard == nodes[primary].shard && nodes[$0].isVotingPrimary
                && nodes[$0].configEpoch > nodes[primary].configEpoch
        }
    }

    /// Makes this node a replica of `sender` if both are primaries of the same shard without slots, and `sender` has
    /// the greater epoch. Without slots, only the epoch reveals a failover.
    ///
    /// The shard must be the one in the same heartbeat. That may be older than a packet in which the sender has joined
    /// this shard as a replica.
    mutating func followIfReplacedWithoutSlots(by sender: NodeIndex, from header: BusHeader) {
        // While a cluster forms, a replica can join this shard before this node has taken the slots that it has promised.
        guard autopilot.record.promise == nil else { return }
        guard nodes[sender].isPrimary, header.slots.isEmpty, myself.isPrimary, myself.slots.isEmpty,
            nodes[sender].shard == myself.shard,
            myself.configEpoch < header.configEpoch
        else { return }
        follow(sender)
    }

    /// Updates the MIGRATING or IMPORTING state of a slot that has a new owner. The state is cleared unless the new
    /// owner belongs to the source shard of the migration.
    private mutating func settleOpenSlot(_ slot: Int, takenBy claimant: NodeIndex) {
        if slots.migrating[slot] != nil, nodes[claimant].shard != myself.shard { slots.migrating[slot] = nil }
        guard let source = slots.importing[slot], source != claimant else { return }
        slots.importing[slot] = nodes[claimant].shard == nodes[source].shard ? claimant : nil
    }
}
