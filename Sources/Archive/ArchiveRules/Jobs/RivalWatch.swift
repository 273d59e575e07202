// Looks for another primary that writes into the archive.
//
// Outside a cluster, no vote says whether a new primary is a successor, a clone, or one that was replaced. So it uploads
// only when all others have stopped.

internal import ApusArchive
internal import ApusConfiguration
internal import ApusProtocol

package struct RivalWatch: Sendable {
    /// A node is a clone if another primary has taken writes for so long after its start.
    private static let cloneMilliseconds: Int64 = 60_000

    let timeline: TimelineID
    /// The logical time of the newest log of another node; nil if there is no recent one.
    private(set) var rivalEnd: Int64?
    /// The message for the case that this node must not take over.
    private(set) var refusal = ""
    private let origin: TimelineOrigin
    private let ownTimelines: Set<TimelineID>
    private let settings: ArchiveSettings
    /// The logical time of the newest log that this node has uploaded.
    private var ownEnd: Int64 = 0
    /// Both since the start of the timeline.
    private var (own, rival) = (ClientActivity(), ClientActivity())
    private var scannedOffset: Int64 = 0

    init(for timeline: TimelineID, _ origin: TimelineOrigin, ownTimelines: Set<TimelineID>, _ settings: ArchiveSettings)
    {
        (self.timeline, self.origin, self.ownTimelines, self.settings) = (timeline, origin, ownTimelines, settings)
    }

    /// A primary that runs uploads within so many milliseconds.
    var patience: Int64 { settings.intervalMilliseconds + 1500 }
    /// A rival may go on for so long without a finding. Sentinel demotes a former primary after about ten seconds.
    var grace: Int64 { isPromotedReplica ? 3 * patience : Catalog.handOverMilliseconds }
    /// Whether this node was the last writer.
    var isAlone: Bool { rivalEnd.map { ownEnd - $0 > patience } ?? true }
    /// Whether another primary has run beside this one for longer than a hand-over takes.
    var hasOverlap: Bool { isAfterHandOver(rivalEnd ?? 0) }
    var hasWrites: Bool { own.end(beside: rival) > 0 }

    /// The time from which the new timeline counts, once the rival has stopped. A former primary keeps the times until its
    /// last write. Nil while this node is idle and has older data: the rival may only be restarting.
    var takeoverTime: Int64? {
        let rivalWrites = max(origin.time, rival.end(beside: own))
        guard hasOverlap else { return max(origin.time, rival.changeEnd) }
        guard isPromotedReplica else { return hasWrites ? rivalEnd : nil }
        guard hasWrites else { return isAfterHandOver(rivalWrites) ? nil : rivalEnd }
        return rivalWrites
    }

    /// - Parameter waiting: the objects of the spool.
    mutating func look(into archive: Archive, waiting: [ObjectName], from site: some ArchiveSite) throws {
        let start =
            try rivalEnd.map { $0 + 1 } ?? min(origin.time, archive.report()?.lastTime ?? 0)
            - settings.arrivalMilliseconds
        var overlap: [ObjectName] = []
        try archive.list("log", from: start) { name in
            let isOwn = ownTimelines.contains(name.timeline)
            if isOwn { ownEnd = name.time } else { rivalEnd = name.time }
            if !isOwn, name.time > origin.time, name.range?.isEmpty == false { overlap.append(name) }
            return true
        }
        for name in overlap.reversed() where name.time > rival.changeEnd {
            try (archive.find("\(name)") ?? Blob([])).withBytes { rival.scan($0, of: name) }
        }
        for name in waiting where hasOverlap && name.timeline == timeline {
            guard let range = name.range, !range.isEmpty, range.upperBound > scannedOffset else { continue }
            try site.content(of: name)?.withBytes { own.scan($0, of: name) }
            scannedOffset = range.upperBound
        }
        let error = site.refusal("Another primary has written into the archive since this one has begun.")
        refusal = "\(error)"
        guard rival.changeEnd - origin.time > Self.cloneMilliseconds else { return }
        try WriterIdentity.setCopy(true, at: site)
        throw error
    }

    private var isPromotedReplica: Bool { origin.predecessor != 0 && !ownTimelines.contains(origin.predecessor) }

    private func isAfterHandOver(_ time: Int64) -> Bool { time - origin.time > Catalog.handOverMilliseconds }
}
