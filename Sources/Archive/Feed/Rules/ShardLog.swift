// The part of one shard's log that was read, and that no step has taken yet.

internal import ApusArchive
internal import ApusCluster
internal import ApusCommands
internal import ApusProtocol
internal import ApusSystem
internal import ApusTransactions

final class ShardLog {
    /// The groups between two marks.
    struct Tick {
        let start: LogPoint
        let time: Int64
        let wallTime: Int64
        let database: Int?
        /// Nil in a log of 1.2.
        var placement: PlacementRule?
        var groups: [LogGroup] = []
    }

    /// The log begins with the rest of a tick, so it must be read from an earlier mark.
    struct MissingMark: Error {
        let start: LogPoint
        /// The error if there is no such mark.
        let damage: ArchiveError
    }

    var position: FeedCursor.Position
    var history: ShardHistory { didSet { lastClaim = nil } }
    private(set) var ticks: ArraySlice<Tick> = []
    /// All changes before this time were read.
    private(set) var readTime: Int64
    /// The first tick that had no room. From there on, the log is only searched for the ends of earlier transactions.
    private(set) var overflow: Tick?
    private(set) var hasUnloggedChange = false
    /// Whether the feed no longer waits for this log.
    private(set) var isPassed = false
    private var decoder: GroupDecoder
    private let byteLimit: Int64
    /// The objects that were listed, and not read yet.
    private var listed: Set<ObjectName> = []
    private var lastMark: Mark?
    /// The wall clock minus the logical clock, in the last object.
    private var lastSkew: Int64?
    private var confirmedOffset = Int64.max
    /// For each decision among the ticks, when its home has forgotten it.
    private var forgetTimes: [TransactionID: Int64] = [:]
    private var releases: [TransactionID: LogGroup] = [:]
    /// The intents whose release was not read yet.
    private var unreleased: Set<TransactionID>
    private var overflowIntents: Set<TransactionID> = []
    private var lastClaim: (timeline: TimelineID, serial: Int64, claim: Claim, slots: SlotSet)?

    /// - Parameters:
    ///   - mark: the last mark before the position, if that lies within a tick.
    ///   - time: the log before the position has all earlier changes.
    init(
        at position: FeedCursor.Position,
        after mark: LogPoint? = nil,
        time: Int64,
        _ history: ShardHistory,
        _ options: Feed.Options
    ) {
        (self.position, self.history, byteLimit) = (position, history, options.bufferByteLimit)
        decoder = GroupDecoder(
            at: mark ?? position.next,
            database: position.database,
            options.table,
            assuming: options.assumedSettings
        )
        (readTime, unreleased) = (time, position.openIntents)
        advance(to: time)
    }

    var timeline: TimelineID { decoder.point.timeline }
    var bufferedByteCount: Int64 { decoder.endOffset - position.next.offset }
    var skew: Int64? { ticks.first.map { $0.wallTime - $0.time } ?? lastSkew }

    /// Whether the log was read up to a last note after which its primary takes no write.
    func isDormant(after time: Int64) -> Bool {
        guard let last = history.entries.last, last.note.claim.slots == last.note.claim.offered else { return false }
        return last.timeline == timeline
            && (lastMark?.timeline == timeline ? lastMark?.serial == last.note.serial : last.note.time <= time)
    }

    /// Takes the log as complete, with its unconfirmed changes and without the rest of its open transactions.
    func pass() { (isPassed, readTime) = (true, LogicalClock.limit) }

    // MARK: Objects

    func add(listed name: ObjectName) {
        guard !isPassed, let range = name.range,
            history.timelines.drop(while: { $0 != timeline }).contains(name.timeline),
            name.timeline != timeline || range.upperBound > decoder.endOffset || name.time > readTime
        else { return }
        listed.insert(name)
    }

    /// Returns the listed objects that continue the log without a hole.
    func nextObjects(byteLimit: Int = 4 << 20) -> [ObjectName] {
        let own = listed.filter { $0.timeline == timeline }.compactMap { name in
            name.range.map { (name: name, range: $0) }
        }
        var (offset, names) = (decoder.endOffset, [ObjectName]())
        for (name, range) in own.sorted(by: {
            ($0.range.lowerBound, $0.name.time) < ($1.range.lowerBound, $1.name.time)
        }) {
            guard range.lowerBound <= offset, offset - decoder.endOffset < byteLimit, readTime < history.endTime else {
                break
            }
            names.append(name)
            offset = max(offset, range.upperBound)
        }
        return names
    }

    /// A node uploads in order, and a successor first uploads what it has of its parent.
    var hasHole: Bool { !listed.isEmpty && readTime < history.endTime && nextObjects().isEmpty }

