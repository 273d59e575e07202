// Writes the marks of a primary, follows those that a replica gets, and keeps the log until the `Spooler` takes it.

internal import ApusArchive
internal import ApusArchiveRules
internal import ApusCluster
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

/// Bytes of the log that follow each other, with their marks.
struct Stretch: Sendable {
    var offsets: Range<Int64>
    var blocks: [ChangeBlock] = []
    /// With whether this node has written it.
    var marks: [(mark: Mark, isOwn: Bool)] = []
    /// Whether it continues the stretch before it.
    var continues = true

    /// - Parameter range: within `offsets`.
    /// - Returns: false if bytes are missing.
    func forEachPiece(of range: Range<Int64>, _ body: (Bytes) -> Void) -> Bool {
        guard range.isEmpty || blocks.first?.start ?? .max <= range.lowerBound else { return false }
        for block in blocks {
            let part = range.clamped(to: block.start..<block.start + Int64(block.capacity))
            if !part.isEmpty {
                withExtendedLifetime(block) {
                    body(block.bytes(Int(part.lowerBound - block.start)..<Int(part.upperBound - block.start)))
                }
            }
        }
        return true
    }
}

/// Thread: any. Its lock is taken after that of the log.
final class Marker: ChangeMarker {
    /// The timeline to which the end of the log belongs.
    struct Lineage: Equatable {
        let timeline: TimelineID
        /// See `Mark.history`.
        let history: UInt64
    }

    private struct State {
        var lineage: Lineage?
        /// Set while this node writes the timeline.
        var origin: TimelineOrigin?
        /// The timeline that this node has written before its restart.
        var predecessor: (timeline: TimelineID, end: Int64)?
        /// The timeline that it has followed before a promotion with changes that the log lacks.
        var abandoned: (timeline: TimelineID, end: Int64)?
        var owner: String
        var claim = Claim()
        /// For the next note.
        var node: UInt64 = 0
        var donors: Set<UInt64> = []
        /// Whether the node was promoted, and has begun no timeline since.
        var isPromoted = false
        /// By how much the clock was ahead of the last mark from the primary; nil if its primary has sent none.
        var clockLead: Int64?
        var serial: Int64 = 0
        /// Since when the log lacks a note.
        var noteDueTime: Int64? = 0
        var archivedOffset: Int64 = 0
        var definitionsTime: Int64 = 0
        var stretches: [Stretch] = []
        var takenAt = Clock.steadyMilliseconds()
        var lastFlushTime: Int64 = 0
        var wantsUpload = false
        var isEnding = false
        /// The last `MarkContext.confirmedOffset`.
        var loggedConfirmation: Int64?
        /// Whether the primary whose marks this node has followed owns slots.
        var followsOwner = false

        func ownTimeline(in history: ReplicationHistory) -> TimelineID? {
            origin != nil && lineage?.history == ReplicationHistory.number(of: history.id) ? lineage?.timeline : nil
        }
    }

    /// A disk that stands still for so long, while so many blocks wait, costs a gap and no more memory.
    private static let stall = (milliseconds: Int64(2000), blockCount: 1024)

    private let clock: LogicalClock
    private let databaseCount: Int
    private let context: @Sendable (_ database: Int) -> MarkContext
    /// Asks the archiver to log the due note now, and not at its next tick.
    private let requestTending: @Sendable () -> Void
    /// Tells the thread of the spool that the log grows. No bytes come after a pause without a mark.
    private let didMark: @Sendable () -> Void
    private let spool: @Sendable (ArchiveWait) -> Void
    private let syncSpool: @Sendable (ArchiveWait) -> Void
    /// That of the last mark; 0 if the next bytes need one anyway.
    private let markedTime = Atomic<Int64>(0)
    private let state: Mutex<State>

