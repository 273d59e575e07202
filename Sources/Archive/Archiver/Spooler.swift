// Cuts the log into the objects of the spool. A replica does so, too, so that it can upload what its primary has not.
//
// At its limit, the spool takes no more log, and keeps the older part, which continues the archive. Writes never wait.

internal import ApusArchive
internal import ApusArchiveRules
internal import ApusConfiguration
internal import ApusProtocol
internal import ApusSystem
internal import Glibc

/// Thread: one at a time.
struct Spooler {
    /// The piece of the log that is being written.
    private struct Segment {
        let timeline: TimelineID
        let isOwn: Bool
        var offsets: Range<Int64>
        var time: Int64 = 0
        var wallTime: Int64 = 0
        /// By how much the wall clock was ahead of the logical one at its first time.
        var firstSkew: Int64?
        var serial: Int64 = 0
        /// The time of the segment before it.
        var sealedTime: Int64 = 0
        var file: SegmentFile?
        var notes: [Note] = []

        var name: ObjectName { ObjectName(.log(offsets, serial: serial, wallTime: wallTime), of: timeline, at: time) }

        /// The name of the piece's file while it is open. The name mentions no note that a loss of power could cut off.
        var openName: String {
            var start = self
            start.serial = notes.first.map { $0.serial - 1 } ?? serial
            return "open+" + Spool.file(of: start.name, isHeld: !isOwn)
        }
    }

    /// If the two clocks part by more, a segment ends, so that one difference holds for all of it.
    private static let skewMilliseconds: Int64 = 15

    var settings: ArchiveSettings
    private(set) var position: SpoolPosition
    /// Why the log is being dropped; nil while it is kept.
    private var loss: String? { didSet { recentLoss = loss ?? recentLoss } }
    private var recentLoss: String?
    /// Whether the disk has caused the present `loss`.
    private(set) var hasDiskError = false
    private let spool: Spool
    private var segment: Segment?
    /// Whether the position has a lineage that its file lacks.
    private var hasNewLineage = false
    /// Whether `init` completes the files of the last process, which may be older than the position.
    private var isRecovering = true
    /// The notes of the sealed pieces of this timeline that a stalled disk has yet to store.
    private var pendingNotes: [Note] = []
    private var sealedAt = Clock.steadyMilliseconds()

    /// Completes the segments that the last process has left open.
    init(_ spool: Spool, _ settings: ArchiveSettings) throws {
        (self.spool, self.settings, position) = (spool, settings, SpoolPosition(spool))
        var files: [(path: String, name: ObjectName, isHeld: Bool)] = []
        try Files.forEachName(in: spool.folder) { file in
            guard file.hasPrefix("open+"), let entry = Spool.object(inFile: file.dropFirst("open+".count)) else {
                return
            }
            files.append((spool.path(file), entry.name, entry.isHeld))
        }
        files.sort { ($0.name.time, $0.name.range?.lowerBound ?? 0) < ($1.name.time, $1.name.range?.lowerBound ?? 0) }
        for file in files {
            segment = try Self.segment(at: file.path, file.name, isOwn: !file.isHeld)
            close()
        }
        isRecovering = false
        try position.save(in: spool)
    }

    /// Reads an open file. If nothing of it can be used, it deletes the file and returns nil.
    private static func segment(at path: String, _ name: ObjectName, isOwn: Bool) throws -> Segment? {
        guard case .log(let range, let serial, let wallTime) = name.kind, let content = try Blob.reading(path) else {
            return nil
        }
        let start = range.lowerBound
        var left = Segment(timeline: name.timeline, isOwn: isOwn, offsets: start..<start)
        (left.time, left.wallTime, left.serial) = (name.time, wallTime, serial)
        content.withBytes { bytes in
            let count = intactByteCount(ofLog: bytes, at: start)
            left.offsets = start..<start + Int64(count)
            for mark in Mark.all(in: bytes[0..<count], at: start) {
                (left.time, left.wallTime, left.serial) = (mark.time, mark.wallTime, mark.serial)
                if let note = mark.note { left.notes.append(note) }
            }
        }
        // A timeline without its first note has never begun.
        guard !left.offsets.isEmpty, left.serial > 0 else {
            Files.remove(path)
            return nil
        }
        let descriptor = unsafe open(path, O_WRONLY | O_CLOEXEC)
        guard descriptor >= 0 else { throw SystemError("open \(path)") }
        left.file = SegmentFile(path, descriptor: descriptor)
        return left
    }

