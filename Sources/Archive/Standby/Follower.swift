// Reads the archive of the source, and turns it into the first copy and into batches.

internal import ApusAdmin
internal import ApusArchive
internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusExtraction
internal import ApusFeed
internal import ApusLink
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import ApusSystem
internal import ApusTransactions

/// Thread: the standby's.
final class Follower {
    enum Outcome {
        case hasMore
        /// The standby has all that the archive offers at present.
        case isAtEnd
        case isAtLimit
    }

    private struct LogReporter: Reporter {
        let log: Log

        func note(_ text: String) { log.notice("The copy of the source: \(text)") }
        func update(_ progress: Progress) {}
    }

    private static let adviceAfterYield =
        "When that side takes writes and reports no lost data, it has all keys, and `apus cluster standby --force` copies them."

    /// See `Intake.conclude`.
    var remark: String?
    private let data: LocalData
    private var intake = Intake(at: Clock.steadyMilliseconds())
    private var feed: Feed?
    private var isOfCluster = false
    /// The settings with which the feed was opened.
    private var settings = ArchiveSettings()
    /// The cursor of the records from which the feed has gone on. Only steps without changes were left out since.
    private var base: FeedCursor?
    /// A step that was taken from the feed, and is in no batch yet.
    private var held: FeedStep?
    private var definitions: (due: ObjectName?, applied: ObjectName?)
    /// After a copy, the transactions of which it may have only a part.
    private var openIntents: Set<TransactionID>?
    /// Set while this standby waits for a copy that the source is making itself.
    private var sourceCopy: SourceCopy?
    /// The own archive can restore this logical time.
    private var archivedTime: Int64 = 0

    init(_ data: LocalData) { self.data = data }

    /// Whether the keys of a copy are there, and only the rest of its open transactions is missing.
    var isEndingCopy: Bool { openIntents != nil }
    var pauseMilliseconds: Int64 { feed?.pauseMilliseconds ?? 250 }

    func open(_ url: String) throws -> ArchiveReader {
        let configuration = data.node.currentConfiguration
        let settings = configuration.foreignArchive(at: url)
        guard !configuration.isOwnArchive(url) else {
            throw ArchiveError("standby-of names the own archive-url. A standby needs an archive of its own, or none.")
        }
        var reader = try ArchiveReader(settings, listsAll: false, attemptCount: 2, LogReporter(log: data.node.log))
        let folder = configuration.cold.tierFolder
        reader.space.folder = folder.hasPrefix("/") ? folder : "\(configuration.directory)/\(folder)"
        return reader
    }

    /// Whether the own archive ends after the beginning of the last copy. A former source follows it from its end, and
    /// would stop at the loss that has caused the copy. The yield reports an archive that cannot be read.
    func hasArchivedCopy() throws -> Bool {
        guard case let start = try data.state().progress.leadTime, archivedTime <= start else { return true }
        let (settings, reporter) = (data.node.currentConfiguration.archive, LogReporter(log: data.node.log))
        let end = try? ArchiveReader(settings, listsAll: false, attemptCount: 1, reporter).logicalTime(of: .latest)
        archivedTime = end ?? archivedTime
        return end ?? .max > start
    }

    /// The directive counts if it names the same archive, because that may have moved.
    private func openFeed(_ progress: StandbyProgress) throws -> Feed {
        guard let cursor = progress.cursor else { throw ArchiveError("The standby has no cursor.") }
        let configuration = data.node.currentConfiguration
        if case let named = configuration.standby.url, !named.isEmpty, named != progress.url {
            let reader = configuration.sharesSettings ? try open(named) : try? open(named)
            if let reader, reader.archiveID == cursor.archiveID {
                try data.commit { $0.progress.url = named }
                return try reader.feed(at: cursor)
            }
            guard !configuration.sharesSettings else {
                throw ArchiveError("standby-of names another archive than \(progress.url), from which the data are.")
            }
        }
        return try open(progress.url).feed(at: cursor)
    }

