// The file with which a node that restarts continues its archive.

internal import ApusArchive
internal import ApusArchiveRules
internal import ApusSystem

struct SpoolPosition {
    static let file = "position"
    private static let timelineLimit = 32

    /// See `Note.owner`.
    var owner = randomID()
    /// The logical clock must go on from here.
    var time: Int64 = 0
    /// The end of the log that this node has written as a primary; nil if it was a replica last.
    var own: (timeline: TimelineID, end: Int64)?
    /// The last timeline of which its primary has told this node that the archive has a part.
    var uploadedByPrimary: TimelineID?
    /// The timelines of its log, the newest last. A data file may be from any of them.
    private(set) var lineages: [TimelineWriter.Lineage] = []

    init(_ spool: Spool) {
        for words in spool.lines(of: Self.file) {
            let numbers = words.compactMap { UInt64($0) }
            switch (words.first, numbers.count) {
            case ("owner", _) where words.count == 2: owner = words[1]
            case ("time", 1): time = min(Int64(clamping: numbers[0]), LogicalClock.limit)
            case ("own", 2): own = (numbers[0], Int64(numbers[1] % (1 << 62)))
            case ("uploaded", 1): uploadedByPrimary = numbers[0]
            case ("timeline", 2): lineages.append(TimelineWriter.Lineage(timeline: numbers[0], history: numbers[1]))
            default: continue
            }
        }
    }

    mutating func add(_ lineage: TimelineWriter.Lineage) {
        if lineages.last != lineage { lineages = lineages.suffix(Self.timelineLimit - 1) + [lineage] }
    }

    /// The node makes changes that the archive does not get.
    mutating func forgetLog() { (own, uploadedByPrimary, lineages) = (nil, nil, []) }

    func save(in spool: Spool) throws(SystemError) {
        var lines: [[Any]] =
            [["owner", owner], ["time", time]] + lineages.map { ["timeline", $0.timeline, $0.history] }
        if let own { lines.append(["own", own.timeline, own.end]) }
        if let uploadedByPrimary { lines.append(["uploaded", uploadedByPrimary]) }
        try spool.write(lines, to: Self.file)
    }
}