    init(
        _ clock: LogicalClock,
        owner: String,
        databaseCount: Int,
        context: @escaping @Sendable (_ database: Int) -> MarkContext,
        requestTending: @escaping @Sendable () -> Void,
        didMark: @escaping @Sendable () -> Void,
        spool: @escaping @Sendable (ArchiveWait) -> Void,
        syncSpool: @escaping @Sendable (ArchiveWait) -> Void
    ) {
        (self.clock, self.databaseCount, self.requestTending, self.spool) = (
            clock, databaseCount, requestTending, spool
        )
        (self.context, self.didMark, self.syncSpool) = (context, didMark, syncSpool)
        state = Mutex(State(owner: owner))
    }

    // MARK: For the log

    var isDue: Bool { clock.time() != markedTime.load(ordering: .acquiring) }

    func mark(at offset: Int64, in history: ReplicationHistory, database: Int) -> [UInt8] {
        didMark()
        return state.withLock { state in
            var mark = Mark(of: 0, offset: offset, time: clock.time())
            guard !state.isEnding else { return state.ownTimeline(in: history) == nil ? [] : mark.encoded }
            mark.timeline = state.ownTimeline(in: history) ?? begin(at: mark, in: history, &state)
            if let origin = state.origin, state.noteDueTime.take() != nil {
                state.serial += 1
                mark.note = Note(serial: state.serial, time: mark.time, origin: origin, claim: state.claim)
                mark.note?.owner = state.owner
                mark.note?.node = state.node
                mark.note?.donors = exchange(&state.donors, with: []).sorted()
                mark.note?.definitionsTime = state.definitionsTime
                mark.note?.databaseCount = databaseCount
            }
            (mark.history, mark.serial, mark.archivedOffset) = (
                state.lineage?.history ?? 0, state.serial, state.archivedOffset
            )
            mark.wallTime = clock.wallTime(at: mark.time)
            state.stretches[state.stretches.count - 1].marks.append((mark, true))
            markedTime.store(mark.time, ordering: .releasing)
            let context = context(database)
            state.loggedConfirmation = context.confirmedOffset
            return mark.encoded + context.encoded
        }
    }

    private func begin(at mark: Mark, in history: ReplicationHistory, _ state: inout State) -> TimelineID {
        var origin = TimelineOrigin(offset: mark.offset, time: mark.time)
        if let lineage = state.lineage, history.descends(from: lineage.history) { origin.parent = lineage.timeline }
        (origin.predecessor, origin.predecessorEnd) = state.predecessor.take() ?? (origin.parent, 0)
        if origin.predecessor == origin.parent || origin.parent == 0 {
            origin.predecessorEnd = max(origin.predecessorEnd, origin.offset)
        }
        if let abandoned = state.abandoned.take() {
            (origin.predecessor, origin.predecessorEnd) = abandoned
            assert(origin.isPromotionWithOtherData, "the record of the unlogged changes lies before the first mark")
        }
        // A replica that has lost track of the log would look like the target of a move.
        if exchange(&state.isPromoted, with: false), origin.parent == 0 { state.donors.insert(Note.outsideDonor) }
        let timeline = TimelineID.random(in: 1 ... .max)
        state.lineage = Lineage(timeline: timeline, history: ReplicationHistory.number(of: history.id))
        (state.origin, state.serial, state.archivedOffset, state.noteDueTime) = (origin, 0, 0, 0)
        state.definitionsTime = 0
        requestTending()
        return timeline
    }

    func timeline(at offset: Int64, in history: ReplicationHistory) -> TimelineID {
        guard let lineage = state.withLock({ $0.lineage }) else { return 0 }
        let isUnchanged = offset == history.previousEnd && history.descends(from: lineage.history)
        return isUnchanged || lineage.history == ReplicationHistory.number(of: history.id) ? lineage.timeline : 0
    }

    func didCopy(_ position: DataPosition, in history: ReplicationHistory) {
        guard position.timeline != 0 else { return }
        state.withLock { state in
            state.lineage = Lineage(timeline: position.timeline, history: ReplicationHistory.number(of: history.id))
            state.followsOwner = position.shard != nil
        }
    }