    // MARK: Copying

    /// Replaces the data. The old data stay until the first shard of the source was rebuilt.
    ///
    /// - Parameters:
    ///   - limit: for the later time that serves if the source was copying at the wanted time.
    ///   - note: for a side that gets a new source.
    func copy(from url: String, _ wanted: CopyTime, within limit: ApplyLimit = ApplyLimit(), note: Term? = nil) throws {
        (feed, held, openIntents, definitions) = (nil, nil, nil, (nil, nil))
        var reader = try open(url)
        let (time, wallTime) = try skipSourceCopy(from: wanted.moment(in: reader), in: reader, within: limit)
        if case .firstAfter = wanted, let cursor = try data.state().progress.cursor {
            try reader.requireNoLoss(after: cursor, through: time)
        }
        let fixedTime: Int64 = if case .newest = wanted { 0 } else { time }
        guard try fixedTime == 0 || reader.archiveID == data.state().progress.cursor?.archiveID ?? reader.archiveID
        else {
            throw ArchiveError("\(url) has another archive than that from which the data are.")
        }
        let start = try reader.feed(after: time)
        isOfCluster = start.isOfCluster
        let loader = CopyLoader(into: data, isOfCluster: isOfCluster) { [self] in
            try empty(for: url, at: fixedTime, note)
        }
        let feed: Feed
        do { feed = try reader.copy(at: time) { try loader.load($0) } } catch is PartialCopy {
            sourceCopy = SourceCopy(from: sourceCopy?.start ?? time, through: start.cursor)
            return try copy(from: url, wanted, within: limit, note: note)
        }
        sourceCopy = nil
        let batch = StandbyBatch(after: try data.state(), data.target(forSourceCluster: true))
        try data.commit(batch, patienceMilliseconds: LocalData.patienceMilliseconds) {
            ($0.progress.cursor, $0.progress.wallTime) = (feed.cursor, wallTime)
        }
        (self.feed, base, openIntents) = (feed, feed.cursor, feed.cursor.openIntents)
        intake = Intake(at: Clock.steadyMilliseconds())
        definitions.due = reader.definitions(at: time)
    }

    /// Throws if the newest copy would end at the loss at which the standby has stopped, and so change nothing.
    func requireTimeAfterLoss(in url: String, within limit: ApplyLimit) throws {
        guard case let state = try data.state(), state.fault.isEmpty, let cursor = state.progress.cursor,
            case let reader = try open(url), reader.archiveID == cursor.archiveID,
            let loss = try? reader.feed(at: cursor).breakBeforeNextChange(), loss.kind != .unloggedChange,
            try CopyTime.newest(limit).moment(in: reader).time <= loss.time
        else { return }
        throw ArchiveError("\(loss) \(Region.noLaterTime) Try again when the source has uploaded a base.")
    }

    /// Returns the first moment that does not lie in the known copy of the source. Throws while there is none.
    private func skipSourceCopy(from wanted: CopyTime.Moment, in reader: ArchiveReader, within limit: ApplyLimit) throws
        -> CopyTime.Moment
    {
        guard var known = sourceCopy.take(), known.mayInclude(wanted.time, of: reader) else { return wanted }
        // If the search fails, a retry must not rebuild the same partial data. A later time may lie beyond the failure.
        if wanted.time == known.start { sourceCopy = known }
        let end = try known.findEnd(in: reader, within: limit)
        sourceCopy = known
        guard let end else { throw PartialCopy() }
        return end < wanted.time ? wanted : try CopyTime.firstAfter(end).moment(in: reader)
    }

