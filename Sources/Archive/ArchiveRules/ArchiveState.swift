// A node's part in the archive, as a state machine without a lock, clock, file or socket (docs/internals/archive.md).
//
// Its invariant: each time that the archive offers gives the data that the cluster had then, and each other time within
// the retention has a finding.

package import ApusArchive
internal import ApusConfiguration
internal import ApusProtocol

package struct ArchiveState: Sendable {
    private let startTime: Int64
    private var facts = NodeFacts()
    /// The last name that the node had. After the node has left its cluster, it uploads the end of its log under that name.
    private var writer: WriterName?
    /// Since which steady time the node waits for its cluster to serve again.
    private var namelessSince: Int64?
    /// Since which logical time the node has slots.
    private var shardSince: Int64?
    /// Whether the end of the log has yet to reach the queue.
    private var isSealing = false
    /// Whether the node has been a primary outside a cluster since it last followed the writer of the archive.
    private var mayBeCopy = true
    private var diskFailure: String?
    private var busyLanes: Set<StoreJob.Lane> = []
    private var queue = UploadQueue()
    private var permit: WritePermit
    private var retries: [StoreJob.Lane: Backoff] = [:]
    /// Nil unless the node writes a timeline.
    private var progress: UploadProgress?
    private var bases = BaseSchedule()
    /// Nil until the node knows its archive.
    private var auditor: Auditor?
    private var ages = LogicalAges()
    private var figures = ArchiveFigures()

    /// - Parameters: the timeline and the name under which the node has written before its restart.
    package init(formerTimeline: TimelineID? = nil, writer: WriterName? = nil, at now: ArchiveInstant) {
        (startTime, self.writer, permit) = (
            now.logical, writer, WritePermit(formerTimeline: formerTimeline, at: now.steady)
        )
    }

    package mutating func handle(_ event: ArchiveEvent, at now: ArchiveInstant, into effects: inout [ArchiveEffect]) {
        ages.note(now)
        switch event {
        case .tick(let facts, let spooled):
            for name in spooled { queue.add(name) }
            adopt(facts, at: now, &effects)
        case .logged(let end):
            let retention = auditor?.retention(under: facts.settings) ?? 0
            if facts.loss == nil, bases.isDue(end, waitingCount: queue.baseCount, retention: retention) {
                effects.append(.takeBase)
            }
        case .baseWritten(let position, let byteCount):
            bases.noteBase(position, byteCount: byteCount)
            diskFailure = nil
            effects.append(.seal)
        case .diskFailed(let reason):
            if reason != nil, facts.isEnabled { bases.noteFailure(at: now.logical) }
            if let reason, reason != diskFailure { effects.append(.warning(reason)) }
            diskFailure = reason
        case .finished(let lane, let outcome):
            assert(busyLanes.contains(lane), "only a job that has started can finish")
            busyLanes.remove(lane)
            if lane == .log || lane == .base {
                finishUpload(in: lane, outcome, at: now, &effects)
            } else if let report = auditor?.finish(lane, outcome, facts, ages, at: now) {
                review(report, at: now, &effects)
            }
        case .statisticsReset: figures.reset()
        }
        for lane in StoreJob.Lane.allCases where !busyLanes.contains(lane) {
            guard let job = nextJob(in: lane, at: now) else { continue }
            assert(job.lane == lane)
            busyLanes.insert(lane)
            effects.append(.run(job))
        }
    }

    // MARK: Status

    /// Whether waiting a moment may empty the spool.
    package var canUpload: Bool { uploadFailure == nil && (activeWriter != nil || queue.isEmpty) }
    package var hasDiskFailure: Bool { diskFailure != nil }
    /// Whether the node has slots, or log that the archive lacks.
    package var isPending: Bool { facts.hasShard || isSealing || !queue.isEmpty }

    /// Whether a tick can wait for a second, because nothing is uploaded, tried again or doubted.
    package func isAtRest(at now: ArchiveInstant) -> Bool {
        queue.isEmpty && retries.isEmpty && !isSealing && facts.loss == nil
            && (!facts.isEnabled || auditor?.isVerified(at: now.steady, facts.settings) == true)
    }

    package func status(at now: ArchiveInstant) -> ArchiveStatus {
        var status = figures.status(at: now)
        let limit = Auditor.ageLimit(facts.settings)
        let isVerified = auditor?.isVerified(at: now.steady, facts.settings) == true
        let isOverdue =
            !isVerified && auditor?.awaitsFirstList(at: now.steady) != true
            && now.steady - (auditor?.startedAt ?? namelessSince ?? now.steady) > limit
        let lasting =
            facts.obstacle ?? diskFailure ?? (isOverdue ? diagnosis(at: now) : nil)
            ?? auditor?.last?.report.surveyFailure.map { "The archive cannot be listed and pruned: \($0)" }
        let isRefused =
            uploadFailure.map { now.steady - $0.since >= min(2 * facts.settings.intervalMilliseconds, 2000) } == true
        status.health = lasting != nil || isRefused ? .failing : isVerified ? .ok : .starting
        status.failure = facts.obstacle ?? uploadFailure?.text ?? lasting
        if facts.hasShard, facts.obstacle == nil {
            status.ageMilliseconds =
                isOverdue
                ? auditor?.verifiedAt.map { now.steady - $0 }
                : progress?.restorableTime.map { ages.age(of: $0, at: now) }
        }
        status.hasNewGap = status.hasNewGap || facts.loss != nil
        (status.isPending, status.isAdmitted) = (isPending, permit.archive(for: progress, facts.settings) != nil)
        if progress?.wholeSince != nil, progress?.timeline == facts.timeline {
            status.restorableTime = progress?.restorableTime
        }
        return status
    }

    private var uploadFailure: (text: String, since: Int64)? { retries[.log]?.failure ?? retries[.base]?.failure }

    private func diagnosis(at now: ArchiveInstant) -> String? {
        if namelessSince != nil {
            return "No recent time can be restored, because the cluster does not serve all slots."
        }
        guard facts.hasShard, let progress, !queue.isEmpty else { return auditor?.diagnosis(facts, ages, at: now) }
        let lag = ages.age(of: progress.uploadedTime, at: now)
        if lag > 2 * facts.settings.intervalMilliseconds + 10_000 {
            return "The uploads are \(lag / 1000) seconds behind."
        }
        return progress.restorableTime == nil
            ? "The first snapshot is not uploaded yet." : auditor?.diagnosis(facts, ages, at: now)
    }

    // MARK: Changes of the node

    private mutating func adopt(_ new: NodeFacts, at now: ArchiveInstant, _ effects: inout [ArchiveEffect]) {
        let old = exchange(&facts, with: new)
        writer = new.writer ?? writer
        namelessSince = new.writer == nil && writer != nil && new.isEnabled ? namelessSince ?? now.steady : nil
        shardSince = new.hasShard ? shardSince ?? now.logical : nil
        isSealing = old.hasShard && !new.hasShard
        if isSealing { effects.append(.seal) }
        if new.settings != old.settings || new.timeline != old.timeline || new.writer != old.writer
            || new.hasConsent && !old.hasConsent
        {
            for lane in retries.keys { retries[lane]?.pause(until: now.steady) }
        }
        if !new.isEnabled || new.writer == nil || new.settings.url != old.settings.url { auditor = nil }
        if new.isEnabled, new.writer != nil, auditor == nil { auditor = Auditor(at: now.steady) }
        if activeWriter == nil { retries = [:] }
        // A timeline that ends without a successor still needs its permit, unless the node follows another primary.
        let own =
            new.isReplica && !new.isClustered
            ? nil : new.origin.flatMap { origin in new.timeline.map { UploadProgress($0, origin) } }
        if own?.timeline != progress?.timeline, own != nil || new.isReplica {
            (progress, mayBeCopy) = (own, true)
            permit.replaceTimeline(by: own, new)
        }
        if new.timeline != old.timeline || new.hasShard != old.hasShard { auditor?.hurry(at: now.steady) }
        if let loss = new.loss, old.loss == nil { noteGap(loss, at: now, &effects) }
        if old.loss != nil { requireBase(at: now) }
    }

    private mutating func noteGap(_ reason: String, at now: ArchiveInstant, _ effects: inout [ArchiveEffect]) {
        effects.append(.warning("The archive has a gap: \(reason)"))
        figures.noteGap(reason, at: now)
    }

    private mutating func requireBase(at now: ArchiveInstant) {
        bases.requireBase(after: now.logical)
        progress?.noteGap(at: now.logical)
    }

    // MARK: Jobs

    /// Nil if the node must not write into the store now.
    private var activeWriter: WriterName? {
        guard queue.isEmpty else { return facts.writer ?? (facts.hasShard ? nil : writer) }
        // A replica outside a cluster may not know the name of its primary yet.
        return facts.isEnabled && (facts.isClustered || !facts.isReplica) ? facts.writer : nil
    }

    private mutating func nextJob(in lane: StoreJob.Lane, at now: ArchiveInstant) -> StoreJob? {
        let archive = activeWriter == nil ? nil : permit.archive(for: progress, facts.settings)
        switch lane {
        case .audit:
            guard archive != nil || activeWriter == nil else { return nil }
            return auditor?.nextAudit(of: archive, facts, ages, at: now)
        case .survey:
            guard let archive, facts.isKeeper else { return nil }
            return auditor?.nextSurvey(of: archive, facts.settings, ages, at: now)
        case .log, .base:
            if let name = queue.first(in: lane), permit.hasAbandoned(name.timeline) { return .discard(name) }
            if lane == .log, mayBeCopy, !facts.isClustered, facts.isReplica, let followed = facts.timeline,
                facts.origin == nil,
                auditor?.last?.report.holders.contains(followed) == true
            {
                mayBeCopy = false
                return .rejoin
            }
            guard let name = activeWriter, retries[lane]?.allowsAttempt(at: now.steady) != false else { return nil }
            if lane == .log,
                let job = permit.nextJob(facts, as: name, progress, queue, shardSince: shardSince, at: now.steady)
            {
                return job
            }
            guard let archive, let object = queue.first(in: lane) else { return nil }
            return permit.excludes(object) ? .discard(object) : .upload(object, archive)
        }
    }

    private mutating func finishUpload(
        in lane: StoreJob.Lane,
        _ outcome: StoreJob.Outcome,
        at now: ArchiveInstant,
        _ effects: inout [ArchiveEffect]
    ) {
        switch outcome {
        case .failed(let text):
            permit.noteFailure()
            return fail(lane, text, at: now, &effects)
        case .admitted(nil):
            retries[lane] = Backoff()
            let idleness = ages.age(of: shardSince ?? startTime, at: now)
            retries[lane]?.pause(until: now.steady + min(Backoff.longestMilliseconds, 100 + idleness / 2))
            return
        case .admitted(let result?):
            didAdmit(result, at: now, &effects)
            // A store may allow reads and refuse uploads.
            guard queue.first(in: lane) == nil, !permit.isWatching else { return }
        case .watched(let watch):
            if watch.hasOverlap { effects.append(.seal) }
            if permit.didWatch(watch, at: now.steady) { return fail(lane, watch.refusal, at: now, &effects) }
            if permit.isWatching { retries[lane, default: Backoff()].pause(until: now.steady + watch.patience / 4) }
            return
        case .tookOver(let name):
            permit.didTakeOver(name)
            effects.append(.advanceClock(beyond: name.time))
            // Audits do not look far back, where the first base of this timeline may be.
            if max(name.time, now.logical) - (progress?.origin.time ?? 0) > facts.settings.arrivalMilliseconds / 2 {
                requireBase(at: ArchiveInstant(steady: now.steady, logical: max(name.time, now.logical)))
            }
        case .uploaded(let name, let byteCount):
            queue.remove(name)
            figures.noteUpload(name, byteCount: byteCount)
            let wasWhole = progress?.wholeSince != nil
            progress?.noteUpload(name, at: now.logical)
            if !wasWhole, progress?.wholeSince != nil { auditor?.hurry(at: now.steady) }
            if let range = name.range { effects.append(.noteArchived(name.timeline, upTo: range.upperBound)) }
        case .lost(let name):
            queue.remove(name)
            noteGap("the file of \(name) is lost from the spool", at: now, &effects)
            requireBase(at: now)
        case .discarded(let name): queue.remove(name)
        case .rejoined: break
        case .audited, .surveyed: assertionFailure("the outcome belongs to another lane")
        }
        guard retries.removeValue(forKey: lane)?.failure != nil, uploadFailure == nil else { return }
        effects += [.notice("The archive takes uploads again"), .seal]
        auditor?.hurry(at: now.steady)
    }

    private mutating func fail(
        _ lane: StoreJob.Lane,
        _ text: String,
        at now: ArchiveInstant,
        _ effects: inout [ArchiveEffect]
    ) {
        if uploadFailure == nil { effects.append(.warning("The archive takes no uploads: \(text)")) }
        retries[lane, default: Backoff()].noteFailure(text, at: now.steady)
        figures.noteFailedUpload()
    }

    private mutating func didAdmit(
        _ result: ArchiveAdmission.Result,
        at now: ArchiveInstant,
        _ effects: inout [ArchiveEffect]
    ) {
        if result.lacksPast {
            effects.append(.notice("This node writes into the archive \(result.archive.id.hexText)"))
        }
        if let former = permit.admission, result.lacksPast || former.place != result.place {
            progress?.forgetUploads(at: now.logical)
            bases.requireBase(after: now.logical)
            if auditor != nil { auditor = Auditor(at: now.steady) }
        }
        permit.didAdmit(result, at: now.steady)
        facts.hasConsent = false
        let end = result.consentTime ?? result.takeovers.lastTime
        if end >= now.logical { effects.append(.advanceClock(beyond: end)) }
        if progress.map(permit.mustRestart) == true { effects.append(.restartTimeline) }
    }

    private mutating func review(_ report: AuditReport, at now: ArchiveInstant, _ effects: inout [ArchiveEffect]) {
        if figures.hasNewGap(in: report, startedAt: startTime) {
            noteGap("some times cannot be restored", at: now, &effects)
        }
        // The logical clock of the auditor may be a little ahead.
        guard facts.hasShard, facts.loss == nil, let progress, let since = progress.wholeSince,
            ages.age(of: since, at: now) - ages.age(of: report.time, at: now) > 2000
        else { return }
        if report.restorableTime > shardSince ?? 0, !report.holders.contains(progress.timeline) {
            permit.requireAdmission()
        } else if report.broken.contains(progress.timeline), queue.baseCount == 0, bases.allowsRepair(at: now.steady) {
            noteGap("objects are missing in the store", at: now, &effects)
            requireBase(at: now)
        }
    }
}
