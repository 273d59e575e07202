// Follows the uploads of a node, and says how far its shard can be restored. Times are logical.

internal import ApusArchive
internal import ApusConfiguration
internal import ApusSystem

struct UploadProgress {
    private static let gapMilliseconds: Int64 = 86_400_000

    /// With the steady time of the first failure in a row.
    var uploadFailure: (text: String, since: Int64)?
    var baseFailure: String?
    var auditFailure: String?
    /// Whether the last audit has found that other shards keep the newest times from being restored.
    var isStalled = false
    /// Whether the spool drops the log.
    var isLosing = false
    /// The timeline that this node has begun last.
    private(set) var timeline: (id: TimelineID, origin: TimelineOrigin)?
    /// The uploaded log without a hole, and whether a base or the parent leads to it.
    private var run: (offsets: ClosedRange<Int64>, time: Int64, isAnchored: Bool)?
    private var baseOffset: Int64?
    private var restorableTime: Int64?
    private(set) var gapTime: Int64?
    private var figures = ArchiveStatus()

    var hasBase: Bool { baseOffset != nil }

    mutating func begin(_ id: TimelineID, _ origin: TimelineOrigin) {
        (timeline, run, baseOffset, restorableTime) = ((id, origin), nil, nil, nil)
    }

    /// The node writes into another archive, which has nothing of its past.
    mutating func forgetUploads() {
        timeline?.origin.parent = 0
        (run, baseOffset, restorableTime) = (nil, nil, nil)
    }

    mutating func noteUpload(_ name: ObjectName, byteCount: Int) {
        figures.uploadedByteCount += byteCount
        guard let timeline, name.timeline == timeline.id else { return }
        if case .base(let offset, let index, let count) = name.kind, index + 1 == count {
            baseOffset = offset
            figures.baseCount += 1
        }
        if let range = name.range {
            let former = run?.offsets.upperBound == range.lowerBound ? run : nil
            let isAnchored =
                former?.isAnchored ?? (timeline.origin.parent != 0 && range.lowerBound == timeline.origin.offset)
            run = ((former?.offsets.lowerBound ?? range.lowerBound)...range.upperBound, name.time, isAnchored)
        }
        if let baseOffset, run?.offsets.contains(baseOffset) == true { run?.isAnchored = true }
        if let run, run.isAnchored { restorableTime = run.time }
    }

    mutating func noteFailedUpload() { figures.failedUploadCount += 1 }

    mutating func noteGap(_ reason: String, at time: Int64) {
        (gapTime, figures.lastGap, figures.hasNewGap) = (time, reason, true)
        figures.gapCount += 1
    }

    mutating func resetStatistics() { figures = ArchiveStatus() }

    func status(at now: Int64, hasShard: Bool, _ settings: ArchiveSettings) -> ArchiveStatus {
        var status = figures
        let patience = 2 * settings.intervalMilliseconds
        status.ageMilliseconds = hasShard && !isStalled ? restorableTime.map { max(0, now - $0) } : nil
        let lag = hasShard ? now - (run?.time ?? timeline?.origin.time ?? now) : 0
        let lasting =
            baseFailure ?? auditFailure
            ?? (lag > patience + 30_000 ? "The uploads are \(lag / 1000) seconds behind." : nil)
        status.failure = uploadFailure?.text ?? lasting
        status.isFailing =
            lasting != nil || uploadFailure.map { Clock.steadyMilliseconds() - $0.since >= min(patience, 2000) } == true
        status.hasNewGap = isLosing || status.hasNewGap && now - (gapTime ?? 0) < Self.gapMilliseconds
        return status
    }
}

/// Decides when a primary lists the archive: after its timeline has begun, and then regularly.
struct AuditSchedule {
    /// The timeline whose beginning was checked.
    var timeline: TimelineID = 0
    var lastTime: Int64 = 0
    /// The ends of the gaps that the last audit has found; nil before the first.
    var gaps: Set<Int64>?
    /// Whether the last audit could restore a time of this timeline. Only that shows that all shards share the store.
    var hasSeenWindow = false

    static func period(_ settings: ArchiveSettings) -> Int64 {
        settings.retentionMilliseconds == 0 ? 3_600_000 : min(3_600_000, max(1000, settings.retentionMilliseconds / 4))
    }
}
