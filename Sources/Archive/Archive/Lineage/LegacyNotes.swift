// Gives the notes of versions 1.2 and 1.3 the `Provenance` that their writers have not recorded.
//
// This adapter is frozen. It guesses from node ids and offsets, as the readers of 1.3 do, and no other reader may guess.
// One timeline can have notes of both kinds, because a replica or a keeper of 1.3 drops the provenance of a note.

internal import ApusCluster
internal import ApusProtocol

extension Note {
    /// Among the `donors` if the keys of the slots continue no log, as after a recovery.
    package static let outsideDonor = UInt64.max
}

extension TimelineOrigin {
    /// Whether a replica has taken over with the log of the predecessor, and with changes that this log lacks.
    package var isPromotionWithOtherData: Bool { parent == 0 && predecessor != 0 && offset > predecessorEnd }
}

struct LegacyNotes {
    private let notes: [TimelineID: [Note]]
    /// Nil outside a cluster.
    private var shards: [TimelineID: ShardID] = [:]
    /// The shards whose primary each node has been. 0 stands for the nodes of version 1.2.
    private var shardsOfNodes: [UInt64: Set<ShardID>] = [:]
    private var knownShards: Set<ShardID> = []
    private var hasMadeUpShard = false

    /// - Parameter notes: the notes of each timeline, in the order of their serials.
    init(_ notes: [TimelineID: [Note]]) {
        self.notes = notes
        // Timelines that follow each other are one shard. It has the first id that any of them has recorded.
        let lines = Dictionary(grouping: notes.keys) { line(of: $0, by: \.predecessor).last ?? $0 }
        for (oldest, line) in lines {
            let recorded = line.compactMap { notes[$0]?.first { $0.provenance != nil } }.min { $0.time < $1.time }
            let isOfCluster = line.contains { notes[$0]?.contains { $0.node != 0 || $0.claim.epoch > 0 } == true }
            if isOfCluster, recorded == nil { hasMadeUpShard = true }
            for id in line {
                shards[id] =
                    (notes[id]?.first { $0.provenance != nil } ?? recorded)?.provenance?.shard
                    ?? (isOfCluster ? Self.madeUpShard(oldest) : nil)
            }
        }
        for (id, notes) in notes {
            for note in notes {
                guard let shard = note.provenance?.shard ?? shards[id] else { continue }
                shardsOfNodes[note.node, default: []].insert(shard)
                knownShards.insert(shard)
            }
        }
    }

    /// Returns the notes of a timeline, each with a provenance.
    func translated(_ id: TimelineID) -> [Note] {
        guard let all = notes[id], let origin = all.first?.origin else { return [] }
        let beginning = all.lazy.compactMap(\.provenance).first?.beginning ?? beginning(of: origin)
        var (owned, hasOwned) = (SlotSet(), false)
        return all.map { note in
            var note = note
            let gained = note.claim.owned.subtracting(exchange(&owned, with: note.claim.owned))
            let isFirst = !gained.isEmpty && !exchange(&hasOwned, with: true)
            if let events = note.provenance?.events.flatMap({ naming(sourceOf: $0, in: note) }) {
                note.provenance?.events = events
            } else {
                let events = gained.isEmpty ? [] : events(for: gained, in: note, of: id, beginning, isFirst: isFirst)
                note.provenance = Provenance(shard: shards[id], beginning: beginning, events: events)
            }
            return note
        }
    }

    private func beginning(of origin: TimelineOrigin) -> Beginning {
        if origin.parent != 0 { return .continues(DataPosition(timeline: origin.parent, offset: origin.offset)) }
        guard origin.predecessor != 0 else { return .unrecorded }
        let end = DataPosition(timeline: origin.predecessor, offset: origin.predecessorEnd)
        return origin.isPromotionWithOtherData ? .changedOutsideLog(after: end) : .empty
    }

