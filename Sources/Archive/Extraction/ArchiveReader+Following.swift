// Begins a feed at a time of the archive, with or without a copy of the data of that time.

package import ApusArchive
package import ApusFeed
internal import ApusLogFormat
internal import ApusNodeCommands
package import ApusProtocol

extension ArchiveReader {
    package var archiveID: UInt64 { archive.id }

    /// The last logical time of which any shard has uploaded its log.
    package var lastTime: Int64 { catalog.lastTime }

    package func feed(at cursor: FeedCursor) throws -> Feed { try Feed(archive, catalog, at: cursor, feedOptions) }

    /// The feed has exactly the changes that an extraction of this logical time lacks.
    package func feed(after time: Int64) throws -> Feed {
        try Feed(archive, catalog, after: cut(at: time), feedOptions)
    }

    /// Throws a `FeedBreak` if the source has lost data between a cursor and a logical time.
    package func requireNoLoss(after cursor: FeedCursor, through time: Int64) throws {
        try feed(at: cursor).requireNoLoss(through: time, in: catalog)
    }

    /// Whether a failover or a restart has taken back changes that were made before a logical time.
    package func hasTakenBackChanges(before time: Int64) throws -> Bool {
        guard let summary = catalog.cut(at: time), case let feed = try feed(after: time), feed.isOnLostBranch,
            let cut = try archive.resolve(summary)
        else { return false }
        try feed.noteCopy(of: cut, openIntents: [:])
        return feed.hasLostChanges
    }

    /// Passes the data of a logical time to `output` as RDB files, with nil after each. They include the expired keys.
    ///
    /// - Returns: the feed of the later changes. It also has the rest of the transactions that are open in the files.
    package mutating func copy(
        at time: Int64,
        for purpose: CopyPurpose = .standby,
        to output: @escaping @Sendable (Bytes?) throws -> Void
    ) throws -> Feed {
        let feed = try feed(after: time)
        guard let cut = try archive.resolve(cut(at: time)) else { throw failure("The log of the chosen time is gone.") }
        do {
            var writer = CutWriter(cut, catalog, archive, reporter, space: space, renamings: renamings)
            writer.purpose = purpose
            let openIntents = try writer.export(to: output) { try changes(releasing: $0, of: $1, after: cut) }
            try feed.noteCopy(of: cut, openIntents: openIntents)
        } catch let error as ArchiveError
            where error.badObject != nil && !faults.contains(where: { $0.badObject == error.badObject })
        {
            // An older base may serve. The files that were passed already then come again.
            try leaveOut([error])
            return try copy(at: time, for: purpose, to: output)
        }
        return feed
    }

    package func wallTime(at time: Int64) -> Int64 { catalog.wallTime(at: time) }

    /// The object with the users and indexes of a logical time.
    package func definitions(at time: Int64) -> ObjectName? {
        catalog.cut(at: time)?.parts.first { $0.slots.contains(0) }?.route.legs.flatMap(\.timeline.definitions).last {
            $0.time <= time
        }
    }

    private var feedOptions: Feed.Options {
        Feed.Options(CommandFamilies.standardTable, assuming: ReplaySettings(renamings: renamings))
    }

    private func cut(at time: Int64) throws -> Cut {
        guard let cut = catalog.cut(at: time) else { throw failure("\(ArchiveTime.logical(time)) cannot be restored.") }
        return cut
    }
}
