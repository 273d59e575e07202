// Finds the changes with which a shard has completed its transactions after a cut. To run their commands again would not
// do, because a command such as SPOP would get another result.

internal import ApusArchive
internal import ApusFeed
internal import ApusSystem
internal import ApusTransactions
internal import Glibc

extension ArchiveReader {
    private static let patienceMilliseconds: Int64 = 30_000

    /// - Parameter intents: the intents that are open in the timeline at the resolved cut, and were decided before it.
    func changes(releasing intents: Set<TransactionID>, of timeline: TimelineID, after cut: Cut) throws -> [FeedChange]
    {
        let (feed, start) = (try feed(after: cut.time), Clock.steadyMilliseconds())
        try feed.noteCopy(of: cut, openIntents: [timeline: intents])
        var changes: [FeedChange] = []
        while !feed.cursor.openIntents.isDisjoint(with: intents) {
            if let step = try feed.next() {
                changes += step.entries.filter { $0.release.map(intents.contains) == true }.flatMap(\.changes)
                continue
            }
            if feed.isAtEnd {
                guard Clock.steadyMilliseconds() - start < Self.patienceMilliseconds + 2 * feed.intervalMilliseconds
                else {
                    throw ArchiveError("A transaction of that time is incomplete without \(feed.awaited).")
                }
                usleep(UInt32(feed.pauseMilliseconds) * 1000)
            }
            try feed.fetch()
        }
        return changes
    }
}
