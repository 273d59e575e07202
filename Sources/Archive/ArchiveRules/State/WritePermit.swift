// Decides whether a node may upload: it is admitted, no rival writes, and no takeover has fenced its timeline.

internal import ApusArchive
internal import ApusConfiguration

struct WritePermit {
    /// The progress of a new primary outside a cluster.
    private enum Contest {
        /// With the steady times of the first look, and after which the rival has stopped.
        case watching(RivalWatch, (start: Int64, deadline: Int64)?)
        case won(at: Int64)
    }

    private static let renewalMilliseconds: Int64 = 60_000

    private(set) var admission: ArchiveAdmission.Result?
    /// The settings and the name of the last admission; nil if the next job must be another admission.
    private var terms: (settings: ArchiveSettings, name: WriterName)?
    private var renewalTime: Int64
    private var timeline: TimelineID?
    private var contest: Contest?
    private var ownTimelines: Set<TimelineID>
    /// Timelines that have lost their contest. They were never the data of the server.
    private var abandoned: Set<TimelineID> = []
    /// After a failure of the store, a rival may be in its longest pause.
    private var hasFailed = false

    init(formerTimeline: TimelineID?, at now: Int64) {
        ownTimelines = formerTimeline.map { [$0] } ?? []
        // A copy of a disk must give its original the time for a renewal.
        renewalTime = now + 3 * Self.renewalMilliseconds / 2
    }

    /// Returns the archive if objects may be uploaded.
    func archive(for progress: UploadProgress?, _ settings: ArchiveSettings) -> Archive? {
        terms?.settings == settings && contest == nil && !isFenced(progress) ? admission?.archive : nil
    }

    func isFenced(_ progress: UploadProgress?) -> Bool {
        progress.flatMap { admission?.takeovers.end(of: $0.timeline, $0.origin) } != nil
    }

    /// Whether a fenced timeline cannot take the archive over, because that would hide its own past.
    func mustRestart(_ progress: UploadProgress) -> Bool {
        isFenced(progress) && (progress.hasUploads || admission?.takeovers.start(of: progress.timeline) != nil)
    }

    func hasAbandoned(_ timeline: TimelineID) -> Bool { abandoned.contains(timeline) }

    /// Whether an object would change times that belong to another writer.
    func excludes(_ name: ObjectName) -> Bool {
        guard let takeovers = admission?.takeovers else { return false }
        return name.time < takeovers.lastAdoption?.time ?? 0 && takeovers.start(of: name.timeline) == nil
    }

    /// - Parameter next: nil if the node has become a replica.
    mutating func replaceTimeline(by next: UploadProgress?, _ facts: NodeFacts) {
        if case .watching(let watch, _) = contest.take(), facts.isReplica || watch.hasOverlap {
            abandoned.insert(watch.timeline)
        }
        // Another cluster may have adopted the archive since the last admission, and no takeover fences a later timeline.
        (terms, timeline) = (nil, next?.timeline)
        guard let next, !facts.isClustered else { return }
        ownTimelines.insert(next.timeline)
        contest = .watching(
            RivalWatch(for: next.timeline, next.origin, ownTimelines: ownTimelines, facts.settings),
            nil
        )
    }

    /// Returns the job that must succeed before the next upload.
    mutating func nextJob(
        _ facts: NodeFacts,
        as name: WriterName,
        _ progress: UploadProgress?,
        _ queue: UploadQueue,
        shardSince: Int64?,
        at now: Int64
    ) -> StoreJob? {
        let renews = now >= renewalTime
        guard let admission, terms?.settings == facts.settings, terms?.name == name, !renews, !facts.hasConsent else {
            if terms?.settings != facts.settings || terms?.name != name { terms = nil }
            let since = progress?.hasUploads == true ? nil : shardSince
            return .admit(
                ArchiveAdmission(
                    settings: facts.settings,
                    name: name,
                    timeline: timeline,
                    hasObjects: !queue.isEmpty,
                    renews: renews,
                    isKeeper: facts.isKeeper,
                    unarchivedSince: since,
                    uploadedPredecessor: queue.isEmpty && progress == nil ? nil : facts.uploadedPredecessor
                )
            )
        }
        var time = admission.takeovers.lastTime
        switch contest {
        case .watching(let watch, _): return .watch(watch, waiting: queue.waitingLog, admission.archive)
        case .won(let start): time = max(time + 1, start)
        case nil: guard isFenced(progress) else { return nil }
        }
        guard let progress, !mustRestart(progress) else { return nil }
        return .takeOver(ObjectName(.takeover, of: progress.timeline, at: time), owner: name.owner, admission.archive)
    }

    mutating func didAdmit(_ result: ArchiveAdmission.Result, at now: Int64) {
        admission = result
        terms = result.request.timeline == timeline ? (result.request.settings, result.request.name) : nil
        if result.request.renews { renewalTime = now + Self.renewalMilliseconds }
        if result.consentTime != nil { contest = nil }
    }

    /// Returns whether the node is refused.
    mutating func didWatch(_ watch: RivalWatch, at now: Int64) -> Bool {
        guard case .watching(let former, let times) = contest, former.timeline == watch.timeline else { return false }
        let (start, hasMoved) = (times?.start ?? now, former.rivalEnd != watch.rivalEnd)
        let patience = watch.patience + (hasFailed ? Backoff.longestMilliseconds : 0)
        let deadline = exchange(&hasFailed, with: false) || hasMoved ? now + patience : times?.deadline ?? now
        contest = watch.isAlone ? nil : .watching(watch, (start, deadline))
        if isWatching, now >= deadline, let time = watch.takeoverTime { contest = .won(at: time) }
        return isWatching && (now >= deadline || hasMoved && now - start > watch.grace)
    }

    var isWatching: Bool { if case .watching = contest { true } else { false } }

    mutating func didTakeOver(_ name: ObjectName) {
        admission?.takeovers.add(name)
        if case .won = contest { contest = nil }
    }

    mutating func noteFailure() { (terms, hasFailed) = (nil, contest != nil) }

    /// The archive may have a takeover that this node does not know.
    mutating func requireAdmission() { terms = nil }
}
