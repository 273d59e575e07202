// Records why slots have come to this node's shard, or have left it. The archive puts these events into its notes.
//
// An event is saved in nodes.conf together with the new owner, so no crash separates the two:
//
//     slotEvent <cause>:<move>:<source shard>:<slots>

/// The beginning of the name of an atomic move; 0 for a move key by key, and if the name is not known.
package typealias MoveID = UInt64

package struct SlotEvent: Equatable, Sendable {
    package enum Cause: Hashable, Sendable {
        /// Another shard has taken the slots with their keys.
        case gave(MoveID)
        /// The slots have come with their keys. The source is nil if this node has not known their owner.
        case took(MoveID, from: ShardID?)
        /// The slots have come without keys, as by CLUSTER ADDSLOTS.
        case assigned
        /// A recovery has written the keys of the slots. Only the archive knows this cause and the next.
        case recovered
        /// The shard had the slots before the timeline began. The beginning of the timeline says what data they have.
        case kept
    }

    package var slots: SlotSet
    package var cause: Cause

    package init(_ slots: SlotSet, _ cause: Cause) { (self.slots, self.cause) = (slots, cause) }
}

/// Keeps the last event of each slot.
package struct SlotJournal: Equatable, Sendable {
    /// Only so many moves keep their names, which bounds the size. The notes of older ones were written long ago.
    private static let namedMoveLimit = 16

    /// The oldest first. No two have the same cause or a common slot.
    package private(set) var events: [SlotEvent] = []

    package init() {}

    package mutating func add(_ event: SlotEvent) {
        guard !event.slots.isEmpty else { return }
        for index in events.indices { events[index].slots.subtract(event.slots) }
        var joined = event
        if let same = events.first(where: { $0.cause == event.cause }) { joined.slots.formUnion(same.slots) }
        events.removeAll { $0.slots.isEmpty || $0.cause == event.cause }
        events.append(joined)

        let named = events.indices.filter { events[$0].cause.move != 0 }
        guard named.count > Self.namedMoveLimit else { return }
        let oldest = events.remove(at: named[0])
        if case .took(_, let source) = oldest.cause { add(SlotEvent(oldest.slots, .took(0, from: source))) }
    }

    // MARK: In nodes.conf

    static let name = "slotEvent"

    /// The pairs for the line `vars`, each with a leading space.
    var text: String {
        events.map { event in
            let (cause, source): (String, ShardID?) =
                switch event.cause {
                case .gave: ("gave", nil)
                case .took(_, let source): ("took", source)
                case .assigned, .recovered, .kept: ("assigned", nil)
                }
            return " \(Self.name) \(cause):\(event.cause.move):\(source?.description ?? ""):\(event.slots.word)"
        }.joined()
    }

    /// Skips a word that it cannot read, because a node must start without its events, too.
    mutating func read(_ word: Substring) {
        let fields = word.split(separator: ":", omittingEmptySubsequences: false)
        guard fields.count == 4, let move = MoveID(fields[1]), let slots = SlotSet(word: fields[3]) else { return }
        switch fields[0] {
        case "gave": add(SlotEvent(slots, .gave(move)))
        case "took": add(SlotEvent(slots, .took(move, from: NodeID(fields[2]).map(ShardID.init))))
        case "assigned": add(SlotEvent(slots, .assigned))
        default: break
        }
    }
}

extension SlotEvent.Cause {
    package var move: MoveID {
        switch self {
        case .gave(let move), .took(let move, _): move
        case .assigned, .recovered, .kept: 0
        }
    }
}

extension ClusterCore {
    /// Makes this node the owner of slots whose keys it has imported.
    mutating func take(_ moved: SlotSet, by move: MoveID = 0) {
        journal.add(SlotEvent(SlotSet(moved.filter { slots.owner(of: $0) == nil }), .took(move, from: nil)))
        noteArrival(of: moved, by: move)
        setOwner(of: moved, to: .myself)
    }

    /// Makes this node the owner of slots whose keys it has not imported.
    package mutating func assignToMyself(_ assigned: SlotSet) {
        journal.add(SlotEvent(assigned.subtracting(myself.slots), .assigned))
        setOwner(of: assigned, to: .myself)
    }

    /// Records that slots leave their present owners for this node's shard.
    mutating func noteArrival(of moved: SlotSet, by move: MoveID = 0) {
        for owner in slots.owners(of: moved) where nodes[owner].shard != myself.shard {
            journal.add(SlotEvent(moved.intersection(nodes[owner].slots), .took(move, from: nodes[owner].shard)))
        }
    }
}
