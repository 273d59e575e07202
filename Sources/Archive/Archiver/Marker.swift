// Connects the change log with the `TimelineWriter`, and keeps the log until the `Spooler` takes it.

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
    /// The lineage of the full copy that it follows. The primary may log no mark for a long time.
    var copiedLineage: TimelineWriter.Lineage?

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
    private struct State {
        var writer: TimelineWriter
        /// By how much the clock was ahead of the last mark from the primary; nil if its primary has sent none.
        var clockLead: Int64?
        var stretches: [Stretch] = []
        var takenAt = Clock.steadyMilliseconds()
        var lastFlushTime: Int64 = 0
        var wantsUpload = false
        var isEnding = false
        /// The last `MarkContext.confirmedOffset`.
        var loggedConfirmation: Int64?

        func ownTimeline(in history: ReplicationHistory) -> TimelineID? { writer.ownTimeline(in: history.number) }

        mutating func jump(from end: Int64, to start: Int64) {
            if let last = stretches.indices.last { stretches[last].offsets = stretches[last].offsets.lowerBound..<end }
            stretches.append(Stretch(offsets: start..<start, continues: false))
        }
    }

    /// A disk that stands still for so long, while so many blocks wait, costs a gap and no more memory.
    private static let stall = (milliseconds: Int64(2000), blockCount: 1024)

    private let clock: LogicalClock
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
        _ writer: TimelineWriter,
        context: @escaping @Sendable (_ database: Int) -> MarkContext,
        requestTending: @escaping @Sendable () -> Void,
        didMark: @escaping @Sendable () -> Void,
        spool: @escaping @Sendable (ArchiveWait) -> Void,
        syncSpool: @escaping @Sendable (ArchiveWait) -> Void
    ) {
        (self.clock, self.requestTending, self.spool) = (clock, requestTending, spool)
        (self.context, self.didMark, self.syncSpool) = (context, didMark, syncSpool)
        state = Mutex(State(writer: writer))
    }

    // MARK: For the log

    var isDue: Bool { clock.time() != markedTime.load(ordering: .acquiring) }

    func mark(at offset: Int64, in history: ReplicationHistory, database: Int) -> [UInt8] {
        didMark()
        return state.withLock { state in
            let (time, isOwn) = (clock.time(), state.ownTimeline(in: history) != nil)
            guard !state.isEnding else { return isOwn ? Mark(of: 0, offset: offset, time: time).encoded : [] }
            if !isOwn {
                let isOnLineage = state.writer.lineage.map { history.descends(from: $0.history) } == true
                state.writer.begin(
                    .random(in: 1 ... .max),
                    at: offset,
                    time: time,
                    history: history.number,
                    isOnLineage: isOnLineage
                )
                requestTending()
            }
            var mark = state.writer.mark(at: offset, time: time)
            mark.wallTime = clock.wallTime(at: mark.time)
            state.stretches[state.stretches.count - 1].marks.append((mark, true))
            markedTime.store(mark.time, ordering: .releasing)
            let context = context(database)
            state.loggedConfirmation = context.confirmedOffset
            return mark.encoded + context.encoded
        }
    }

    func timeline(at offset: Int64, in history: ReplicationHistory) -> TimelineID {
        guard let lineage = state.withLock({ $0.writer.lineage }) else { return 0 }
        let isUnchanged = offset <= history.previousEnd && history.descends(from: lineage.history)
        return isUnchanged || lineage.history == history.number ? lineage.timeline : 0
    }

    func didCopy(_ position: DataPosition, in history: ReplicationHistory) {
        state.withLock { state in
            state.writer.follow(position, history: history.number)
            state.stretches[state.stretches.count - 1].copiedLineage = state.writer.lineage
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
            state.jump(from: end, to: start)
            state.writer.part(for: .otherData)
        }
    }

    func didChangeOutsideLog(at end: Int64, isPromotion: Bool) {
        state.withLock { state in
            state.jump(from: end, to: end)
            state.writer.changeOutsideLog(at: end, isPromotion: isPromotion)
        }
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
        state.withLock { if $0.writer.rename(history: former.number, to: history.number) { requireNote(&$0) } }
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
            state.writer.follow(mark)
            state.clockLead = clock.time() - mark.time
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

    var owner: String { state.withLock { $0.writer.owner } }

    /// The timeline that this replica gets from its primary.
    var followedTimeline: (id: TimelineID, clockLead: Int64)? {
        state.withLock { state in
            state.writer.lineage.flatMap { lineage in state.clockLead.map { (lineage.timeline, $0) } }
        }
    }

    /// The next mark of this primary begins a timeline without ancestors.
    func restart() {
        state.withLock { state in
            guard state.writer.origin != nil else { return }
            state.writer.part(for: .adopted)
            requireNote(&state)
        }
    }

    func leaveShard() { state.withLock { $0.writer.leaveShard() } }

    /// The offset up to which the log calls its changes confirmed; nil if all count.
    var loggedConfirmation: Int64? { state.withLock { $0.loggedConfirmation } }

    /// Continues after a restart.
    func resume(_ lineage: TimelineWriter.Lineage?, after own: (timeline: TimelineID, end: Int64)?, hasKeys: Bool) {
        state.withLock { $0.writer.resume(lineage, after: own, hasKeys: hasKeys) }
    }

    /// The next mark tells the replicas that no more will come.
    func end() {
        state.withLock { state in
            state.isEnding = true
            requireNote(&state)
        }
    }

    /// The claim is in the log before the next change.
    func adopt(_ holdings: Holdings) { state.withLock { if $0.writer.adopt(holdings) { requireNote(&$0) } } }

    func noteDefinitions(at time: Int64) {
        state.withLock { state in
            state.writer.noteDefinitions(at: time)
            requireNote(&state)
        }
    }

    func noteArchived(_ timeline: TimelineID, upTo offset: Int64) {
        state.withLock { $0.writer.noteArchived(timeline, upTo: offset) }
    }

    /// Returns nil unless this node writes the timeline of the log.
    func ownTimeline(in history: ReplicationHistory) -> (id: TimelineID, origin: TimelineOrigin, needsNote: Bool)? {
        state.withLock { state in
            guard let id = state.ownTimeline(in: history), let origin = state.writer.origin else { return nil }
            return (id, origin, state.writer.noteDueTime != nil)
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
            let time = state.ownTimeline(in: history) == nil ? nil : state.writer.noteDueTime ?? clock.time()
            return (exchange(&state.stretches, with: [next]) + [last], time, exchange(&state.wantsUpload, with: false))
        }
    }

    private func requireNote(_ state: inout State) {
        state.writer.requireNote(at: clock.time())
        markedTime.store(0, ordering: .releasing)
    }
}

extension ReplicationHistory {
    fileprivate var number: UInt64 { Self.number(of: id) }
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
