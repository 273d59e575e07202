// The transfers that were offered to this node. It keeps their keys until it has won, or the offer has ended.

struct SlotImports: Sendable {
    struct Entry: Sendable {
        var transfer: SlotTransfer
        /// Whether this node may still ask for the slots. It may not after a restart or a flush, which can have deleted
        /// the keys.
        var isWanted: Bool
        /// Whether the source has made or repeated its offer since the last request for votes.
        var isOffered: Bool
        /// Until when this node answers reads of the slots; nil if it does not.
        var readsUntil: Instant?
    }

    private(set) var entries: [Entry] = []

    var isEmpty: Bool { entries.isEmpty }
    var transfers: [SlotTransfer] { entries.map(\.transfer) }
    var slots: SlotSet { entries.reduce(into: SlotSet()) { $0.formUnion($1.transfer.slots) } }

    var readableSlots: SlotSet {
        entries.filter { $0.readsUntil != nil }.reduce(into: SlotSet()) { $0.formUnion($1.transfer.slots) }
    }

    /// The transfer to ask for next.
    var next: SlotTransfer? { entries.first { $0.isWanted && $0.isOffered }?.transfer }

    mutating func add(_ entry: Entry) { entries.append(entry) }

    mutating func noteOffer(_ name: NodeID, in epoch: UInt64) {
        change(name) { ($0.transfer.sourceEpoch, $0.isOffered) = (max($0.transfer.sourceEpoch, epoch), true) }
    }

    /// Records a request for votes. The transfer goes to the end, so that a refused one does not delay the others.
    mutating func noteRequest(for name: NodeID) {
        change(name) { $0.isOffered = false }
        entries = entries.filter { $0.transfer.name != name } + entries.filter { $0.transfer.name == name }
    }

    mutating func giveUp(_ name: NodeID) { change(name) { ($0.isWanted, $0.readsUntil) = (false, nil) } }

    /// Ends the reads whose time has passed, and returns whether there were any.
    mutating func expireReads(at now: Instant) -> Bool {
        let expired = entries.indices.filter { entries[$0].readsUntil.map { $0 <= now } ?? false }
        for index in expired { entries[index].readsUntil = nil }
        return !expired.isEmpty
    }

    mutating func remove(_ name: NodeID) { entries.removeAll { $0.transfer.name == name } }

    private mutating func change(_ name: NodeID, _ body: (inout Entry) -> Void) {
        for index in entries.indices where entries[index].transfer.name == name { body(&entries[index]) }
    }

    // MARK: Finding the result

    /// Asks the owners of all slots with an undecided transfer whether they still offer them. Called at every tick.
    mutating func askAboutOffers(_ offers: Offers, _ core: inout ClusterCore) {
        guard !isEmpty || !core.openVotes.isEmpty else { return }
        for transfer in (transfers + core.openVotes.transfers).distinct {
            guard let owner = owner(of: transfer, core) else {
                // Votes stay open, because the source may have left the slots to a winner that this node has not heard.
                if transfers.contains(transfer) { endImport(transfer, &core) }
                continue
            }
            if owner != .myself {
                core.send(.offerQuestion(transfer), to: owner)
            } else if offers[transfer.name] == nil {
                endTransfer(transfer.name, &core)
            }
        }
    }

    /// Ends the imports whose slots belong to this shard, and all if this node has become a replica.
    mutating func endDecided(_ core: inout ClusterCore) {
        for transfer in transfers where core.myself.isReplica || isInOwnShard(transfer, core) {
            endImport(transfer, &core)
        }
    }

    /// Forgets a transfer that no node can win any more.
    mutating func endTransfer(_ name: NodeID, _ core: inout ClusterCore) {
        core.closeTransfers { transfer, _ in transfer.name == name }
        if let transfer = transfers.first(where: { $0.name == name }) { endImport(transfer, &core) }
    }

    private mutating func endImport(_ transfer: SlotTransfer, _ core: inout ClusterCore) {
        remove(transfer.name)
        core.add(.importDidEnd(transfer, isTaken: isInOwnShard(transfer, core)))
        core.schedule([.save, .slotMap, .handOver])
    }

    private func owner(of transfer: SlotTransfer, _ core: ClusterCore) -> NodeIndex? {
        core.nodes.indices.first { core.nodes[$0].slots.overlaps(transfer.slots) }
    }

    private func isInOwnShard(_ transfer: SlotTransfer, _ core: ClusterCore) -> Bool {
        core.nodes[core.myself.replicaOf ?? .myself].slots.overlaps(transfer.slots)
    }
}