    private func empty(for url: String, at time: Int64, _ note: Term?) throws {
        // Rebuilding the first shard takes long, and a successor that has begun meanwhile makes the copy, too.
        guard data.node.core.conditions.current.slotMap.map({ $0.isPrimary && $0.isMine(0) }) != false else {
            throw ArchiveError("This node does not serve slot 0.")
        }
        data.node.log.notice("The standby copies all data of \(url)")
        var batch = StandbyBatch(after: try data.state(), data.target(forSourceCluster: true))
        try batch.add(["FLUSHALL"], in: 0)
        try data.commit(batch, skipsAhead: true, patienceMilliseconds: LocalData.patienceMilliseconds) {
            let now = data.node.storage.logicalClock.time()
            $0.beginCopy(from: url, at: time, identity: .random(in: 1 ... .max), now: now, note: note)
        }
        try data.patiently {
            try data.announce(source: url)
            try [StandbyBatch.indexRemoval, ["FUNCTION".requestBytes, "FLUSH".requestBytes]].forEach(data.run)
            try data.saveRoleSoon()
        }
    }

    /// The feed leaves out the changes that a failover has taken back. So only a copy gives a time before that failover.
    ///
    /// - Returns: the limit for the rest.
    func copyIfTakenBack(_ limit: ApplyLimit) throws -> ApplyLimit {
        guard min(limit.wallTime, limit.logicalTime) < .max else { return limit }
        let url = try data.state().progress.url
        let reader = try open(url)
        let time = try CopyTime.newest(limit).moment(in: reader).time
        guard try reader.feed(after: time).isOnLostBranch else { return limit }
        try copy(from: url, .notAfter(time), within: limit)
        guard openIntents == [] else {
            throw ArchiveError(
                "The source has taken back the end of a transaction of that time. `apus archive extract` restores it."
            )
        }
        return ApplyLimit(logicalTime: time, isFinal: true)
    }

    // MARK: Following

    /// Commits the next batch, or reads the store.
    ///
    /// - Parameter source: it learns whether its store hangs.
    func advance(_ limit: ApplyLimit, from source: TermStore) throws -> Outcome {
        try data.runChores()
        // The feed may have no way on after the time of the copy.
        if let feed, isEndingCopy {
            try adoptDefinitions(from: feed.archive)
            try endCopyIfWhole()
        }
        let configuration = data.node.currentConfiguration
        if !isEndingCopy, case let settings = configuration.foreignArchive(at: configuration.standby.url),
            exchange(&self.settings, with: settings) != settings
        {
            self.feed = nil
        }
        let progress = try data.state().progress
        let feed = try self.feed.take() ?? source.watching { try resume(progress) }
        if base != progress.cursor, let cursor = progress.cursor {
            feed.seek(to: cursor)
            held = nil
            intake.noteSeek()
        }
        feed.passesSilentShards = limit.passesSilentShards
        // After a failure of the store, the feed is opened again, because the keys or the settings may have changed.
        do {
            if held == nil { held = try feed.next(through: limit.logicalTime) }
            if held == nil, feed.cursor.time < limit.logicalTime { try source.watching(feed.fetch) }
            (self.feed, base) = (feed, nil)
            let outcome = try commitBatch(of: feed, isEndingCopy && openIntents != [] ? ApplyLimit() : limit)
            base = try data.state().progress.cursor
            try data.runChores()
            try adoptDefinitions(from: feed.archive)
            return outcome
        } catch let cause as FeedBreak {
            guard try data.state().role != .yielded else { throw ArchiveError("\(cause) \(Self.adviceAfterYield)") }
            guard cause.kind == .unloggedChange else { throw cause }
            let time = max(cause.time, progress.cursor?.time ?? 0)
            do { try copy(from: progress.url, .firstAfter(time), within: limit) } catch {
                throw ArchiveError("\(cause) \(error)")
            }
            data.node.log.warning("The standby has copied all data again. \(cause)")
            return .hasMore
        }
    }

    private func resume(_ progress: StandbyProgress) throws -> Feed {
        let feed = try openFeed(progress)
        (isOfCluster, base) = (feed.isOfCluster, nil)
        return feed
    }

