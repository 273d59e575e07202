// Finds the newest time of all slots that can be restored, as a restore would.
//
// One node lists the newest objects and writes a report. The others only read that, so the requests grow in proportion
// to the nodes. A node that finds no fresh report stands in.

internal import ApusArchive
internal import ApusConfiguration

package struct Audit: Sendable {
    /// The state that the auditing node keeps between two audits.
    struct Cache: Sendable {
        var inventory: Inventory
        /// No upload that a restore needs is pending before this logical time.
        var nextHorizon: Int64
        /// Whether the next audit must list more than the log.
        var awaitsObjects = true
    }

    package struct Result: Sendable {
        let report: AuditReport?
        /// Set if this node has made the report.
        var cache: Cache?
        var listedCount = 0
    }

    /// The first list of a large archive may take so long.
    static let firstListMilliseconds: Int64 = 900_000
    private static let gapLimit = 32

    /// Nil for a node that may only read.
    let archive: Archive?
    let settings: ArchiveSettings
    /// The logical time.
    let time: Int64
    /// The node audits unless another node has done so after this time; nil if it must not audit yet.
    let staleTime: Int64?
    /// The report that this node has seen last, and for how many milliseconds it has had it.
    let last: (report: AuditReport, age: Int64)?
    let cache: Cache?
    /// The gaps that a survey has found.
    let gaps: [Range<Int64>]
    let surveyFailure: String?

    func run(at site: some ArchiveSite) throws -> Result {
        guard let source = try archive ?? open(at: site) else { return Result(report: nil) }
        let stored = try source.report()
        let isOwn = cache != nil && stored == last?.report
        let storedTime = stored.map { $0.time + ($0.isProvisional ? Self.firstListMilliseconds : 0) } ?? 0
        guard let staleTime, isOwn || storedTime <= staleTime else { return Result(report: stored) }

        var cache =
            try cache
            ?? Cache(
                inventory: source.inventory() ?? Inventory(),
                nextHorizon: (stored?.restorableTime ?? time) - settings.arrivalMilliseconds
            )
        if cache.inventory.survey.time == 0 {
            var notice = stored ?? AuditReport(at: time)
            if !notice.isProvisional { (notice.time, notice.isProvisional) = (time, true) }
            try archive?.write(Blob(notice.encoded), as: AuditReport.name)
        }
        var (start, faults) = (cache.inventory.horizon, [ArchiveError]())
        var count = try cache.inventory.listLog(of: source, nextHorizon: cache.nextHorizon)
        if cache.awaitsObjects || cache.inventory.lacksNotes {
            try cache.inventory.listRest(of: source, faults: &faults)
        }
        if cache.inventory.survey.time == 0 {
            cache.inventory.survey = (time, exchange(&count, with: 0))
            try archive?.write(Blob(cache.inventory.encoded), as: Inventory.name)
            start = cache.inventory.horizon
        }

        let catalog = cache.inventory.catalog(from: start)
        let recent = catalog.timelines.values.filter { $0.lastTime > catalog.lastTime - settings.arrivalMilliseconds }
        var report = report(on: catalog, recent: recent.map(\.id).sorted(), after: stored ?? last?.report)
        (report.fault, report.surveyFailure) = (faults.last?.description, surveyFailure)
        // A base has the time of its beginning, however long its upload takes.
        let baseless = recent.filter { $0.bases.allSatisfy(\.parts.isEmpty) }.compactMap(\.origin?.time)
        cache.nextHorizon = baseless.reduce(report.restorableTime, min) - settings.arrivalMilliseconds
        cache.awaitsObjects =
            !baseless.isEmpty || !report.broken.isEmpty || report.restorableTime <= last?.report.restorableTime ?? 0
        try archive?.write(Blob(report.encoded), as: AuditReport.name)
        return Result(report: report, cache: cache, listedCount: count)
    }

    private func open(at site: some ArchiveSite) throws -> Archive? {
        let (store, envelope) = try site.open(settings)
        return try Archive(store, envelope)
    }

    private func report(on catalog: Catalog, recent: [TimelineID], after former: AuditReport?) -> AuditReport {
        var report = AuditReport(at: time)
        (report.lastTime, report.broken) = (catalog.lastTime, recent.filter(catalog.hasHole))
        if let cut = catalog.windows.last.flatMap({ catalog.cut(at: $0.upperBound - 1) }) {
            (report.restorableTime, report.holders) = (cut.time, cut.parts.compactMap(\.route.legs.last?.timeline.id))
        }
        // A younger gap may still be closed by an upload that is under way.
        var all = former?.gaps ?? []
        for gap in gaps + catalog.gaps
        where time - gap.upperBound > 2 * settings.intervalMilliseconds + Backoff.longestMilliseconds {
            if !all.contains(where: gap.overlaps) { all.append(gap) }
        }
        report.gaps = all.sorted { $0.upperBound < $1.upperBound }.suffix(Self.gapLimit)
        report.ages = former?.ages ?? ObservedAges()
        let (elapsed, setting) = (former == last?.report ? last?.age ?? 0 : 0, settings.retentionMilliseconds)
        var retention = former?.retention ?? HeldRetention(setting)
        retention.advance(by: elapsed, setting: setting)
        report.retention = retention
        report.ages.advance(
            by: elapsed,
            restorableTime: report.restorableTime,
            retention: retention.applied(to: setting)
        )
        return report
    }
}
