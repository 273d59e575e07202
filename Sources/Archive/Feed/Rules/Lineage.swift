// The notes of all timelines. They tell which timelines make up the history of a shard, and which were taken back.

internal import ApusArchive
internal import ApusCluster

struct Lineage {
    /// A note that a new shard has uploaded so much later than the others their log still counts from its own time.
    private static let lateMilliseconds: Int64 = 60_000
    /// No target of a move takes so long to learn that it has won.
    private static let handOverMilliseconds: Int64 = 3_600_000

    var takeovers = Takeovers()
    /// In the order of their serials.
    private var notes: [TimelineID: [Note]] = [:]
    /// The primary of each timeline has run at least until then.
    private var lastTimes: [TimelineID: Int64] = [:]

    func lastSerial(of timeline: TimelineID) -> Int64 { notes[timeline]?.last?.serial ?? 0 }
    func origin(of timeline: TimelineID) -> TimelineOrigin? { notes[timeline]?.first?.origin }

    /// Returns whether the note is new.
    @discardableResult
    mutating func add(_ note: Note, of timeline: TimelineID) -> Bool {
        let index = notes[timeline]?.countOfFirst { $0.serial < note.serial } ?? 0
        guard notes[timeline]?.dropFirst(index).first?.serial != note.serial else { return false }
        notes[timeline, default: []].insert(note, at: index)
        noteLife(of: timeline, until: note.time)
        return true
    }

    mutating func noteLife(of timeline: TimelineID, until time: Int64) {
        lastTimes[timeline] = max(lastTimes[timeline] ?? 0, time)
    }

    /// Keeps the last claim of each timeline well before a time, and all later notes.
    mutating func prune(before time: Int64) {
        notes = notes.mapValues { all in
            Array(all.dropFirst(all.lastIndex { $0.time < time - Self.lateMilliseconds && !$0.claim.isEmpty } ?? 0))
        }
    }

    // MARK: The history of a shard

    /// The timeline and its ancestors, the oldest last.
    private func ancestry(of timeline: TimelineID) -> [TimelineID] {
        Array(sequence(first: timeline) { origin(of: $0)?.parent }.prefix(notes.count + 1).prefix { $0 != 0 })
    }

    /// Returns the history that counts for the shard of a timeline: that of its primary with the best claim.
    func history(through timeline: TimelineID) -> ShardHistory {
        func rank(_ id: TimelineID) -> (UInt64, Int64, Int64) {
            // A primary that restarts needs no new takeover, because it continues a timeline that has one.
            let takeover = ancestry(of: id).compactMap(takeovers.start).max() ?? 0
            return (notes[id]?.last { !$0.claim.isEmpty }?.claim.epoch ?? 0, takeover, origin(of: id)?.time ?? 0)
        }
        let root = ancestry(of: timeline).last
        let family = notes.keys.filter { ancestry(of: $0).last == root }
        let head =
            family.filter { notes[$0]?.contains { !$0.claim.isEmpty } == true }.max { rank($0) < rank($1) } ?? timeline
        return ShardHistory(
            ancestry(of: head).reversed().map { ($0, notes[$0] ?? []) },
            family: Set(family + [timeline]),
            nodes: Set(family.compactMap { notes[$0]?.last?.node }),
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
    func firstNewcomer(besides known: [ShardHistory], after time: Int64) -> ShardHistory.Entry? {
        var (seen, found) = (Set(known.flatMap(\.family)), [ShardHistory.Entry]())
        for (timeline, lastTime) in lastTimes where lastTime > time && !seen.contains(timeline) {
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

    /// Returns the first claim to slots of a shard by a primary that has neither its log nor got them by a move.
    func replacement(of history: ShardHistory) -> Note? {
        guard let last = history.lastClaim else { return nil }
        let adoption = takeovers.lastAdoption.map(\.time).flatMap { $0 > last.origin.time ? $0 : nil }
        let rivals = laterClaims(than: history).filter { note in
            let isSameServer =
                note.node == last.node && (note.node != 0 || note.claim.epoch == 0 && last.claim.epoch == 0)
            // Two timelines can begin within one step of the clock.
            let isLater = (note.origin.time, note.origin.offset) > (last.origin.time, last.origin.offset)
            return note.donors.contains(Note.outsideDonor) || note.time >= adoption ?? .max
                || isLater && (isSameServer || history.family.contains(note.origin.predecessor))
        }
        return rivals.min { $0.time < $1.time }
    }

    /// Returns the first replacement between two times that has not come from a change outside the log.
    func firstLoss(after start: Int64, through end: Int64) -> (slots: SlotSet, note: Note)? {
        var (seen, losses) = (Set<TimelineID>(), [(slots: SlotSet, note: Note)]())
        for timeline in notes.keys where !seen.contains(timeline) {
            let history = history(through: timeline)
            seen.formUnion(history.family)
            guard let last = history.lastClaim, let note = replacement(of: history), note.time > start,
                note.time <= end, !note.origin.isPromotionWithOtherData
            else { continue }
            let isAdopted = takeovers.lastAdoption.map { $0.time > start && $0.time <= note.time } == true
            if note.origin.predecessor != 0 || note.donors.contains(Note.outsideDonor) || isAdopted {
                losses.append((last.claim.owned, note))
            }
        }
        return losses.min { $0.note.time < $1.note.time }
    }

    /// Whether another shard has slots that this one still owns by its last claim.
    func hasLaterOwner(than history: ShardHistory) -> Bool { !laterClaims(than: history).isEmpty }

    private func laterClaims(than history: ShardHistory) -> [Note] {
        guard let last = history.lastClaim else { return [] }
        return notes.filter { !history.family.contains($0.key) }.values.joined().filter {
            $0.time >= last.time && $0.claim.owned.overlaps(last.claim.owned)
        }
    }

    /// Whether a note has slots from a shard that has not uploaded its own claim to them.
    func lacksDonor(of note: Note) -> Bool {
        guard !note.donors.isEmpty, !note.donors.contains(Note.outsideDonor) else { return false }
        // A drained node may go on with its timeline under a new id.
        let lastNotes = notes.values.lazy.compactMap { $0.last { $0.node == 0 || note.donors.contains($0.node) } }
        return !lastNotes.contains { !$0.claim.isEmpty || $0.time > note.time - Self.handOverMilliseconds }
    }
}
