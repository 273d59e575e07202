// The target's part in the hand-over of slots: it asks for votes, and keeps the keys until it knows the result.

extension ClusterState {
    /// Accepts the offer of slots whose keys this node has. `importDidEnd` tells the result.
    ///
    /// - Parameter readsUntil: until when this node may answer reads of the slots. Their owner accepts no write for
    ///   `SlotOffer.duration` after the offer, so the keys here are current.
    public mutating func accept(_ transfer: SlotTransfer, readsUntil: Instant?, at now: Instant) throws(ClusterError) {
        self.now = now
        guard myself.isPrimary else { throw .migrationOnReplica }
        imports.add(.init(transfer: transfer, isWanted: true, isOffered: true, readsUntil: readsUntil))
        (deferred.save, deferred.slotMap, deferred.handOver) = (true, true, true)
    }

    /// Stops asking for the slots of an accepted offer, because their keys were deleted.
    public mutating func giveUpImport(_ name: NodeID) {
        imports.giveUp(name)
        if renewal.attempt?.terms.transfers.contains(where: { $0.name == name }) == true { giveUpRenewal() }
        deferred.slotMap = true
    }

    /// Asks the owners of all slots with an undecided transfer whether they still offer them. Called at every tick.
    mutating func askAboutOffers() {
        guard !imports.isEmpty || !openVotes.isEmpty else { return }
        for transfer in (imports.transfers + openVotes.transfers).distinct {
            guard let owner = owner(of: transfer) else {
                // Votes stay open, because the source may have left the slots to a winner that this node has not heard.
                if imports.transfers.contains(transfer) { endImport(transfer) }
                continue
            }
            if owner != .myself {
                send(.offerQuestion(transfer), to: owner)
            } else if offers[transfer.name] == nil {
                endTransfer(transfer.name)
            }
        }
    }

    /// Applies the answer of an owner whose config epoch is `epoch`.
    mutating func noteOffer(_ name: NodeID, stands: Bool, in epoch: UInt64) {
        guard let transfer = (imports.transfers + openVotes.transfers).first(where: { $0.name == name }),
            epoch >= transfer.sourceEpoch  // A former owner knows nothing of the offer.
        else { return }
        if stands {
            imports.noteOffer(name, in: epoch)
            openVotes.noteOffer(name, in: epoch)
        } else {
            endTransfer(name)
        }
        (deferred.election, deferred.handOver) = (myself.isReplica, true)
    }

    /// Ends the imports whose slots belong to this shard, and all if this node has become a replica.
    mutating func endDecidedImports() {
        for transfer in imports.transfers where myself.isReplica || isInOwnShard(transfer) { endImport(transfer) }
    }

    /// Forgets a transfer that no node can win any more.
    private mutating func endTransfer(_ name: NodeID) {
        closeTransfers { transfer, _ in transfer.name == name }
        if let transfer = imports.transfers.first(where: { $0.name == name }) { endImport(transfer) }
    }

    private mutating func endImport(_ transfer: SlotTransfer) {
        imports.remove(transfer.name)
        add(.importDidEnd(transfer, isTaken: isInOwnShard(transfer)))
        (deferred.save, deferred.slotMap, deferred.handOver) = (true, true, true)
    }

    private func owner(of transfer: SlotTransfer) -> NodeIndex? {
        nodes.indices.first { nodes[$0].slots.overlaps(transfer.slots) }
    }

    private func isInOwnShard(_ transfer: SlotTransfer) -> Bool {
        nodes[myself.replicaOf ?? .myself].slots.overlaps(transfer.slots)
    }
}
