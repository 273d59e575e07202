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
}
