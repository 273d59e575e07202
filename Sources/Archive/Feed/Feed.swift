// Gives all changes of an archive in one order, step by step, while the archive grows (docs/internals/standby.md).
//
// This type waits for the store, and has no clock. The types in `Rules` decide, and do no I/O.

package import ApusArchive
package import ApusCluster
package import ApusCommands
package import ApusLogFormat
internal import ApusProtocol
package import ApusTransactions

/// Thread: one at a time.
package final class Feed {
    package struct Options {
        let table: CommandTable
        let assumedSettings: ReplaySettings
        /// About so much of each shard's log waits in memory for other shards.
        var bufferByteLimit: Int64 = 8 << 20

        /// - Parameter assumedSettings: the settings for a log that does not name its own, such as a log of 1.2.
        package init(_ table: CommandTable, assuming assumedSettings: ReplaySettings = ReplaySettings()) {
            (self.table, self.assumedSettings) = (table, assumedSettings)
        }
    }

    /// One request to S3 returns at most this many names.
    private static let pageLength = 1000
    /// A slow node uploads a note at most so long after the others have passed its time.
    private static let noteMilliseconds: Int64 = 600_000

    package let archive: Archive
    package private(set) var cursor: FeedCursor
    /// Whether the last `fetch` has read all that the next step could use.
    package private(set) var isAtEnd = false
    /// The last time between two uploads of a shard.
    package private(set) var intervalMilliseconds: Int64 = 1000
    /// Lets the feed go on without a shard whose log has ended. Transactions with that shard may then be incomplete. The
    /// reader must pass a limit to `next`.
    package var passesSilentShards = false
    /// The slots of the shards that were passed, and the logical times at which their logs end.
    package private(set) var silentShards: [(slots: SlotSet, time: Int64)] = []
    /// The passed slots whose owners have not uploaded their claims.
    private var unclaimedSlots = SlotSet()
    private let options: Options
    private var ownership: Ownership
    /// The primary of each timeline has run at least until then.
    private var lastTimes: [TimelineID: Int64]
    private var logs: [ShardLog] = []
    private var horizon: Horizon?
    private var obstacle = StepBuilder.Obstacle.horizon
    private var rollbacks: [FeedStep.Rollback] = []
    private var newcomer: ShardHistory.Entry?
    /// The shards whose slots go on without their log, in the order of time.
    private var replacements: [(log: ShardLog, end: Ownership.Replacement)] = []
    /// The next slots that were assigned by hand, or recovered.
    private var reassignment: Ownership.Replacement?
    /// For each position within a tick, the mark of that tick.
    private var earlierMarks: [LogPoint: LogPoint] = [:]
    /// Where the search for the next object of a silent shard goes on.
    private var searchTime: Int64?
    /// Whether an error has left the logs in an unknown state.
    private var mustRewind = true

    /// Begins with the first changes after a cut.
    package convenience init(_ archive: Archive, _ catalog: Catalog, after cut: Cut, _ options: Options) throws {
        try self.init(archive, catalog, at: archive.cursor(after: cut, in: catalog), options)
    }

    package init(_ archive: Archive, _ catalog: Catalog, at cursor: FeedCursor, _ options: Options) throws {
        guard cursor.archiveID == archive.id else { throw ArchiveError("The cursor belongs to another archive.") }
        (self.archive, self.cursor, self.options) = (archive, cursor, options)
        ownership = Ownership(catalog.timelines.mapValues(\.notes), try archive.takeovers())
        lastTimes = catalog.timelines.mapValues(\.lastTime)
    }

    /// Whether the source runs in cluster mode.
    package var isOfCluster: Bool {
        cursor.positions.count > 1
            || cursor.positions.contains { ownership.history(through: $0.next.timeline).lastClaim?.node ?? 0 != 0 }
    }

    /// The time to wait at the end before the next `fetch`, which costs a request.
    package var pauseMilliseconds: Int64 { min(max(intervalMilliseconds / 4, 50), 500) }

    /// Completes the sentence "The feed waits for".
    package var awaited: String {
        switch obstacle {
        case .confirmation(let log):
            "the write quorum of the slots \(Self.text(of: log.history.lastClaim?.claim.slots))"
        case .transaction:
            "the end of a transaction across shards. The slots \(Self.text(of: horizon?.slots)) have the oldest log"
        case .horizon, .overflow:
            "the log of the slots \(Self.text(of: horizon?.slots))"
                + (awaitsFormerOwner ? ". They have a new primary, and the former one has not logged a move" : "")
        }
    }

    /// Whether the log that the feed waits for may never go on. A move whose source is slow looks the same.
    package var awaitsFormerOwner: Bool { wantedLog.map { ownership.hasLaterOwner(than: $0.history) } == true }

    /// Whether a failover has taken back a part of the log before the cursor.
    package var isOnLostBranch: Bool {
        cursor.positions.contains {
            ownership.fork(of: $0.next, from: ownership.history(through: $0.next.timeline)).offset < $0.next.offset
        }
    }

    /// Whether a failover has taken back changes before the cursor, and not only marks.
    package var hasLostChanges: Bool {
        cursor.positions.contains {
            ownership.fork(of: $0.reach, from: ownership.history(through: $0.next.timeline)).offset < $0.reach.offset
        }
    }

    package func seek(to cursor: FeedCursor) {
        assert(cursor.archiveID == archive.id)
        (self.cursor, mustRewind, isAtEnd) = (cursor, true, false)
    }

    /// Notes that the reader has a copy of the data at the cursor, in which some intents are open.
    ///
    /// - Parameter cut: the resolved cut of the copy.
    package func noteCopy(of cut: Cut, openIntents: [TimelineID: Set<TransactionID>]) throws {
        var next = cursor
        next.noteCopy(openIntents: openIntents)
        // A restart or a failover can take back the marks after the last change. The copy loses nothing by that.
        for (index, position) in cursor.positions.enumerated() {
            let route = cut.parts.map(\.route).first { $0.legs.last?.timeline.id == position.next.timeline }
            var reach = position.next
            if let route { reach.offset = try archive.endOfChanges(before: position.next, on: route, options) }
            next.positions[index].reach = reach
        }
        seek(to: next)
    }

    // MARK: Steps

    /// Returns the next step among the objects that were fetched. A step without entries only advances the time.
    ///
    /// - Parameter limit: no step begins after this logical time.
    package func next(through limit: Int64 = .max) throws -> FeedStep? {
        guard !mustRewind, let horizon, cursor.time < limit else { return nil }
        mustRewind = true
        let builder = StepBuilder(logs: logs, horizon: horizon.time)
        let first = logs.compactMap { ($0.ticks.first ?? $0.overflow)?.time }.min() ?? .max
        var end = min(first - 1, horizon.time - 1, limit)
        switch first > limit ? .blocked(.horizon) : try builder.readiness(through: max(first, cursor.time + 1)) {
        case .ready(let time): end = time
        case .blocked(.overflow):
            isAtEnd = false
            return nil
        case .blocked(let cause): obstacle = cause
        }
        let step = end > cursor.time ? try take(through: end, builder) : nil
        if step == nil, isAtEnd, !(passesSilentShards && passSilentShard()) { try requireWayOn() }
        mustRewind = false
        return step
    }

    /// Reads on until the next change, and returns what keeps the feed from getting there.
    package func breakBeforeNextChange() throws -> FeedBreak? {
        do {
            while true {
                if let step = try next() {
                    guard step.entries.isEmpty, step.rollbacks.isEmpty else { return nil }
                } else {
                    guard !isAtEnd else { return nil }
                    try fetch()
                }
            }
        } catch let cause as FeedBreak {
            return cause
        }
    }

    private func take(through end: Int64, _ builder: StepBuilder) throws -> FeedStep {
        let skews = logs.compactMap(\.skew).sorted()
        var next = cursor
        let entries = try builder.take(through: end, placement: &next.placement)
        // After `FeedCursor.listing`, a drained shard without a position would be read again as a new one.
        let drainTime = passesSilentShards ? Int64.min : end
        logs.removeAll { $0.history.entries.last.map { $0.note.claim.isEmpty && $0.note.time <= drainTime } == true }
        (next.time, next.positions) = (end, logs.map(\.position))
        cursor = next
        let keeper = logs.lazy.compactMap { $0.history.entry(at: end) }.first {
            $0.note.definitionsTime > 0 && ($0.note.claim.owned.contains(0) || $0.note.claim.migrating.contains(0))
        }
        return FeedStep(
            rollbacks: exchange(&rollbacks, with: []),
            entries: entries,
            wallTime: max(0, end + (skews.isEmpty ? 0 : skews[(skews.count - 1) / 2])),
            cursor: next,
            definitions: keeper.map { ObjectName(.definitions, of: $0.timeline, at: $0.note.definitionsTime) }
        )
    }

    /// Returns whether the feed goes on without the log that it has waited for.
    private func passSilentShard() -> Bool {
        if let horizon, horizon.lacksOwner {
            silentShards.append((horizon.slots, horizon.time))
            unclaimedSlots.formUnion(horizon.slots)
        } else if let log = wantedLog, !log.isPassed, !log.hasHole, let last = log.history.lastClaim {
            silentShards.append((last.claim.slots, log.readTime))
            log.pass()
        } else {
            return false
        }
        (isAtEnd, obstacle) = (false, .horizon)
        return true
    }

    /// Throws if the log that the next step needs will not come.
    private func requireWayOn() throws {
        if let reassignment, horizon?.time ?? 0 >= reassignment.time, let log = logs.first {
            throw Self.loss(reassignment, at: moment(reassignment.time, log))
        }
        for (log, end) in replacements where log === wantedLog || horizon?.time ?? 0 >= min(end.time, log.readTime) {
            guard end.cause.keepsData || log.hasUnloggedChange else { throw Self.loss(end, at: moment(end.time, log)) }
            throw FeedBreak(
                kind: .unloggedChange,
                time: end.time,
                description:
                    "At \(moment(end.time, log)), the slots \(Self.text(of: end.slots)) of the source have got a change that is not in the log."
            )
        }
        guard let log = wantedLog,
            log.hasHole || log.history.entries.isEmpty || ownership.origin(of: log.timeline) == nil
        else { return }
        // The list of a folder may miss a file that is older than one that it has.
        _ = try list(from: log.readTime, for: [log])
        guard log.nextObjects().isEmpty else { return isAtEnd = false }
        var oldest = Int64.max
        try archive.list("log") { name in
            oldest = name.time
            return false
        }
        throw FeedBreak(
            kind: oldest > log.readTime ? .overtaken : .gap,
            time: log.readTime,
            description: oldest > log.readTime
                ? "The retention has overtaken the cursor: the log after \(moment(log.readTime, log)) is deleted."
                : "The archive has a gap: the log of the slots \(Self.text(of: log.history.lastClaim?.claim.slots)) after \(moment(log.readTime, log)) is missing."
        )
    }

    /// Throws if a copy of a later time would lack data that the source had at the cursor.
    package func requireNoLoss(through time: Int64, in catalog: Catalog) throws {
        guard let loss = ownership.firstLoss(after: cursor.time, through: time) else { return }
        throw Self.loss(loss, at: WallTime(catalog.wallTime(at: loss.time)))
    }

    private static func loss(_ loss: Ownership.Replacement, at moment: WallTime) -> FeedBreak {
        let reason =
            loss.cause == .assigned
            ? "because they were assigned without their keys, by hand or for a recovery"
            : "as after a restart without data or a recovery"
        return FeedBreak(
            kind: .replacedData,
            time: loss.time,
            description: "At \(moment), the slots \(text(of: loss.slots)) of the source have begun anew, \(reason)."
        )
    }

    private func moment(_ time: Int64, _ log: ShardLog) -> WallTime { WallTime(time + (log.skew ?? 0)) }

    package static func text(of slots: SlotSet?) -> String {
        let ranges = (slots ?? SlotSet(0..<slotCount)).description.split(separator: " ")
        return ranges.prefix(5).joined(separator: ", ") + (ranges.count > 5 ? " and more" : "")
    }

    // MARK: Reading the store

    /// Reads further objects. Call it when `next` has returned nil. After an error, both may be called again.
    package func fetch() throws {
        isAtEnd = false
        if exchange(&mustRewind, with: true) { rewind() }
        var hasListedAll = false
        if wantedLog?.nextObjects().isEmpty != false { hasListedAll = try listForWantedLog() }
        newcomer = firstNewcomer
        let (before, isNew) = (logs.map(\.timeline), try admitNewcomer())
        do { try readObjects() } catch is GroupDecoder.UnknownDatabase {
            guard cursor.positions.contains(where: { $0.database == nil }) else {
                throw FeedBreak(
                    kind: .unloggedChange,
                    time: cursor.time,
                    description: "A log of Apus 1.2 does not name the database of a change."
                )
            }
            for (index, position) in cursor.positions.enumerated() where position.database == nil {
                cursor.positions[index].database = try archive.database(at: position.next, time: cursor.time, options)
            }
            return
        } catch let missing as ShardLog.MissingMark {
            guard earlierMarks[missing.start] == nil,
                let mark = try archive.lastMark(before: missing.start, since: cursor.time + 1)
            else { throw missing.damage }
            return earlierMarks[missing.start] = mark
        }
        let passed = passesSilentShards ? unclaimedSlots : SlotSet()
        var horizon = Horizon(of: logs, ownership, after: cursor.time, ignoring: passed)
        if let note = newcomer?.note, case let slots = note.claim.slots.subtracting(isNew ? SlotSet() : passed) {
            horizon.limit(to: note.time, for: slots, lacksOwner: true)
        }
        for (log, end) in replacements { horizon.limit(to: min(end.time, log.readTime), for: horizon.slots) }
        if let reassignment { horizon.limit(to: reassignment.time, for: reassignment.slots) }
        (self.horizon, mustRewind) = (horizon, false)
        isAtEnd = hasListedAll && !isNew && before == logs.map(\.timeline) && wantedLog?.nextObjects().isEmpty != false
    }

    /// Returns the newest logical time of which any shard has uploaded its log.
    package func findEnd() throws -> Int64 {
        try archive.list("log", from: lastTimes.values.reduce(cursor.time, max)) { name in
            lastTimes[name.timeline] = max(lastTimes[name.timeline] ?? 0, name.time)
            return true
        }
        return lastTimes.values.reduce(cursor.time, max)
    }

    /// The log that the next step needs more of.
    private var wantedLog: ShardLog? {
        if case .confirmation(let log) = obstacle { return log }
        return logs.filter { !$0.isDormant(after: cursor.time) }.min { $0.readTime < $1.readTime }
    }

    /// Forgets all that was read after the cursor.
    private func rewind() {
        (rollbacks, obstacle, searchTime) = ([], .horizon, nil)
        logs = cursor.positions.map { former in
            var (position, history) = (former, ownership.history(through: former.next.timeline))
            (position.next, position.reach) = (
                ownership.fork(of: former.next, from: history), ownership.fork(of: former.reach, from: history)
            )
            if position.reach.offset < former.reach.offset, let claim = history.lastClaim {
                let slots = history.entry(at: cursor.time)?.note.claim.slots
                rollbacks.append(
                    FeedStep.Rollback(
                        slots: slots.flatMap { $0.isEmpty ? nil : $0 } ?? claim.claim.slots,
                        time: max(
                            cursor.time,
                            history.entries.first { $0.note.origin == claim.origin && !$0.note.claim.isEmpty }?.note
                                .time ?? 0
                        )
                    )
                )
            }
            return ShardLog(at: position, after: earlierMarks[position.next], time: cursor.time + 1, history, options)
        }
        surveyShards()
    }

    /// Returns false if a shard has another history now, so that the feed was rewound.
    private func adoptNotes() -> Bool {
        ownership.prune(before: cursor.time - Ownership.lateMilliseconds)
        for log in logs {
            let former = exchange(&log.history, with: ownership.history(through: log.timeline))
            guard former.timelines == log.history.timelines else {
                rewind()
                return false
            }
        }
        surveyShards()
        return true
    }

    private func surveyShards() {
        (newcomer, reassignment) = (firstNewcomer, ownership.firstReassignment(after: cursor.time))
        replacements = logs.compactMap { log in ownership.replacement(of: log.history).map { (log, $0) } }.sorted {
            $0.1.time < $1.1.time
        }
    }

    private var firstNewcomer: ShardHistory.Entry? {
        let running = ownership.notes.filter { max(lastTimes[$0] ?? 0, $1.last?.time ?? 0) > cursor.time }.map(\.key)
        return ownership.firstNewcomer(among: running, besides: logs.map(\.history), after: cursor.time)
    }

    /// Begins to read a shard that has got its first slots.
    private func admitNewcomer() throws -> Bool {
        guard let entry = newcomer, case let note = entry.note, note.time < replacements.first?.end.time ?? .max,
            note.time < reassignment?.time ?? .max,
            let mark = try archive.search(
                entry.timeline,
                during: note.time...Int64.max,
                serial: note.serial,
                for: { $0.note?.serial == note.serial }
            ).mark
        else { return false }
        let position = FeedCursor.Position(at: LogPoint(timeline: entry.timeline, offset: mark.offset))
        logs.append(ShardLog(at: position, time: note.time, ownership.history(through: entry.timeline), options))
        surveyShards()
        return true
    }

    /// Returns whether all logs have got all their names.
    private func listForWantedLog() throws -> Bool {
        let (wanted, isSearch) = (wantedLog, searchTime != nil)
        let start =
            logs.filter { !$0.isDormant(after: cursor.time) && $0.nextObjects().isEmpty }.map(\.readTime).min()
            ?? cursor.time
        // The other logs keep no names that lie far ahead.
        let page = try list(from: searchTime ?? start, for: isSearch ? logs.filter { $0 === wanted } : logs)
        let isFound = wanted?.nextObjects().isEmpty == false
        searchTime = isFound || wanted?.hasHole == true ? nil : page.end
        if page.lacksNotes, try readNotes(), !adoptNotes() { return false }
        return isFound ? page.end == nil && !isSearch : searchTime == nil
    }

    /// - Returns: the time at which the page has ended before the last name.
    private func list(from start: Int64, for logs: [ShardLog]) throws -> (end: Int64?, lacksNotes: Bool) {
        var (count, end, lacksNotes) = (0, Int64?.none, false)
        try archive.list("log", from: start) { name in
            guard case .log(_, let serial, _) = name.kind else { return true }
            count += 1
            if count >= Self.pageLength, name.time > start {
                end = name.time
                return false
            }
            lacksNotes = lacksNotes || serial > ownership.lastSerial(of: name.timeline)
            lastTimes[name.timeline] = max(lastTimes[name.timeline] ?? 0, name.time)
            for log in logs { log.add(listed: name) }
            return true
        }
        return (end, lacksNotes)
    }

    /// Returns whether there are new notes.
    private func readNotes() throws -> Bool {
        var (names, notes) = ([ObjectName](), [(note: Note, timeline: TimelineID)]())
        try archive.list("notes", from: max(0, cursor.time - Self.noteMilliseconds)) { name in
            if case .notes(let serial) = name.kind, serial > ownership.lastSerial(of: name.timeline) {
                names.append(name)
            }
            return true
        }
        let takeovers = names.contains { ownership.origin(of: $0.timeline) == nil } ? try archive.takeovers() : nil
        try archive.fetch(names) { name, content in
            notes += try content.get().withBytes(Note.all(in:)).map { ($0, name.timeline) }
            return true
        }
        ownership.add(notes, takeovers)
        return !names.isEmpty
    }

    private func readObjects() throws {
        let wanted = wantedLog
        var due = logs.filter { $0 === wanted || $0.bufferedByteCount < options.bufferByteLimit / 4 }
            .flatMap { log in log.nextObjects().map { (log: log, name: $0) } }[...]
        var notes: [(note: Note, timeline: TimelineID)] = []
        func read(_ content: Bytes?) throws {
            let (log, name) = due.removeFirst()
            if log.skew != nil, name.time > log.readTime { intervalMilliseconds = name.time - log.readTime }
            notes += try log.read(name, content).map { ($0, name.timeline) }
        }
        // The name of an object without bytes says all.
        func skipEmpty() throws { while due.first?.name.range?.isEmpty == true { try read(nil) } }
        try skipEmpty()
        try archive.fetch(due.map(\.name).filter { $0.range?.isEmpty == false }, atOnce: 24) { _, content in
            try content.get().withBytes(read)
            try skipEmpty()
            return true
        }
        if ownership.add(notes) { _ = adoptNotes() }
    }
}