    mutating func write(_ stretch: Stretch) {
        if !stretch.continues { close() }
        if let lineage = stretch.copiedLineage {
            position.add(lineage)
            (position.own, hasNewLineage) = (nil, true)
        }
        if spool.isSettled, !spool.hasFailure { pendingNotes = [] }
        if let failure = spool.takeFailure() {
            let notes = exchange(&pendingNotes, with: [])
            segment?.notes.insert(contentsOf: notes, at: 0)
            lose("\(failure)")
            hasDiskError = true
        } else if loss != nil, spool.logByteCount <= settings.spoolByteLimit / 2, (try? spool.requireRoom()) != nil {
            loss = nil
            hasDiskError = false
        }
        var offset = stretch.offsets.lowerBound
        for (mark, isOwn) in stretch.marks where (offset..<stretch.offsets.upperBound).contains(mark.offset) {
            append(offset..<mark.offset, of: stretch)
            apply(mark, isOwn: isOwn)
            offset = mark.offset
        }
        append(offset..<stretch.offsets.upperBound, of: stretch)
        if exchange(&hasNewLineage, with: false) {
            // The next timeline names this one as its predecessor, so the first note must not get lost.
            spool.syncLog()
            save()
        }
        if let (mark, isOwn) = stretch.marks.last, !isOwn, mark.archivedOffset > 0 { spool.dropHeld(archivedBy: mark) }
    }

    /// Notes that the log has all changes before a time.
    mutating func advance(to time: Int64, wallTime: Int64) {
        guard let present = segment, time > present.time else { return }
        let skew = wallTime - time
        let step = present.time > 0 ? abs(skew - (present.wallTime - present.time)) : 0
        // Small steps add up, as when each of many changes advances the logical clock.
        if max(step, abs(skew - (present.firstSkew ?? skew))) > Self.skewMilliseconds { seal() }
        let firstSkew = segment?.firstSkew ?? skew
        segment?.firstSkew = firstSkew
        segment?.time = time
        segment?.wallTime = wallTime
        // A segment of its own shows which of the clocks has stepped.
        if step > Catalog.toleranceMilliseconds { seal() }
    }

    /// Returns why log was dropped since the last call; nil if none was.
    mutating func takeLoss() -> String? { exchange(&recentLoss, with: loss) }

    /// When the open segment must be sealed, in steady milliseconds.
    var sealTime: Int64 {
        // While the store or the disk is away, fewer and larger objects are uploaded sooner afterwards.
        sealedAt + (spool.hasWaitingLog ? max(settings.intervalMilliseconds, 60_000) : settings.intervalMilliseconds)
    }

    mutating func sealIfDue(isUrgent: Bool) { if isUrgent || Clock.steadyMilliseconds() >= sealTime { seal() } }

    /// The next bytes that count follow a mark.
    mutating func close(forgettingLog: Bool = false) {
        seal()
        (segment, pendingNotes) = (nil, [])
        guard forgettingLog else { return spool.publish() }
        position.forgetLog()
        save()
    }

    private mutating func apply(_ mark: Mark, isOwn: Bool) {
        position.owner = mark.note?.owner ?? position.owner
        let isNew = segment?.timeline != mark.timeline
        if isNew {
            close(forgettingLog: mark.timeline == 0)
            guard mark.timeline != 0 else { return }
            if isOwn { spool.releaseHeld() }
            segment = Segment(timeline: mark.timeline, isOwn: isOwn, offsets: mark.offset..<mark.offset)
        }
        let lineage = TimelineWriter.Lineage(timeline: mark.timeline, history: mark.history)
        if isNew || position.lineages.last != lineage {
            position.add(lineage)
            hasNewLineage = true
        }
        if !isOwn, mark.archivedOffset > 0 { position.uploadedByPrimary = mark.timeline }
        // After a reset, the node is no successor, and may belong to a cluster with another archive.
        if isOwn, isNew, mark.note?.provenance?.beginning.position == nil { position.uploadedByPrimary = nil }
        advance(to: mark.time, wallTime: mark.wallTime)
        segment?.serial = mark.serial
        if let note = mark.note { segment?.notes.append(note) }
    }

