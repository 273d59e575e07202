// Finds out whether some shards of a source have gone on after the log of others has ended.

internal import ApusAdmin
internal import ApusArchive
internal import ApusCluster
internal import ApusFeed

package struct UnevenEnd: CustomStringConvertible {
    /// The count of changes ends here, so that the search stays short.
    static let changeLimit = 100_000

    /// The last time that all shards have in common, by the logical clock and in Unix milliseconds.
    package let commonTime: Int64
    package let commonWallTime: Int64
    let silentSlots: SlotSet
    /// The time for which the other shards have further log.
    let milliseconds: Int64
    let changeCount: Int

    package var description: String {
        "The log of the slots \(Feed.text(of: silentSlots)) ends at \(WallTime(commonWallTime)). The other shards have "
            + "\(milliseconds / 1000) seconds more, with \(changeCount >= Self.changeLimit ? "at least " : "")\(counted(changeCount, "change"))."
    }
}

extension ArchiveReader {
    /// Returns nil unless changes lie further beyond the common end than the shards differ by their uploads.
    package func unevenEnd() throws -> UnevenEnd? {
        guard let window = windows.last else { return nil }
        let feed = try feed(after: window.logTo)
        feed.passesSilentShards = true
        var (count, lastChange) = (0, window.logTo)
        var usualEnd: Int64 { window.logTo + 2 * feed.intervalMilliseconds + 500 }
        repeat {
            try feed.fetch()
            while count < UnevenEnd.changeLimit || lastChange <= usualEnd, let step = try feed.next(through: lastTime) {
                let changeCount = step.entries.reduce(0) { $0 + $1.changes.count }
                if changeCount > 0 { (count, lastChange) = (count + changeCount, step.cursor.time) }
            }
        } while !feed.isAtEnd && feed.cursor.time < lastTime
            && (count < UnevenEnd.changeLimit || lastChange <= usualEnd)
        let slots = feed.silentShards.reduce(into: SlotSet()) { if $1.time <= usualEnd { $0.formUnion($1.slots) } }
        guard lastChange > usualEnd, !slots.isEmpty else { return nil }
        return UnevenEnd(
            commonTime: window.logTo,
            commonWallTime: window.to,
            silentSlots: slots,
            milliseconds: lastTime - window.logTo,
            changeCount: count
        )
    }
}
