// Makes the marks and notes of a primary, and follows them on a replica. It has no lock, clock or file.
//
// It records why a timeline begins, and why the timeline has each slot. For the readers of version 1.3, it also fills
// in the `TimelineOrigin`, the node and the donors.

package import ApusArchive
package import ApusCluster

package struct TimelineWriter: Sendable {
    /// The timeline to which the end of the log belongs.
    package struct Lineage: Equatable, Sendable {
        package let timeline: TimelineID
        /// See `Mark.history`. Under another replication ID, the offsets of the log are not those of the timeline.
        package let history: UInt64

        package init(timeline: TimelineID, history: UInt64) { (self.timeline, self.history) = (timeline, history) }
    }

    package private(set) var lineage: Lineage?
    /// Set while this node writes the timeline.
    package private(set) var origin: TimelineOrigin?
    /// See `Note.owner`.
    package private(set) var owner: String
    /// The logical time since which the log lacks a note; nil if it lacks none.
    package private(set) var noteDueTime: Int64? = 0
    private let databaseCount: Int
    private var serial: Int64 = 0
    private var archivedOffset: Int64 = 0
    private var definitionsTime: Int64 = 0

    /// The beginning of the timeline that this node writes.
    private var beginning = Beginning.otherData
    /// The beginning of the next timeline, unless that timeline continues the `lineage`.
    private var nextBeginning = Beginning.otherData
    /// The shard of the timeline that this node has followed; nil if it is not known, or if the node has led since.
    private var followedShard: ShardID?
    /// Whether the primary whose marks this node has followed owns slots.
    private var followsOwner = false

    private var holdings: Holdings
    /// The claim of the last note; nil until a note of this timeline has owned slots.
    private var notedClaim: Claim?
    /// The slots that the shard has had without a pause, since a note of this timeline or since before the timeline.
    private var keptSlots: SlotSet
    /// The slots whose recovery has ended, which no note says yet.
    private var recoveredSlots = SlotSet()

    /// The timeline that this node has written before its restart.
    private var predecessor: (timeline: TimelineID, end: Int64)?
    /// The timeline that it has followed before a promotion with changes that the log lacks.
    private var abandoned: (timeline: TimelineID, end: Int64)?
    /// The nodes that the next note names as the sources of new slots.
    private var donors: Set<UInt64> = []
    /// Whether the node was promoted, and has begun no timeline since.
    private var isPromoted = false

    package init(owner: String, databaseCount: Int, _ holdings: Holdings) {
        (self.owner, self.databaseCount, self.holdings) = (owner, databaseCount, holdings)
        keptSlots = holdings.shardSlots
    }

    /// Returns nil unless this node writes the timeline of the log.
    package func ownTimeline(in history: UInt64) -> TimelineID? {
        origin != nil && lineage?.history == history ? lineage?.timeline : nil
    }

    // MARK: Writing

    /// Begins a timeline. Its first mark must follow at the same offset.
    ///
    /// - Parameter isOnLineage: whether the log has only bytes of the `lineage` up to this offset.
    package mutating func begin(_ id: TimelineID, at offset: Int64, time: Int64, history: UInt64, isOnLineage: Bool) {
        assert(id != 0 && ownTimeline(in: history) == nil, "a node writes one timeline")
        if let followedShard, followedShard != holdings.shard {
            // The node was promoted before it has copied its new primary.
            (lineage, abandoned, nextBeginning) = (nil, nil, .otherData)
        }
        var origin = TimelineOrigin(offset: offset, time: time)
        beginning = exchange(&nextBeginning, with: .otherData)
        if let end = position(at: offset), isOnLineage { (beginning, origin.parent) = (.continues(end), end.timeline) }
        (origin.predecessor, origin.predecessorEnd) = predecessor.take() ?? (origin.parent, 0)
        if origin.predecessor == origin.parent || origin.parent == 0 {
            origin.predecessorEnd = max(origin.predecessorEnd, origin.offset)
        }
        // A replica that has restarted with such changes cannot tell what else its files lack.
        if isPromoted, abandoned == nil, case .changedOutsideLog = beginning { beginning = .otherData }
        if let abandoned = abandoned.take() {
            (origin.predecessor, origin.predecessorEnd) = abandoned
            assert(origin.isPromotionWithOtherData, "the record of the unlogged changes lies before the first mark")
        }
        // A replica that has lost track of the log would look like the target of a move.
        if exchange(&isPromoted, with: false), origin.parent == 0 { donors.insert(Note.outsideDonor) }
        (lineage, self.origin, followedShard) = (Lineage(timeline: id, history: history), origin, nil)
        (serial, archivedOffset, noteDueTime, definitionsTime, notedClaim) = (0, 0, 0, 0, nil)
    }

    /// Returns the next mark of the timeline that this node writes, with a note if one is due.
    package mutating func mark(at offset: Int64, time: Int64) -> Mark {
        guard let lineage, let origin else { preconditionFailure("a mark belongs to a timeline that has begun") }
        assert(offset >= origin.offset && time >= origin.time, "offsets and times ascend")
        var mark = Mark(of: lineage.timeline, offset: offset, time: time)
        if noteDueTime.take() != nil {
            serial += 1
            var note = Note(serial: serial, time: time, origin: origin, claim: holdings.claim)
            (note.owner, note.definitionsTime, note.databaseCount) = (owner, definitionsTime, databaseCount)
            (note.node, note.donors) = (holdings.node, exchange(&donors, with: []).sorted())
            note.provenance = Provenance(shard: holdings.shard, beginning: beginning, events: takeEvents())
            mark.note = note
        }
        (mark.history, mark.serial, mark.archivedOffset) = (lineage.history, serial, archivedOffset)
        return mark
    }

    /// Returns the causes of the changes of the claim since the last note.
    private mutating func takeEvents() -> [SlotEvent] {
        let (claim, before) = (holdings.claim, notedClaim ?? Claim())
        let gained = claim.owned.subtracting(before.owned)
        let recovered = gained.intersection(recoveredSlots)
        // The notes before a restart or a promotion may lack the last events. With other data, these events are void.
        var open = gained.subtracting(recovered)
        if notedClaim != nil || origin?.parent == 0 { open.subtract(keptSlots) }
        let given = before.slots.subtracting(claim.slots)
        var (events, kept) = ([SlotEvent(recovered, .recovered)], gained.subtracting(recovered))
        for event in holdings.journal.events {
            if case .gave = event.cause {
                events.append(SlotEvent(event.slots.intersection(given), event.cause))
            } else {
                events.append(SlotEvent(event.slots.intersection(open), event.cause))
                kept.subtract(event.slots.subtracting(keptSlots))
            }
        }
        events = (events + [SlotEvent(kept, .kept)]).filter { !$0.slots.isEmpty }
        assert(events.reduce(gained) { $0.subtracting($1.slots) }.isEmpty, "each new slot has a cause")
        recoveredSlots.subtract(recovered)
        keptSlots.formUnion(claim.owned)
        if notedClaim != nil || !gained.isEmpty { notedClaim = claim }
        return events
    }

    package mutating func requireNote(at time: Int64) { noteDueTime = noteDueTime ?? time }

    /// Returns whether a note is needed before the next change.
    package mutating func adopt(_ new: Holdings) -> Bool {
        let former = exchange(&holdings, with: new)
        if new.isPrimary { keptSlots.formIntersection(new.shardSlots) } else { keptSlots = new.shardSlots }
        if new.isPrimary { recoveredSlots.formUnion(former.recoveringSlots.subtracting(new.recoveringSlots)) }
        recoveredSlots.formIntersection(new.isPrimary ? new.shardSlots : SlotSet())
        isPromoted = (isPromoted || new.isPromoted) && !new.claim.isEmpty
        donors.formUnion(new.donors)
        return new.claim != former.claim || new.shard != former.shard && !new.claim.isEmpty
    }

    package mutating func noteDefinitions(at time: Int64) { definitionsTime = time }

    package mutating func noteArchived(_ timeline: TimelineID, upTo offset: Int64) {
        if lineage?.timeline == timeline { archivedOffset = max(archivedOffset, offset) }
    }

    // MARK: What happens to the data

    /// The node has started.
    ///
    /// - Parameters:
    ///   - lineage: the lineage of the loaded files; nil if they have no position in this archive.
    ///   - own: the end of the log that the node has written last.
    package mutating func resume(_ lineage: Lineage?, after own: (timeline: TimelineID, end: Int64)?, hasKeys: Bool) {
        // Other files may have changes that the archive has never seen.
        (self.lineage, predecessor) = (lineage, lineage != nil || !hasKeys ? own : nil)
        nextBeginning = lineage != nil || hasKeys ? .otherData : .empty
    }

    /// This replica has got a mark of its primary.
    package mutating func follow(_ mark: Mark) {
        // After DEBUG CHANGE-REPL-ID on its primary, a replica keeps the former ID until its next full copy.
        if lineage?.timeline != mark.timeline {
            lineage = mark.timeline == 0 ? nil : Lineage(timeline: mark.timeline, history: mark.history)
        }
        (origin, predecessor, abandoned, nextBeginning) = (nil, nil, nil, .otherData)
        guard let note = mark.note else { return }
        (owner, followsOwner, followedShard) = (note.owner, !note.claim.owned.isEmpty, note.shard)
    }

    /// The data of this replica are at this position, before it has got a note.
    package mutating func follow(_ position: DataPosition, history: UInt64) {
        guard position.timeline != 0 else { return }
        lineage = Lineage(timeline: position.timeline, history: history)
        (followedShard, followsOwner) = (position.shard, position.shard != nil)
    }

    /// The log goes on with the same data under another replication ID. Returns whether a note is needed.
    package mutating func rename(history former: UInt64, to history: UInt64) -> Bool {
        guard let lineage, lineage.history == former else { return false }
        self.lineage = Lineage(timeline: lineage.timeline, history: history)
        return origin != nil
    }

    /// The next bytes of the log continue no timeline.
    package mutating func part(for cause: Beginning) {
        (lineage, origin, predecessor, abandoned) = (nil, nil, nil, nil)
        (nextBeginning, keptSlots) = (cause, holdings.shardSlots)
    }

    /// The data have changes that the log up to `end` lacks.
    package mutating func changeOutsideLog(at end: Int64, isPromotion: Bool) {
        let former = position(at: end)
        part(for: former.map { .changedOutsideLog(after: $0) } ?? nextBeginning)
        if isPromotion { abandoned = former.map { ($0.timeline, end) } }
    }

    /// Called on a primary without slots. If it was the replica of a shard with slots, it is not its successor.
    package mutating func leaveShard() {
        guard exchange(&followsOwner, with: false), origin == nil else { return }
        (lineage, abandoned, followedShard, nextBeginning) = (nil, nil, nil, .otherData)
    }

    private func position(at offset: Int64) -> DataPosition? {
        lineage.map { DataPosition(shard: followedShard ?? holdings.shard, timeline: $0.timeline, offset: offset) }
    }
}

/// The slots of a node, as the cluster reports them.
package struct Holdings: Sendable {
    package var claim = Claim()
    package var isPrimary = true
    /// Nil outside a cluster.
    package var shard: ShardID?
    /// The slots of the node or of its primary, also while it claims none.
    package var shardSlots = SlotSet()
    package var journal = SlotJournal()
    /// The slots of the cluster whose data are not back yet.
    package var recoveringSlots = SlotSet()
    /// See `Note.node` and `Note.donors`.
    package var node: UInt64 = 0
    package var donors: Set<UInt64> = []
    /// Whether the node has just got its slots as the replica of their owner, and not by a move.
    package var isPromoted = false
}