    private func events(for gained: SlotSet, in note: Note, of id: TimelineID, _ beginning: Beginning, isFirst: Bool)
        -> [SlotEvent]
    {
        let isFromItself = note.donors.allSatisfy { $0 == note.node || $0 == Note.outsideDonor }
        var (kept, recovered) = (SlotSet(), SlotSet())
        if note.donors.contains(Note.outsideDonor) {
            // Each node that has seen a recovery names this donor in its next note, even if that is of a move or a promotion.
            if isFirst, beginning.position != nil {
                kept = gained.intersection(formerSlots(of: id, note, byServer: false))
            }
            if isFirst, case .changedOutsideLog = beginning { kept = gained }
            recovered = (isFromItself ? gained : gained.intersection(unreleasedSlots(before: note, of: id)))
                .subtracting(kept)
        } else if isFirst, beginning == .empty, isFromItself {
            kept = gained
        } else if isFirst, isFromItself || note.donors.contains(note.node) {
            kept = gained.intersection(formerSlots(of: id, note, byServer: true))
        }
        let (moved, sources) = (gained.subtracting(kept).subtracting(recovered), sources(of: note))
        let causes = sources.isEmpty ? [SlotEvent.Cause.took(0, from: nil)] : sources.map { .took(0, from: $0) }
        return ([SlotEvent(kept, .kept), SlotEvent(recovered, .recovered)] + causes.map { SlotEvent(moved, $0) }).filter
        { !$0.slots.isEmpty }
    }

    /// The slots that the last primary of another family has owned at its end, if that was before a note.
    private func unreleasedSlots(before note: Note, of id: TimelineID) -> SlotSet {
        let claiming = notes.values.compactMap { $0.last { !$0.claim.isEmpty } }
        let continued = Set(claiming.flatMap { line(of: $0.origin.parent, by: \.parent) })
        return notes.reduce(into: SlotSet()) { slots, other in
            guard other.key != id, !continued.contains(other.key),
                let last = other.value.last(where: { !$0.claim.isEmpty }),
                last.time <= note.time
            else { return }
            slots.formUnion(last.claim.owned)
        }
    }

    /// The source of a move may write the notes of 1.3, which do not have the id of its shard.
    private func naming(sourceOf event: SlotEvent, in note: Note) -> [SlotEvent] {
        guard let source = event.cause.source, !knownShards.contains(source) else { return [event] }
        let others = sources(of: note).filter { $0 != note.provenance?.shard }
        // After a crash, the note names no donor.
        guard !others.isEmpty || !hasMadeUpShard else {
            return [SlotEvent(event.slots, .took(event.cause.move, from: nil))]
        }
        return [event] + others.map { SlotEvent(event.slots, .took(event.cause.move, from: $0)) }
    }

    /// The shards from which the slots of a note may have come.
    private func sources(of note: Note) -> [ShardID] {
        guard !note.donors.isEmpty else { return [] }
        let unknown = note.donors.filter { shardsOfNodes[$0] == nil }.compactMap(Self.madeUpShard)
        return Set(unknown + (note.donors + [0]).flatMap { shardsOfNodes[$0] ?? [] }).sorted()
    }

    /// The last slots of the timelines that this one follows, and of the earlier ones of the same server.
    private func formerSlots(of id: TimelineID, _ note: Note, byServer: Bool) -> SlotSet {
        let before = Set(line(of: id, by: \.predecessor) + line(of: id, by: \.parent))
        return notes.reduce(into: SlotSet()) { slots, other in
            guard other.key != id, let last = other.value.last(where: { !$0.claim.isEmpty }) else { return }
            let isSameServer =
                note.node == last.node && (note.node != 0 || note.claim.epoch == 0 && last.claim.epoch == 0)
            if before.contains(other.key) || byServer && isSameServer && last.origin.time <= note.origin.time {
                slots.formUnion(last.claim.owned)
            }
        }
    }

    /// Returns the timeline and its known forerunners, the oldest last.
    private func line(of id: TimelineID, by link: KeyPath<TimelineOrigin, TimelineID>) -> [TimelineID] {
        Array(
            sequence(first: id) { notes[$0]?.first?.origin[keyPath: link] }.prefix(notes.count).prefix {
                notes[$0] != nil
            }
        )
    }

    private static func madeUpShard(_ number: UInt64) -> ShardID? {
        NodeID(number.hexText + String(repeating: "0", count: 24)).map(ShardID.init)
    }
}
