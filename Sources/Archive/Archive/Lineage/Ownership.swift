// Says where the data of each slot come from, by what the writers have recorded in their notes.
//
// The extraction, the recovery and the audit ask this type through their `Catalog`; the feed has its own.
// A *family* is a timeline without a parent and all that continue it. The oldest timeline names the family.

package import ApusCluster
internal import ApusProtocol

package struct Ownership: Sendable {
    /// Slots go on with data that neither continue the log of their former owner, nor have come from it by a move.
    package struct Break: Sendable {
        package enum Cause: Equatable, Sendable {
            /// The shard has kept its slots, and has begun a timeline with other data.
            case began(Beginning)
            case assigned, recovered

            /// Whether the new data are the former ones with further changes, so that a new copy loses nothing.
            package var keepsData: Bool { if case .began(.changedOutsideLog) = self { true } else { false } }
        }

        package let slots: SlotSet
        package let cause: Cause
        /// The note with which the new owner has claimed the slots, and its timeline.
        package let note: Note
        package let timeline: TimelineID
        /// The time of the note. If the timeline counts only from a later takeover, this is the time of that takeover.
        package let time: Int64
        /// The family that had the slots before.
        package let former: TimelineID
    }

    /// Slots that a note owns, and that the note before it has not owned.
    struct Gain: Sendable {
        let slots: SlotSet
        let note: Note
        let timeline: TimelineID
        /// The time of the note. If the timeline counts only from a later takeover, this is the time of that takeover.
        let time: Int64
    }

    package private(set) var takeovers: Takeovers
    /// The notes of each timeline, in the order of their serials. Each has a provenance, and one cause for each slot.
    package private(set) var notes: [TimelineID: [Note]] = [:]
    /// The oldest first.
    package private(set) var breaks: [Break] = []
    /// The oldest first.
    private(set) var gains: [Gain] = []
    /// The slots that each shard has ever had.
    private(set) var formerSlots: [ShardID?: SlotSet] = [:]
    /// For each shard, its last note in each timeline.
    private(set) var lastNotes: [ShardID?: [TimelineID: Note]] = [:]
    /// The notes of each timeline, as their writers have made them.
    private var written: [TimelineID: [Note]] = [:]

    package init(_ notes: [TimelineID: [Note]] = [:], _ takeovers: Takeovers = Takeovers()) {
        self.takeovers = takeovers
        for (timeline, notes) in notes { for note in notes { insert(note, of: timeline) } }
        trace()
    }

    /// Returns whether any note is new.
    @discardableResult
    package mutating func add(_ notes: [(note: Note, timeline: TimelineID)], _ takeovers: Takeovers? = nil) -> Bool {
        let count = notes.count { insert($0.note, of: $0.timeline) }
        self.takeovers = takeovers ?? self.takeovers
        if count > 0 || takeovers != nil { trace() }
        return count > 0
    }

    /// Keeps the last claim of each timeline before a time, all later notes, and all notes of the sources of later moves.
    package mutating func prune(before time: Int64) {
        let sources = Set(gains.filter { $0.note.time >= time }.flatMap(\.note.events).compactMap(\.cause.source))
        var hasPruned = false
        for (timeline, all) in written where shards(of: timeline).isDisjoint(with: sources) {
            guard let count = all.lastIndex(where: { $0.time < time && !$0.claim.isEmpty }), count > 0 else { continue }
            (written[timeline], hasPruned) = (Array(all.dropFirst(count)), true)
        }
        if hasPruned { trace() }
    }

    // MARK: Timelines

    package func origin(of timeline: TimelineID) -> TimelineOrigin? { notes[timeline]?.first?.origin }
    package func beginning(of timeline: TimelineID) -> Beginning? { notes[timeline]?.first?.provenance?.beginning }

    /// The shards to which the primary of a timeline has belonged. A drained primary can join a new one.
    package func shards(of timeline: TimelineID) -> Set<ShardID> {
        Set(notes[timeline]?.lazy.compactMap(\.provenance?.shard) ?? [])
    }

    /// The timeline and those that it continues, the oldest last. The archive may lack the notes of the oldest.
    package func ancestry(of timeline: TimelineID) -> [TimelineID] {
        let line = sequence(first: timeline) { id -> TimelineID? in
            if case .continues(let position) = beginning(of: id) { position.timeline } else { nil }
        }
        return Array(line.prefix(notes.count + 1))
    }

    package func family(of timeline: TimelineID) -> TimelineID { ancestry(of: timeline).last ?? timeline }

    // MARK: Following the slots

    @discardableResult
    private mutating func insert(_ note: Note, of timeline: TimelineID) -> Bool {
        let index = written[timeline]?.countOfFirst { $0.serial < note.serial } ?? 0
        guard written[timeline]?.dropFirst(index).first?.serial != note.serial else { return false }
        written[timeline, default: []].insert(note, at: index)
        return true
    }

    /// For each family, the slots that it has got last, and the note that has got the newest of them.
    private typealias Holders = [TimelineID: (slots: SlotSet, note: Note)]

    /// Goes through all notes in the order of time.
    private mutating func trace() {
        let legacy = LegacyNotes(written)
        notes = Dictionary(uniqueKeysWithValues: written.keys.map { ($0, legacy.translated($0)) })
        (gains, breaks, formerSlots, lastNotes) = ([], [], [:], [:])
        // The clock of a writer that takes the archive over may be behind that of the former one.
        let order = notes.flatMap { id, notes in
            let start = takeovers.start(of: id) ?? 0
            return notes.enumerated().map { (max($1.time, start), $1.origin.time, $1.origin.offset, id, $0) }
        }
        var holders = Holders()
        for (time, _, _, timeline, index) in order.sorted(by: <) {
            guard let note = notes[timeline].map({ withOneCause($0[index], holders) }) else { continue }
            notes[timeline]?[index] = note
            lastNotes[note.shard, default: [:]][timeline] = note
            formerSlots[note.shard, default: SlotSet()].formUnion(note.claim.slots.subtracting(note.claim.importing))
            let before = index == 0 ? nil : notes[timeline]?[index - 1].claim.owned
            let gain = Gain(
                slots: note.claim.owned.subtracting(before ?? SlotSet()),
                note: note,
                timeline: timeline,
                time: time
            )
            guard !gain.slots.isEmpty else { continue }

            gains.append(gain)
            breaks += holders.keys.sorted().flatMap { breaks(of: gain, from: $0, holders) }
            for former in holders.keys { holders[former]?.slots.subtract(gain.slots) }
            var own = holders[family(of: timeline)]?.slots ?? SlotSet()
            own.formUnion(gain.slots)
            holders[family(of: timeline)] = (own, note)
        }
        assert(holders.values.reduce(0) { $0 + $1.slots.count } <= slotCount, "each slot has one holder")
    }

    /// Chooses between the two events of a kept slot. The second event counts unless an earlier note has it.
    private func withOneCause(_ note: Note, _ holders: Holders) -> Note {
        guard var provenance = note.provenance, case var kept = provenance.slots(where: { $0 == .kept }), !kept.isEmpty
        else { return note }
        for (index, event) in provenance.events.enumerated() where event.cause != .kept {
            var noted = formerSlots[note.shard] ?? SlotSet()
            // The slots have come back from the shard that still holds them.
            for holder in holders.values where holder.note.shard == event.cause.source { noted.subtract(holder.slots) }
            provenance.events[index].slots.subtract(noted.intersection(kept))
            kept.subtract(provenance.events[index].slots)
        }
        provenance.events = (provenance.events.filter { $0.cause != .kept } + [SlotEvent(kept, .kept)]).filter {
            !$0.slots.isEmpty
        }
        var note = note
        note.provenance = provenance
        return note
    }

    /// Returns the breaks among the slots of a gain that the family `former` has had last.
    private func breaks(of gain: Gain, from former: TimelineID, _ holders: Holders) -> [Break] {
        guard let (held, last) = holders[former], held.overlaps(gain.slots), let provenance = gain.note.provenance
        else { return [] }
        let (slots, own, isSameShard) = (
            held.intersection(gain.slots), family(of: gain.timeline), gain.note.shard == last.shard
        )
        var causes = [(provenance.slots { $0 == .recovered }, Break.Cause.recovered)]
        if own != former {
            causes.append((provenance.slots { $0 == .assigned }, .assigned))
            // The note that explains a slot may be deleted.
            var kept = isSameShard ? slots.subtracting(provenance.slots { _ in true }) : SlotSet()
            kept.formUnion(provenance.slots { $0 == .kept })
            // A primary that restarts with an old nodes.conf may claim slots that its family has given away.
            if isSameShard || holders[own] == nil, let beginning = parting(of: gain, from: former, last) {
                causes.append((kept, .began(beginning)))
            }
        }
        return causes.filter { $0.0.overlaps(slots) }.map {
            Break(
                slots: $0.intersection(slots),
                cause: $1,
                note: gain.note,
                timeline: gain.timeline,
                time: gain.time,
                former: former
            )
        }
    }

    /// Returns why the data of a timeline differ from the data of another family; nil if missing notes may still join the two.
    ///
    /// - Parameter last: the note with which that family has last got slots.
    private func parting(of gain: Gain, from former: TimelineID, _ last: Note) -> Beginning? {
        // Two timelines can begin within one step of the clock.
        func isLater(_ origin: TimelineOrigin) -> Bool {
            (origin.time, origin.offset) > (last.origin.time, last.origin.offset)
        }
        guard isLater(gain.note.origin) else { return nil }
        var (root, change) = (family(of: gain.timeline), Beginning?.none)
        for _ in 0..<notes.count where root != former {
            guard case .changedOutsideLog(let position) = beginning(of: root) else { break }
            (root, change) = (family(of: position.timeline), change ?? beginning(of: root))
        }
        guard root != former else { return change }
        // The data may come from an older family than the former owner's, as with old files.
        if let origin = origin(of: root) { return isLater(origin) ? beginning(of: root) : .otherData }
        return family(of: gain.note.origin.predecessor) == former ? .otherData : change
    }
}

extension Note {
    package var shard: ShardID? { provenance?.shard }
    package var events: [SlotEvent] { provenance?.events ?? [] }
}
