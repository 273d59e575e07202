// A source may be a standby itself. While it copies, it has only a part of the data, so its own standby skips that time.

internal import ApusEngine
internal import ApusExtraction
internal import ApusFeed

/// A copy of the source, and how far the search for its end has come.
struct SourceCopy {
    /// A logical time at which the source was copying.
    let start: Int64
    /// The source was still copying here.
    private var cursor: FeedCursor

    init(from start: Int64, through cursor: FeedCursor) { (self.start, self.cursor) = (start, cursor) }

    func mayInclude(_ time: Int64, of reader: ArchiveReader) -> Bool {
        time >= start && cursor.archiveID == reader.archiveID
    }

    /// Returns the next logical time at which the data may be whole; nil if the archive has none within `limit` yet.
    mutating func findEnd(in reader: ArchiveReader, within limit: ApplyLimit) throws -> Int64? {
        do {
            let feed = try reader.feed(at: cursor)
            repeat {
                try feed.fetch()
                while let step = try feed.next() {
                    guard step.wallTime <= limit.wallTime, step.cursor.time <= limit.logicalTime else { return nil }
                    if step.sourceRoles.contains(where: { $0 != .copying }) { return step.cursor.time }
                    cursor = step.cursor
                }
            } while !feed.isAtEnd
            return nil
        } catch let cause as FeedBreak where cause.kind == .unloggedChange {
            return max(cause.time, cursor.time)
        }
    }
}

extension FeedStep {
    /// The roles that the source has logged in this step.
    var sourceRoles: [StandbyRecord.Role] { entries.compactMap(\.standbyRecord?.role).filter { $0 != .joining } }
}
