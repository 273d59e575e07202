// Follows slots from shard to shard, so that the missing log of one of their owners does not pass for empty slots.

internal import ApusCluster

struct SlotTransfers: Sendable {
    /// A shard is named after its oldest known timeline.
    private typealias Shard = TimelineID

    private struct Gain {
        let shard: Shard
        let slots: SlotSet
        let note: Note
    }

    private var shards: [TimelineID: Shard] = [:]
    /// The primaries that each shard has had. 0 stands for those of version 1.2.
    private var nodes: [Shard: Set<UInt64>] = [:]
    /// The oldest first.
    private var gains: [Gain] = []

    init(_ timelines: [TimelineID: ArchivedTimeline]) {
        for timeline in timelines.values {
            let line = sequence(first: timeline) { $0.origin.flatMap { timelines[$0.predecessor] } }
            let shard = line.prefix(timelines.count).reduce(timeline.id) { $1.id }
            shards[timeline.id] = shard
            var owned = SlotSet()
            for note in timeline.notes where note.time < timeline.validTimes.upperBound {
                nodes[shard, default: []].insert(note.node)
                let slots = note.claim.owned.subtracting(exchange(&owned, with: note.claim.owned))
                if !slots.isEmpty, note.time >= timeline.validTimes.lowerBound {
                    gains.append(Gain(shard: shard, slots: slots, note: note))
                }
            }
        }
        gains.sort { ($0.note.time, $0.shard) < ($1.note.time, $1.shard) }
    }

    /// Whether the owner of each slot at the end of `times`, and its next owner, are shards of `holders`.
    ///
    /// - Parameter source: it has the slots at the start of `times`.
    func staysAmong(
        _ holders: [TimelineID],
        _ slots: SlotSet,
        from source: TimelineID,
        during times: ClosedRange<Int64>
    ) -> Bool {
        let present = Set(holders.compactMap { shards[$0] })
        var (traced, strayed, owners) = (slots, SlotSet(), shards[source].flatMap { nodes[$0] } ?? [])
        for gain in gains.dropFirst(gains.countOfFirst { $0.note.time < times.lowerBound })
        where gain.slots.overlaps(traced) {
            let isPresent = present.contains(gain.shard)
            if isPresent { owners.formUnion(nodes[gain.shard] ?? []) }
            if gain.note.time <= times.upperBound {
                if isPresent {
                    strayed.subtract(gain.slots)
                } else {
                    strayed.formUnion(gain.slots.intersection(traced))
                }
                continue
            }
            let donors = gain.note.donors
            guard isPresent, donors.isEmpty || owners.contains(0) || !owners.isDisjoint(with: donors) else {
                return false
            }
            traced.subtract(gain.slots)
        }
        return strayed.isEmpty
    }
}
