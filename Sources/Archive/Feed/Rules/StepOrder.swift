// Puts the groups of one step into one order. Their times do not order them, so their causes do:
//
// 1. The groups of a shard keep their order.
// 2. A transaction stands after all its intents, and before all its releases. Its keys were locked in between.
// 3. The changes of a key at its former owner come before those at its next one.

internal import ApusArchive
internal import ApusCluster
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

struct StepOrder {
    struct Part {
        var group: LogGroup
        let log: ShardLog
    }

    /// A group. The group of a decision comes with the groups of the participants.
    struct Unit {
        var own: Part
        var others: [Part] = []
        fileprivate var touches: [Touch] = []

        /// Whether the group has had changes. A release without any may be an abort, which can precede the decision.
        fileprivate let awaitsDecision: Bool

        init(own: Part) { (self.own, awaitsDecision) = (own, own.group.hasEffect) }

        var parts: [Part] { [own] + others }
    }

    /// A change of a key whose slot has several owners in the step. A later owner has a greater rank.
    fileprivate struct Touch: Hashable {
        let key: KeyName
        let shard: ObjectIdentifier
        let rank: UInt64
    }

    // These counts describe the units that have no place yet.
    private var intentCounts: [TransactionID: Int] = [:]
    private var decisions: Set<TransactionID> = []
    private var touchCounts: [KeyName: [Touch: Int]] = [:]

    /// - Parameter queues: the units of each shard.
    static func merge(_ queues: [[Unit]], _ placement: Placement) throws -> [Unit] {
        var (queues, order, merged) = (queues.filter { !$0.isEmpty }.map { $0[...] }, StepOrder(), [Unit]())
        guard queues.count > 1 else { return Array(queues.joined()) }
        let contested = try contestedSlots(in: queues)
        for shard in queues.indices {
            for index in queues[shard].indices {
                if !contested.isEmpty {
                    queues[shard][index].touches = try queues[shard][index].parts.flatMap {
                        try touches(of: $0, in: contested, placement)
                    }
                }
                order.count(queues[shard][index], by: 1)
            }
        }
        while let first = queues.firstIndex(where: { !$0.isEmpty }) {
            // Causes form no cycle, so only a slot that has gone back and forth can leave no unit free.
            let shard = queues.firstIndex { $0.first.map(order.allows) == true } ?? first
            repeat {
                merged.append(queues[shard].removeFirst())
                order.count(merged[merged.count - 1], by: -1)
            } while queues[shard].first.map(order.allows) == true
        }
        return merged
    }

    private static func contestedSlots(in queues: [ArraySlice<Unit>]) throws -> SlotSet {
        var (seen, contested) = (SlotSet(), SlotSet())
        for queue in queues {
            var (own, last) = (SlotSet(), (TimelineID(0), Int64(0)))
            for part in queue.lazy.map(\.own) where last != (part.group.end.timeline, part.group.serial) {
                last = (part.group.end.timeline, part.group.serial)
                own.formUnion(try part.log.claim(of: part.group).slots)
            }
            contested.formUnion(seen.intersection(own))
            seen.formUnion(own)
        }
        return contested
    }

    private static func touches(of part: Part, in contested: SlotSet, _ placement: Placement) throws -> [Touch] {
        let claim = try part.log.claim(of: part.group).claim
        return part.group.changes.flatMap(\.keys).compactMap { key in
            guard case let slot = placement.slot(of: key), contested.contains(slot) else { return nil }
            let rank = claim.migrating.contains(slot) ? 0 : claim.importing.contains(slot) ? .max : claim.epoch
            return Touch(key: key, shard: ObjectIdentifier(part.log), rank: rank)
        }
    }

    private mutating func count(_ unit: Unit, by change: Int) {
        if let id = unit.own.group.intent { intentCounts[id, default: 0] += change }
        if let id = unit.own.group.decision { if change > 0 { decisions.insert(id) } else { decisions.remove(id) } }
        for touch in unit.touches { touchCounts[touch.key, default: [:]][touch, default: 0] += change }
    }

    private func allows(_ unit: Unit) -> Bool {
        if let id = unit.own.group.decision {
            guard intentCounts[id] ?? 0 == 0 else { return false }
        } else if let id = unit.own.group.release, unit.awaitsDecision, decisions.contains(id) {
            return false
        }
        return !unit.touches.contains { touch in
            touchCounts[touch.key]?.contains { $1 > 0 && $0.shard != touch.shard && $0.rank < touch.rank } == true
        }
    }
}
