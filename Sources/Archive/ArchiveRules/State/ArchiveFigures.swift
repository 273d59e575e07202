// Counts the uploads and the gaps of a node.

internal import ApusArchive

struct ArchiveFigures {
    /// The finding of a gap lasts so long.
    private static let gapMilliseconds: Int64 = 86_400_000

    private var figures = ArchiveStatus()
    private var lastGap: ArchiveInstant?
    /// The gaps of the last report; nil before the first.
    private var reported: [Range<Int64>]?

    func status(at now: ArchiveInstant) -> ArchiveStatus {
        var status = figures
        status.hasNewGap = figures.gapCount > 0 && now.steady - (lastGap?.steady ?? 0) < Self.gapMilliseconds
        return status
    }

    mutating func noteUpload(_ name: ObjectName, byteCount: Int) {
        figures.uploadedByteCount += byteCount
        if name.completesBase { figures.baseCount += 1 }
    }

    mutating func noteFailedUpload() { figures.failedUploadCount += 1 }

    mutating func noteGap(_ reason: String, at now: ArchiveInstant) {
        (lastGap, figures.lastGap) = (now, reason)
        figures.gapCount += 1
    }

    /// Returns whether a report has a gap that the node has not counted, and that is not from before its start.
    mutating func hasNewGap(in report: AuditReport, startedAt start: Int64) -> Bool {
        let known = exchange(&reported, with: report.gaps)
        return report.gaps.contains { gap in
            let isCounted = lastGap.map { (gap.lowerBound - 1000...gap.upperBound).contains($0.logical) } == true
            return !isCounted && known.map { !$0.contains(where: gap.overlaps) } ?? (gap.upperBound >= start)
        }
    }

    mutating func reset() { figures = ArchiveStatus() }
}
