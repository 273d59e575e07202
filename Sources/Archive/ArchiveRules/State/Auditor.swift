// Decides when a node audits or surveys the archive, and keeps what the last audit has shown.

internal import ApusArchive
internal import ApusConfiguration

struct Auditor {
    /// Another node stands in if the report is older.
    private static let staleMilliseconds: Int64 = 15_000
    /// The pause for each listed object of a shard. It allows one page of 1,000 names for each shard in 30 seconds.
    private static let millisecondsPerObject: Int64 = 30

    /// With the steady time at which it was first seen.
    private(set) var last: (report: AuditReport, seenAt: Int64)?
    /// The steady time of the newest moment that is known to be restorable, with the data of this node's shard.
    private(set) var verifiedAt: Int64?
    /// When the node has begun to use this archive.
    let startedAt: Int64
    private var auditFailure: String?
    private var surveyFailure: String?
    private var cache: Audit.Cache?
    private var surveyed: StoreSurvey.Result?
    /// When the next audit is due.
    private var auditTime: Int64
    /// When the last survey has ended.
    private var surveyTime: Int64?
    /// After this steady time, the audits begin with short pauses.
    private var changedAt: Int64
    /// The jobs that were started for this archive.
    private var running: Set<StoreJob.Lane> = []

    init(at now: Int64) { (startedAt, changedAt, auditTime, surveyTime) = (now, now, now, nil) }

    /// An archive without a younger restorable time is failing. The limit leaves room for an upload, a stand-in, and its readers.
    static func ageLimit(_ settings: ArchiveSettings) -> Int64 { 2 * settings.intervalMilliseconds + 30_000 }

    func isVerified(at now: Int64, _ settings: ArchiveSettings) -> Bool {
        verifiedAt.map { now - $0 <= Self.ageLimit(settings) } == true
    }

    /// Whether this node or another still lists an archive for the first time, as after an upgrade from 1.2.
    func awaitsFirstList(at now: Int64) -> Bool {
        now - startedAt < Audit.firstListMilliseconds && verifiedAt == nil && auditFailure == nil
            && last?.report.isProvisional ?? (running.contains(.audit) && now - auditTime > Self.staleMilliseconds)
    }

    /// The milliseconds for which objects are kept; 0 for no limit.
    func retention(under settings: ArchiveSettings) -> Int64 {
        let setting = settings.retentionMilliseconds
        return last?.report.retention?.applied(to: setting) ?? setting
    }

    /// The next audits may have better news.
    mutating func hurry(at now: Int64) { (changedAt, auditTime) = (now, min(auditTime, now)) }

    mutating func nextAudit(of archive: Archive?, _ facts: NodeFacts, _ ages: LogicalAges, at now: ArchiveInstant)
        -> StoreJob?
    {
        guard now.steady >= auditTime else { return nil }
        let staleTime =
            now.steady - startedAt < Self.staleMilliseconds
            ? nil : ages.time(aged: Self.staleMilliseconds, at: now) - facts.clockLead
        let survey = surveyed.take()
        if let survey { cache = Audit.Cache(inventory: survey.inventory, nextHorizon: 0) }
        running.insert(.audit)
        return .audit(
            Audit(
                archive: archive,
                settings: facts.settings,
                time: now.logical - facts.clockLead,
                staleTime: facts.isKeeper ? .max : staleTime,
                last: last.map { ($0.report, now.steady - $0.seenAt) },
                cache: cache,
                gaps: survey?.gaps ?? [],
                surveyFailure: surveyFailure
            )
        )
    }

    mutating func nextSurvey(
        of archive: Archive,
        _ settings: ArchiveSettings,
        _ ages: LogicalAges,
        at now: ArchiveInstant
    ) -> StoreJob? {
        guard let inventory = cache?.inventory, let report = last?.report, surveyed == nil else { return nil }
        let pause = min(
            max(30_000, pause(after: inventory.survey.objectCount)),
            Self.shortened(3_600_000, for: retention(under: settings))
        )
        guard surveyTime.map({ now.steady - $0 }) ?? ages.age(of: inventory.survey.time, at: now) >= pause else {
            return nil
        }
        running.insert(.survey)
        return .survey(
            StoreSurvey(
                archive: archive,
                retentionMilliseconds: settings.retentionMilliseconds,
                heldMilliseconds: retention(under: settings),
                time: now.logical,
                horizon: inventory.horizon,
                ages: report.ages
            )
        )
    }

