// Tells the feed which timelines make up the history of a shard, which were taken back, and where a history ends.

internal import ApusArchive
internal import ApusCluster

extension Ownership {
    /// A note that a new shard has uploaded so much later than the others their log still counts from its own time.
    static let lateMilliseconds: Int64 = 60_000

    func lastSerial(of timeline: TimelineID) -> Int64 { notes[timeline]?.last?.serial ?? 0 }

    // MARK: The history of a shard

    /// Returns the history that counts for the shard of a timeline: the history of its primary with the best claim.
    ///
    /// Only the epochs can choose between branches, because a deposed primary does not know that it has lost.
    func history(through timeline: TimelineID) -> ShardHistory {
        func rank(_ id: TimelineID) -> (UInt64, Int64, Int64) {
            // A primary that restarts needs no new takeover, because it continues a timeline that has one.
            let takeover = ancestry(of: id).compactMap(takeovers.start).max() ?? 0
            return (notes[id]?.last { !$0.claim.isEmpty }?.claim.epoch ?? 0, takeover, origin(of: id)?.time ?? 0)
        }
        let root = family(of: timeline)
        let family = notes.keys.filter { self.family(of: $0) == root }
        let head =
            family.filter { notes[$0]?.contains { !$0.claim.isEmpty } == true }.max { rank($0) < rank($1) } ?? timeline
        return ShardHistory(
            ancestry(of: head).reversed().map { ($0, notes[$0] ?? []) },
            family: Set(family + [timeline]),
            endTime: origin(of: head).flatMap { takeovers.end(of: head, $0) } ?? .max
        )
    }

    /// Returns the last point of a history that is not after `point`.
    func fork(of point: LogPoint, from history: ShardHistory) -> LogPoint {
        var point = point
        for _ in 0..<notes.count where !history.timelines.contains(point.timeline) {
            guard let origin = origin(of: point.timeline) else { break }
            point = LogPoint(timeline: origin.parent, offset: min(point.offset, origin.offset))
        }
        point.offset = min(point.offset, history.successor(of: point.timeline)?.origin.offset ?? .max)
        return point
    }

    // MARK: Other shards

    /// Returns the first claim after a time of a shard that is not among the known ones.
    ///
    /// - Parameter running: the timelines whose primaries have run after that time.
    func firstNewcomer(among running: [TimelineID], besides known: [ShardHistory], after time: Int64)
        -> ShardHistory.Entry?
    {
        var (seen, found) = (Set(known.flatMap(\.family)), [ShardHistory.Entry]())
        for timeline in running where !seen.contains(timeline) {
            let history = history(through: timeline)
            seen.formUnion(history.family)
            let entries = history.entries.dropFirst(max(0, history.entries.countOfFirst { $0.note.time <= time } - 1))
            let first = entries.first { !$0.note.claim.isEmpty && $0.note.time > time - Self.lateMilliseconds }
            // A primary may upload for a while after it was replaced.
            guard let first, history.endTime > time, replacement(of: history)?.time ?? .max > time else { continue }
            found.append(first)
        }
        return found.min { ($0.note.time, $0.timeline) < ($1.note.time, $1.timeline) }
    }

    /// The end of a history whose slots go on without its log.
    struct Replacement {
        let time: Int64
        let slots: SlotSet
        let cause: Break.Cause
    }

    /// Returns the first claim to slots of a shard by a primary that has neither its log nor got them by a logged move.
    func replacement(of history: ShardHistory) -> Replacement? {
        guard let last = history.lastClaim, let root = history.timelines.first else { return nil }
        // The timelines of a recovered cluster begin before its adoption, and count from their takeovers on.
        let start = history.timelines.compactMap(takeovers.start).reduce(last.origin.time, max)
        let adoption = takeovers.lastAdoption.map(\.time).flatMap { $0 > start ? $0 : nil }
        let own = breaks.filter { $0.former == root && $0.slots.overlaps(last.claim.owned) }
        guard adoption != nil || !own.isEmpty else { return unloggedDrain(of: history) }
        return laterClaims(than: history).compactMap { note, timeline -> Replacement? in
            let known = own.last { $0.note.time <= note.time && family(of: $0.timeline) == family(of: timeline) }
            let cause = note.time >= adoption ?? .max ? .began(.adopted) : known?.cause
            return cause.map { Replacement(time: max(note.time, known?.time ?? 0), slots: last.claim.owned, cause: $0) }
        }.min { $0.time < $1.time }
    }

    /// Finds the end of a shard that has given all its slots away, and has crashed before its spool had the last move.
    ///
    /// A node uploads in order. So the note of a later timeline shows that the former one is complete.
    private func unloggedDrain(of history: ShardHistory) -> Replacement? {
        guard let last = history.entries.last, case let claim = last.note.claim,
            case let slots = claim.slots.subtracting(claim.offered).subtracting(claim.importing), !slots.isEmpty,
            let next = notes.values.compactMap(\.first?.origin).first(where: { $0.predecessor == last.timeline })
        else { return nil }
        let later = notes.filter { !history.family.contains($0.key) }.values.joined()
            .filter { $0.time >= last.note.time && $0.claim.epoch > claim.epoch }
        let end = DataPosition(shard: last.note.shard, timeline: last.timeline, offset: next.predecessorEnd)
        var rest = slots
        return later.sorted { $0.time < $1.time }.first { note in
            rest.subtract(note.provenance?.slots { $0.source != nil } ?? SlotSet())
            return rest.isEmpty
        }.map { Replacement(time: $0.time, slots: slots, cause: .began(.changedOutsideLog(after: end))) }
    }

    /// Returns the first time after `start` at which slots were assigned or recovered. Their former owner may live on.
    func firstReassignment(after start: Int64) -> Replacement? {
        breaks.first { $0.time > start && [.assigned, .recovered].contains($0.cause) }.map {
            Replacement(time: $0.time, slots: $0.slots, cause: $0.cause)
        }
    }

    /// Returns the first break between two times that has lost data.
    func firstLoss(after start: Int64, through end: Int64) -> Replacement? {
        let replacements = Set(notes.keys.map(family)).compactMap { replacement(of: history(through: $0)) }
        // With a writer of 1.2 or 1.3, only the log shows whether a change outside of it has ended a timeline.
        return (replacements + [firstReassignment(after: start)].compactMap { $0 }).filter {
            $0.time > start && $0.time <= end && !$0.cause.keepsData && $0.cause != .began(.unrecorded)
        }.min { $0.time < $1.time }
    }

    /// Whether another shard has slots that this one still owns by its last claim.
    func hasLaterOwner(than history: ShardHistory) -> Bool { !laterClaims(than: history).isEmpty }

    private func laterClaims(than history: ShardHistory) -> [(note: Note, timeline: TimelineID)] {
        guard let last = history.lastClaim else { return [] }
        return notes.filter { !history.family.contains($0.key) }.flatMap { timeline, notes in
            notes.filter { $0.time >= last.time && $0.claim.owned.overlaps(last.claim.owned) }.map { ($0, timeline) }
        }
    }
}