    private mutating func append(_ range: Range<Int64>, of stretch: Stretch) {
        guard segment != nil, !range.isEmpty else { return }
        assert(segment?.offsets.upperBound == range.lowerBound, "a segment has no hole")
        let isWhole = stretch.forEachPiece(of: range) { bytes in
            guard loss == nil else { return }
            do { try append(bytes) } catch {
                lose("\(error)")
                hasDiskError = error is SystemError
            }
        }
        if !isWhole { lose("the disk of \(spool.folder) is too slow") }
        if loss != nil { segment?.offsets = range.upperBound..<range.upperBound }
    }

    private mutating func append(_ bytes: Bytes) throws {
        if (segment?.offsets.count ?? 0) + bytes.count > ObjectName.partByteCount { seal() }
        guard var open = segment else { return }
        guard spool.logByteCount + open.offsets.count + bytes.count <= settings.spoolByteLimit else {
            throw ArchiveError("the log that waits for its upload has reached archive-spool-size")
        }
        if open.file == nil {
            open.file = try spool.createSegment(open.openName)
            segment = open
        }
        try open.file?.append(bytes)
        segment?.offsets = open.offsets.lowerBound..<open.offsets.upperBound + Int64(bytes.count)
        // A small spool must not fill within one interval.
        if open.offsets.count > settings.spoolByteLimit / 4 { seal() }
    }

    private mutating func lose(_ reason: String) {
        guard loss == nil else { return }
        seal()
        loss = reason
        // After a crash, the archive must not pass for complete.
        save()
    }

    private mutating func seal() {
        sealedAt = Clock.steadyMilliseconds()
        guard let open = segment, open.file != nil || loss == nil && open.time > open.sealedTime else { return }
        assert(open.file != nil || open.offsets.isEmpty, "the bytes of a segment are in its file")
        assert(open.time >= open.sealedTime, "the times of a timeline ascend")
        var next = open
        (next.file, next.sealedTime, next.offsets) = (nil, open.time, open.offsets.upperBound..<open.offsets.upperBound)
        (next.firstSkew, next.notes) = (nil, [])
        segment = next
        // A failed write may have left a part.
        open.file?.cut(to: open.offsets.count)
        let notesName = ObjectName(.notes(serial: open.serial), of: open.timeline, at: open.time)
        let notes = open.notes.isEmpty ? nil : (name: notesName, content: Note.encoded(open.notes))
        updatePosition()
        spool.seal(Spool.Sealed(name: open.name, isHeld: !open.isOwn, file: open.file, notes: notes), at: position)
        guard notes != nil else { return }
        guard spool.awaitSyncs() else { return pendingNotes += open.notes }
        // A restart would not find the note of a mark that lies in two files.
        spool.publish()
        // The next segment tries the notes again.
        if spool.hasFailure { segment?.notes = exchange(&pendingNotes, with: []) + open.notes }
    }

    private mutating func save() {
        updatePosition()
        spool.note(position)
        spool.publish()
    }

    private mutating func updatePosition() {
        guard let segment else { return }
        position.time = max(position.time, segment.time)
        if isRecovering, isBehindPosition(segment) { return }
        // During a loss, the log ends beyond anything that the archive will get.
        position.own = segment.isOwn ? (segment.timeline, segment.offsets.upperBound + (loss == nil ? 0 : 1)) : nil
    }

    /// Whether the position knows of later log. To lower the position would hide a gap.
    private func isBehindPosition(_ segment: Segment) -> Bool {
        if let own = position.own, own.timeline == segment.timeline { return own.end >= segment.offsets.upperBound }
        let timelines = position.lineages.map(\.timeline)
        return timelines.last != segment.timeline && timelines.contains(segment.timeline)
    }
}