    func didAdd(_ block: ChangeBlock) {
        state.withLock { state in
            let last = state.stretches.count - 1
            if state.stretches[last].blocks.count > Self.stall.blockCount,
                Clock.steadyMilliseconds() - state.takenAt > Self.stall.milliseconds
            {
                state.stretches[last].blocks = []
            }
            state.stretches[last].blocks.append(block)
        }
    }

    func didJump(from end: Int64, to start: Int64) {
        state.withLock { state in
            if let last = state.stretches.indices.last {
                state.stretches[last].offsets = state.stretches[last].offsets.lowerBound..<end
            }
            state.stretches.append(Stretch(offsets: start..<start, continues: false))
            (state.lineage, state.origin, state.predecessor, state.abandoned) = (nil, nil, nil, nil)
        }
    }

    func didLeadWithOtherData(at end: Int64) {
        let followed = state.withLock { $0.lineage?.timeline }
        didJump(from: end, to: end)
        state.withLock { $0.abandoned = followed.map { ($0, end) } }
    }

    func didBranch(at offset: Int64) {
        state.withLock { state in
            state.clockLead = nil
            guard var last = state.stretches.popLast() else { return }
            last.offsets = last.offsets.lowerBound..<max(last.offsets.lowerBound, offset)
            state.stretches += [
                last, Stretch(offsets: offset..<offset, blocks: last.blocks.suffix(1), continues: false),
            ]
        }
    }

    func didRename(_ former: ReplicationHistory, to history: ReplicationHistory) {
        state.withLock { state in
            guard let lineage = state.lineage, lineage.history == ReplicationHistory.number(of: former.id) else {
                return
            }
            state.lineage = Lineage(timeline: lineage.timeline, history: ReplicationHistory.number(of: history.id))
            if state.origin != nil { requireNote(&state) }
        }
    }

    /// A new replica needs a note, and cannot upload for its primary what came before it.
    func didBeginSnapshot() {
        state.withLock { state in
            state.wantsUpload = true
            requireNote(&state)
        }
        // The replica may be promoted before the next tick. Without a mark, it would not know its timeline.
        requestTending()
    }

    func follow(record: Bytes) {
        guard let mark = Mark(record) else { return }
        didMark()
        clock.observe(mark.time)
        markedTime.store(0, ordering: .releasing)
        state.withLock { state in
            // After DEBUG CHANGE-REPL-ID on its primary, a replica keeps the former ID until its next full copy.
            if state.lineage?.timeline != mark.timeline {
                state.lineage = mark.timeline == 0 ? nil : Lineage(timeline: mark.timeline, history: mark.history)
            }
            (state.origin, state.predecessor, state.abandoned) = (nil, nil, nil)
            state.owner = mark.note?.owner ?? state.owner
            state.clockLead = clock.time() - mark.time
            if let note = mark.note { state.followsOwner = !note.claim.owned.isEmpty }
            state.stretches[state.stretches.count - 1].marks.append((mark, false))
        }
    }

    /// Gives the flush a time of its own. Each step moves the clock ahead, so there is at most one per second.
    func willRecordFlush() {
        state.withLock { state in
            guard case let now = clock.time(), now - state.lastFlushTime >= 1000 else { return }
            state.lastFlushTime = now
            clock.observe(now + LogicalClock.step)
        }
    }

    func advanceTime() { clock.observe(clock.time() + LogicalClock.step) }

    func save(_ wait: ArchiveWait) { spool(wait) }
    func sync(_ wait: ArchiveWait) { syncSpool(wait) }

    // MARK: For the archiver

    var owner: String { state.withLock { $0.owner } }

    /// The timeline that this replica gets from its primary.
    var followedTimeline: (id: TimelineID, clockLead: Int64)? {
        state.withLock { state in state.lineage.flatMap { lineage in state.clockLead.map { (lineage.timeline, $0) } } }
    }