    /// Returns the report, if the outcome has one that is new.
    mutating func finish(
        _ lane: StoreJob.Lane,
        _ outcome: StoreJob.Outcome,
        _ facts: NodeFacts,
        _ ages: LogicalAges,
        at now: ArchiveInstant
    ) -> AuditReport? {
        guard running.remove(lane) != nil else { return nil }
        let period = Self.shortened(10_000, for: facts.settings.retentionMilliseconds)
        if lane == .survey { surveyTime = now.steady } else { auditTime = now.steady + period }
        switch outcome {
        case .surveyed(let result): (surveyed, surveyFailure) = (result, result.failure)
        case .failed(let text): if lane == .survey { surveyFailure = text } else { auditFailure = text }
        case .audited(let result):
            (cache, auditFailure) = (result.cache, nil)
            if !facts.isKeeper { (surveyed, surveyFailure, surveyTime) = (nil, nil, nil) }
            if let report = result.report { verify(by: report, facts, ages, at: now) }
            // Near its limit, a node must not miss the report that it waits for.
            let isNearLimit = !self.isVerified(at: now.steady + period, facts.settings)
            let isVerified = self.isVerified(at: now.steady, facts.settings)
            // While a shard is stalled, each audit lists all log since then.
            let unverified = max(
                100,
                min(period, (now.steady - changedAt) / 2),
                pause(after: result.listedCount - 1000)
            )
            auditTime = now.steady + (isVerified ? isNearLimit ? period / 5 : period : unverified)
            guard let report = result.report, report != last?.report else { return nil }
            last = (report, now.steady)
            return report
        default: assertionFailure("the outcome belongs to another lane")
        }
        return nil
    }

    /// Says why no recent time is known to be restorable.
    func diagnosis(_ facts: NodeFacts, _ ages: LogicalAges, at now: ArchiveInstant) -> String {
        if let reason = auditFailure ?? last?.report.fault { return "The archive cannot be audited: \(reason)" }
        if facts.isReplica, !facts.isClustered, facts.timeline == nil {
            return
                "This replica gets no archived log from its primary. Only primaries upload, so the primary needs the same archive-url."
        }
        let cause =
            "A shard is down, has no archive-url, does not upload to the same store as this node, or has a slot left open."
        guard let time = last?.report.restorableTime, time > 0 else {
            return "No recent time can be restored. \(cause)"
        }
        let age = ages.age(of: time + facts.clockLead, at: now)
        return age > Self.ageLimit(facts.settings) - Self.staleMilliseconds
            ? "The last \(age / 1000) seconds cannot be restored. \(cause)"
            : "The archive has the data of another primary than that of this node's shard."
    }

    private mutating func verify(
        by report: AuditReport,
        _ facts: NodeFacts,
        _ ages: LogicalAges,
        at now: ArchiveInstant
    ) {
        guard report.restorableTime > 0 else { return verifiedAt = nil }
        let moment = now.steady - ages.age(of: report.restorableTime + facts.clockLead, at: now)
        let hasOwnData = facts.isClustered && !facts.hasShard || facts.timeline.map(report.holders.contains) == true
        verifiedAt = hasOwnData ? moment : verifiedAt.map { min($0, moment) }
    }

    private func pause(after objectCount: Int) -> Int64 {
        Int64(objectCount / max(1, last?.report.holders.count ?? 0)) * Self.millisecondsPerObject
    }

    /// A short retention needs shorter periods.
    private static func shortened(_ period: Int64, for retention: Int64) -> Int64 {
        retention == 0 ? period : min(period, max(1000, retention / 4))
    }
}
