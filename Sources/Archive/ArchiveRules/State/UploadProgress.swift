// Follows the uploads of a node's own timeline, and says how far its shard can be restored. Times are logical.

internal import ApusArchive

struct UploadProgress {
    let timeline: TimelineID
    private(set) var origin: TimelineOrigin
    private(set) var restorableTime: Int64?
    /// Since when the store has a base and the log after it; nil after a gap.
    private(set) var wholeSince: Int64?
    /// Whether any archive has got an object of the timeline.
    private(set) var hasUploads = false
    /// The uploaded log without a hole, and whether a base or the parent leads to it.
    private var run: (offsets: ClosedRange<Int64>, time: Int64, isAnchored: Bool)?
    private var base: (offset: Int64, time: Int64)?
    private var gapTime: Int64 = 0

    init(_ timeline: TimelineID, _ origin: TimelineOrigin) { (self.timeline, self.origin) = (timeline, origin) }

    var uploadedTime: Int64 { run?.time ?? origin.time }

    /// The node writes into another archive, which has nothing of its past.
    mutating func forgetUploads(at now: Int64) {
        (origin.parent, run, restorableTime) = (0, nil, nil)
        noteGap(at: now)
    }

    mutating func noteGap(at now: Int64) { (base, wholeSince, gapTime) = (nil, nil, now) }

    mutating func noteUpload(_ name: ObjectName, at now: Int64) {
        guard name.timeline == timeline else { return }
        hasUploads = true
        if case .base(let offset, _, _) = name.kind, name.completesBase { base = (offset, name.time) }
        if let range = name.range {
            let former = run?.offsets.upperBound == range.lowerBound ? run : nil
            let isAnchored = former?.isAnchored ?? (origin.parent != 0 && range.lowerBound == origin.offset)
            run = ((former?.offsets.lowerBound ?? range.lowerBound)...range.upperBound, name.time, isAnchored)
        }
        if let base, run?.offsets.contains(base.offset) == true {
            run?.isAnchored = true
            if wholeSince == nil, base.time > gapTime, uploadedTime > base.time { wholeSince = now }
        }
        if let run, run.isAnchored { restorableTime = run.time }
    }
}

extension ObjectName {
    var completesBase: Bool { if case .base(_, let index, let count) = kind { index + 1 == count } else { false } }
}