    /// The next mark of this primary begins a timeline without ancestors.
    func restart() {
        state.withLock { state in
            guard state.origin != nil else { return }
            (state.lineage, state.origin) = (nil, nil)
            requireNote(&state)
        }
    }

    /// Called on a primary without slots. If it was the replica of a shard with slots, it is not its successor.
    func leaveShard() {
        state.withLock { state in
            guard exchange(&state.followsOwner, with: false), state.origin == nil else { return }
            (state.lineage, state.abandoned) = (nil, nil)
        }
    }

    /// The offset up to which the log calls its changes confirmed; nil if all count.
    var loggedConfirmation: Int64? { state.withLock { $0.loggedConfirmation } }

    /// Continues after a restart.
    func resume(_ lineage: Lineage?, after predecessor: (timeline: TimelineID, end: Int64)?) {
        state.withLock { ($0.lineage, $0.predecessor) = (lineage, predecessor) }
    }

    /// The next mark tells the replicas that no more will come.
    func end() {
        state.withLock { state in
            state.isEnding = true
            requireNote(&state)
        }
    }

    /// The claim is in the log before the next change.
    func adopt(_ claims: ClaimTracker, donors: Set<UInt64>) {
        state.withLock { state in
            state.node = claims.node
            state.isPromoted = (state.isPromoted || claims.isPromoted) && !claims.claim.isEmpty
            state.donors.formUnion(donors)
            if exchange(&state.claim, with: claims.claim) != claims.claim { requireNote(&state) }
        }
    }

    func noteDefinitions(at time: Int64) {
        state.withLock { state in
            state.definitionsTime = time
            requireNote(&state)
        }
    }

    func noteArchived(_ timeline: TimelineID, upTo offset: Int64) {
        state.withLock { if $0.lineage?.timeline == timeline { $0.archivedOffset = max($0.archivedOffset, offset) } }
    }

    /// Returns nil unless this node writes the timeline of the log.
    func ownTimeline(in history: ReplicationHistory) -> (id: TimelineID, origin: TimelineOrigin, needsNote: Bool)? {
        state.withLock { state in
            guard let id = state.ownTimeline(in: history), let origin = state.origin else { return nil }
            return (id, origin, state.noteDueTime != nil)
        }
    }

    /// Returns the log since the last call. The log must be locked.
    ///
    /// - Returns: also the time before which this primary has made no further change and no further note.
    func take(upTo end: Int64, in history: ReplicationHistory) -> (
        stretches: [Stretch], time: Int64?, wantsUpload: Bool
    ) {
        state.withLock { state in
            guard var last = state.stretches.popLast() else { return ([], nil, false) }
            last.offsets = last.offsets.lowerBound..<max(last.offsets.lowerBound, end)
            // A replica runs a mark before it appends its bytes.
            let next = Stretch(
                offsets: end..<end,
                blocks: last.blocks.suffix(1),
                marks: last.marks.filter { $0.mark.offset >= end }
            )
            state.takenAt = Clock.steadyMilliseconds()
            let time = state.ownTimeline(in: history) == nil ? nil : state.noteDueTime ?? clock.time()
            return (exchange(&state.stretches, with: [next]) + [last], time, exchange(&state.wantsUpload, with: false))
        }
    }

    private func requireNote(_ state: inout State) {
        state.noteDueTime = state.noteDueTime ?? clock.time()
        markedTime.store(0, ordering: .releasing)
    }
}

extension LogicalClock {
    /// For a time that has just been.
    func wallTime(at time: Int64) -> Int64 {
        // The thread may lose its processor between the readings of the two clocks.
        while true {
            let (before, wall) = (exactTime(), Clock.unixMilliseconds())
            if exactTime() - before <= 1 { return max(0, time + wall - before) }
        }
    }
}