    private func commitBatch(of feed: Feed, _ limit: ApplyLimit) throws -> Outcome {
        let state = intake.start(after: try data.state())
        var batch = StandbyBatch(after: state, data.target(forSourceCluster: isOfCluster))
        var (outcome, due, shownTime, failure) = (Outcome.hasMore, definitions.due, Int64?.none, (any Error)?.none)
        filling: while !batch.isFull {
            do { held = try held ?? feed.next(through: limit.logicalTime) } catch {
                intake.noteBreak("\(error)")
                failure = error
                break
            }
            guard let step = held else {
                outcome = feed.cursor.time >= limit.logicalTime ? .isAtLimit : feed.isAtEnd ? .isAtEnd : .hasMore
                break
            }
            let (isFirst, now) = (batch.next == state, Clock.steadyMilliseconds())
            switch intake.judge(step, after: batch.next, isFirst: isFirst, isOfCluster: isOfCluster, limit, at: now) {
            case .endBatch: break filling
            case .wait(let time):
                (outcome, shownTime) = (.isAtLimit, time)
                break filling
            case .findEnd:
                intake.noteEnd(try feed.findEnd(), at: Clock.steadyMilliseconds())
                continue
            case .rollBack(let time): throw try rollback(at: time, of: state.progress)
            case .adoptPlacement(let wallTime):
                try data.adopt(step.cursor.placement.placement)
                try batch.add(step, at: wallTime)
            case .add(let wallTime): try batch.add(step, at: wallTime)
            }
            (held, due) = (nil, batch.next.role == .yielded ? nil : step.definitions ?? due)
        }
        let next = intake.conclude(
            batch,
            after: state,
            shownTime: shownTime,
            isDue: isEndingCopy || limit.isFinal || failure != nil,
            remark: remark,
            silence: Self.explainSilence(of: feed),
            at: Clock.steadyMilliseconds()
        )
        if var next {
            next.progress.intervalMilliseconds = feed.intervalMilliseconds
            try data.commit(batch) { $0 = next }
            intake.noteCommit(at: Clock.steadyMilliseconds())
        }
        definitions = (due, batch.hasFlush ? nil : definitions.applied)
        if let failure { throw failure }
        return outcome
    }

    private static func explainSilence(of feed: Feed) -> String {
        let advice = " If it is gone for good, promote the standby, or let `apus cluster standby` copy again."
        return "The standby waits for \(feed.awaited)." + (feed.awaitsFormerOwner ? advice : "")
    }

    /// A short rollback causes a new copy. After a long rollback, the standby keeps its data.
    private func rollback(at time: Int64, of progress: StandbyProgress) throws -> FeedBreak {
        let start = (progress.cursor?.time ?? 0) - Intake.rollbackMilliseconds
        let isLong = try open(progress.url).hasTakenBackChanges(before: start)
        return FeedBreak(
            kind: isLong ? .replacedData : .unloggedChange,
            time: time,
            description: isLong
                ? "The source has gone back by more than \(Intake.rollbackMilliseconds / 1000) seconds, as after a restart from an old file. The standby keeps the later changes. Promote it with --force, or let `apus cluster standby` copy again."
                : "A failover of the source has taken back changes that the standby had applied."
        )
    }

    private func adoptDefinitions(from archive: Archive) throws {
        guard let name = definitions.due, name != definitions.applied else { return }
        // A primary may have been replaced before this upload. Its successor writes its own.
        if let content = try archive.find("\(name)") { try data.adopt(content.withBytes { try Definitions($0) }) }
        definitions.applied = name
    }

    private func endCopyIfWhole() throws {
        guard let openIntents, let cursor = try data.state().progress.cursor,
            cursor.openIntents.isDisjoint(with: openIntents)
        else { return }
        try data.commit { ($0.role, $0.progress.copyTime) = (.following, 0) }
        self.openIntents = nil
        data.node.log.notice("The standby has copied all data, and follows its source")
    }
}
