// The keys for which a node answers at one moment.

package import ApusCluster
package import ApusCommands
internal import ApusEngine
package import ApusProtocol
internal import Synchronization

package struct Coverage: Sendable {
    /// Nil outside a cluster.
    package private(set) var slots: SlotSet?
    /// Those among `slots` whose keys are moving one by one.
    package private(set) var openSlots = SlotSet()
    /// Keys that another shard has counted already.
    package private(set) var excludedKeys: [[UInt8]] = []

    /// - Parameters:
    ///   - question: nil if this node is to have all keys.
    ///   - call: has locked all partitions.
    package init(_ question: Question?, _ call: Call) throws {
        guard let map = call.executor.slotMap else { return }
        let (ownership, isDown) = (Ownership.of(map), map.health == .fail || call.executor.hasLeaseEnded)
        if let question, question.isSupplement {
            (slots, excludedKeys) = (
                isDown ? SlotSet() : ownership.received(among: question.openSlots), question.openKeys
            )
            return
        }
        guard !isDown || map.allowsReadsWhenDown else { throw TextError.clusterDown }
        // The roles may have changed while the command has waited.
        guard question == nil ? ownership.hasAllKeys : map.isPrimary && !map.hasWaitingSlots else {
            throw TextError.slotsChanged
        }
        (slots, openSlots) = (ownership.own, ownership.open)
    }

    /// Replies to a question.
    ///
    /// - Parameter openKeys: the keys in `openSlots` that the content covers.
    package func answer(with content: [UInt8], openKeys: [[UInt8]], to reply: ReplyBuffer) {
        Answer(content: content, slots: slots ?? SlotSet(), openSlots: openSlots, openKeys: openKeys).write(to: reply)
    }
}

/// The sets of slots that follow from one slot map.
final class Ownership: Sendable {
    private static let last = Mutex<Ownership?>(nil)

    private let map: SlotMap
    /// The slots of this node or of its primary.
    let own: SlotSet
    /// The slots that have an owner.
    let assigned: SlotSet
    /// The own slots whose keys MIGRATE moves one by one.
    let open: SlotSet

    static func of(_ map: SlotMap) -> Ownership {
        last.withLock { last in
            if let last, last.map === map { return last }
            let ownership = Ownership(map)
            last = ownership
            return ownership
        }
    }

    private init(_ map: SlotMap) {
        self.map = map
        own = SlotSet((0..<slotCount).lazy.filter(map.isMine))
        assigned = SlotSet((0..<slotCount).lazy.filter { map.owner(of: $0) != nil })
        open = SlotSet(map.migratingSlots).intersection(own)
    }

    var hasAllKeys: Bool { own.count == assigned.count && open.isEmpty }

    /// The slots among `others` for which this node gets the keys that their owner has given away.
    func received(among others: SlotSet) -> SlotSet {
        SlotSet(map.isPrimary ? others.filter { map.holds($0) && !open.contains($0) } : [])
    }
}