    /// - Parameter content: nil for an object without bytes.
    /// - Returns: the notes in the object.
    func read(_ name: ObjectName, _ content: Bytes?) throws -> [Note] {
        guard listed.remove(name) != nil, name.timeline == timeline, case .log(let range, _, let wallTime) = name.kind
        else { return [] }
        assert(range.lowerBound <= decoder.endOffset, "objects are read in their order")
        let (start, end) = (
            decoder.endOffset, min(range.upperBound, history.successor(of: timeline)?.origin.offset ?? .max)
        )
        var notes: [Note] = []
        if start < end, let content {
            do {
                try decoder.decode(content[Int(start - range.lowerBound)..<Int(end - range.lowerBound)]) { item in
                    if case .mark(let mark) = item, let note = mark.note { notes.append(note) }
                    try take(item)
                }
            } catch let damage as ArchiveError where lastMark == nil {
                throw MissingMark(start: position.next, damage: damage)
            }
        }
        lastSkew = wallTime - name.time
        advance(to: name.time)
        return notes
    }

    private func advance(to time: Int64) {
        readTime = min(max(readTime, time), history.successor(of: timeline)?.origin.time ?? history.endTime)
        while let next = history.successor(of: timeline), decoder.endOffset >= next.origin.offset {
            listed = listed.filter { $0.timeline != timeline }
            (decoder, readTime) = (decoder.continued(on: next.id), next.origin.time)
        }
    }

    private func take(_ item: GroupDecoder.Item) throws {
        switch item {
        case .mark(let mark):
            let tick = Tick(
                start: LogPoint(timeline: timeline, offset: max(mark.offset, position.next.offset)),
                time: mark.time,
                wallTime: mark.wallTime,
                database: decoder.database
            )
            let isFull =
                mark.offset - position.next.offset > byteLimit && mark.time > lastMark?.time ?? .max
                && mark.time - (ticks.first?.time ?? mark.time) > StepBuilder.skewMilliseconds
            if overflow == nil, !isFull { ticks.append(tick) } else { overflow = overflow ?? tick }
            lastMark = mark
        case .context(let context):
            let former = confirmedOffset == .max ? lastMark?.offset ?? 0 : confirmedOffset
            confirmedOffset = context.confirmedOffset.map { max($0, former) } ?? .max
            try take(.placement(context.placement))
        case .placement(let rule): if overflow == nil, let last = ticks.indices.last { ticks[last].placement = rule }
        case .forget(let id): if forgetTimes[id] != nil { forgetTimes[id] = lastMark?.time }
        case .unloggedChange: hasUnloggedChange = true
        case .group(let group):
            guard group.end.offset > position.next.offset else { return }
            if let id = group.release { unreleased.remove(id) }
            if let id = group.intent { unreleased.insert(id) }
            if let id = group.release, overflowIntents.remove(id) == nil, group.hasEffect, group.decision == nil {
                releases[id] = group
            }
            guard overflow == nil else {
                if let id = group.intent { overflowIntents.insert(id) }
                return
            }
            guard let last = ticks.indices.last else { throw decoder.damage("a change without a mark") }
            if let id = group.decision { forgetTimes[id] = .max }
            ticks[last].groups.append(group)
        }
    }

    // MARK: Steps

    /// Returns the claim of the shard when it has logged a group, and all slots of that claim.
    func claim(of group: LogGroup) throws -> (claim: Claim, slots: SlotSet) {
        if let lastClaim, lastClaim.timeline == group.end.timeline, lastClaim.serial == group.serial {
            return (lastClaim.claim, lastClaim.slots)
        }
        guard let claim = history.claim(of: group.end.timeline, serial: group.serial) else {
            throw decoder.damage("lost its note \(group.serial)")
        }
        lastClaim = (group.end.timeline, group.serial, claim, claim.slots)
        return try self.claim(of: group)
    }

    /// The new owners have all changes of a shard that has given its slots away.
    func isConfirmed(_ group: LogGroup) -> Bool {
        isPassed || group.end.offset <= confirmedOffset
            || history.entries.last?.note.claim.isEmpty == true && history.lastClaim?.claim.owned.isEmpty == true
    }

    /// All participants of a decision have logged their changes by then.
    func forgetTime(of id: TransactionID) -> Int64 { isPassed ? 0 : forgetTimes[id] ?? .max }

    /// Whether the part of a decided transaction is still to come, from a successor. Without a quorum, it may be lost.
    func awaitsRelease(of id: TransactionID) -> Bool { !isPassed && confirmedOffset != .max && unreleased.contains(id) }

    /// Returns this shard's part of a transaction, unless that was taken before.
    func takeRelease(of id: TransactionID) -> LogGroup? { releases.removeValue(forKey: id) }

    /// Notes that the reader gets a group.
    func noteDelivery(of group: LogGroup) { if group.end.offset > position.reach.offset { position.reach = group.end } }

    func takeTicks(through time: Int64) -> ArraySlice<Tick> {
        let taken = ticks.prefix { $0.time <= time }
        ticks = ticks.count == taken.count ? [] : ticks.dropFirst(taken.count)
        // A slice keeps the earlier elements of its array in memory.
        if ticks.startIndex > ticks.count { ticks = Array(ticks)[...] }
        for tick in taken { for group in tick.groups { if let id = group.decision { forgetTimes[id] = nil } } }
        guard decoder.point.offset >= position.next.offset else { return taken }
        (position.next, position.database) =
            (ticks.first ?? overflow).map { ($0.start, $0.database) } ?? (decoder.point, decoder.database)
        return taken
    }
}
