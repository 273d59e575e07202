// The timelines that one shard has had, one after the other, and the slots that it had in them.

internal import ApusArchive
internal import ApusCluster

struct ShardHistory {
    struct Entry {
        let timeline: TimelineID
        let note: Note
    }

    /// The oldest first.
    let timelines: [TimelineID]
    /// The family includes the branches that were taken back.
    let family: Set<TimelineID>
    /// A takeover has fenced the last timeline then.
    let endTime: Int64
    let entries: [Entry]
    private let origins: [TimelineOrigin?]

    init(_ line: [(id: TimelineID, notes: [Note])], family: Set<TimelineID>, endTime: Int64) {
        (timelines, self.family, self.endTime) = (line.map(\.id), family, endTime)
        origins = line.map(\.notes.first?.origin)
        entries = zip(line, origins.dropFirst() + [nil]).flatMap { timeline, next in
            timeline.notes.filter { $0.time <= next?.time ?? .max }.map { Entry(timeline: timeline.id, note: $0) }
        }
    }

    var lastClaim: Note? { entries.last { !$0.note.claim.isEmpty }?.note }

    func successor(of timeline: TimelineID) -> (id: TimelineID, origin: TimelineOrigin)? {
        guard let index = timelines.dropLast().firstIndex(of: timeline) else { return nil }
        return origins[index + 1].map { (timelines[index + 1], $0) }
    }

    func entry(at time: Int64) -> Entry? { entries.prefix(entries.countOfFirst { $0.note.time <= time }).last }

    /// Returns the claim by which the changes under a note count. Changes of other slots belong to moves.
    func claim(of timeline: TimelineID, serial: Int64) -> Claim? {
        guard let index = entries.firstIndex(where: { $0.timeline == timeline && $0.note.serial == serial }) else {
            return nil
        }
        var claim = entries[index].note.claim
        if claim.isEmpty {
            // A primary claims nothing after its start, but keys expire already.
            guard let before = entries[..<index].last(where: { !$0.note.claim.isEmpty })?.note.claim,
                !before.owned.isEmpty,
                let after = entries[index...].first(where: { !$0.note.claim.isEmpty })?.note
            else { return claim }
            // The keys of a move or a recovery arrive before the claim.
            let arrived = after.provenance?.slots { $0 == .recovered || $0.source ?? after.shard != after.shard }
            let kept = before.slots.intersection(after.claim.slots).subtracting(arrived ?? SlotSet())
            return kept.isEmpty ? claim : Claim(owning: kept, epoch: before.epoch)
        }
        // The target of an offer learns of no eviction any more. So these changes count only if the offer fails.
        var undecided = exchange(&claim.offered, with: SlotSet())
        for later in entries[index...]
        where !undecided.isEmpty && (later.timeline == timeline || !later.note.claim.isEmpty) {
            claim.owned.formUnion(undecided.subtracting(later.note.claim.offered).intersection(later.note.claim.slots))
            undecided.formIntersection(later.note.claim.offered)
        }
        return claim
    }
}
