// Searches the log for a command or a key.

internal import ApusAdmin
package import ApusArchive
internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusSystem

package struct LogQuery {
    /// The first words of the command, in any case.
    let words: [String]
    let key: [UInt8]?
    /// Nil for the beginning of the archive.
    let start: ArchiveTime?
    let end: ArchiveTime
    let limit: Int
    /// The `rename-command` lines for a log of 1.2.
    package var renamings: [(old: String, new: String)] = []

    package init(words: [String], key: [UInt8]?, from start: ArchiveTime?, to end: ArchiveTime, limit: Int) {
        (self.words, self.key, self.start, self.end, self.limit) = (
            words.map { $0.lowercased() }, key, start, end, limit
        )
    }

    /// Whether the start is later than the end.
    package var isEmpty: Bool { range(\.wallTime) == nil || range(\.logicalTime) == nil }

    /// Returns the bounds that are given by one of the clocks.
    fileprivate func range(_ time: (ArchiveTime) -> Int64?) -> ClosedRange<Int64>? {
        let (first, last) = (start.flatMap(time) ?? 0, time(end) ?? .max)
        return first <= last ? first...last : nil
    }

    func matches(_ arguments: Arguments, _ table: CommandTable) -> Bool {
        guard arguments.count >= words.count,
            words.indices.allSatisfy({
                arguments[$0].count == words[$0].utf8.count && arguments[$0].text.lowercased() == words[$0]
            })
        else { return false }
        guard let key else { return true }
        guard let command = table.command(recordedAs: arguments), command.arity.allows(arguments.count) else {
            return false
        }
        return command.traits.contains(.empties) || arguments[0].isWord("SWAPDB")
            || key.withBytes { key in command.allKeyPositions(in: arguments).contains { arguments[$0].isEqual(to: key) }
            }
    }
}

package struct LoggedCommand: Encodable {
    package let unixMilliseconds: Int64
    /// The last wall time before the change; nil if that time cannot be restored, or not yet, or if the clocks have shown it twice.
    package let before: Int64?
    /// The same moment as an argument of `--to`, also where the wall time is not unique.
    package let beforeName: String?
    package let command: String
    package let shardCount: Int
}

extension ArchiveReader {
    private typealias Hit = LogSearch.Hit

    /// The search lists so much more log on both sides, because the records of a transaction may lie there.
    private static let marginMilliseconds: Int64 = 120_000

    /// Returns the newest matches, the oldest first, and whether there are older ones.
    package func find(_ query: LogQuery) throws -> (commands: [LoggedCommand], hasMore: Bool) {
        let table = try ScratchNode(databaseCount: 1).commands
        guard let walls = query.range(\.wallTime), let logical = query.range(\.logicalTime) else { return ([], false) }
        let times = clock.times(during: walls).clamped(to: logical)
        let (start, end) = (times.lowerBound, min(times.upperBound, LogicalClock.limit))
        let listed = max(0, start - Self.marginMilliseconds)...end + Self.marginMilliseconds
        let legs = try archive.log(of: Array(catalog.timelines.values), during: listed).flatMap(\.legs).filter {
            $0.run.time >= start
        }
        var search = LogSearch(for: query, in: archive, table, reporter) {
            logical.contains($0) && walls.contains(catalog.wallTime(at: $0))
        }
        let joined = Self.joinShards(try search.hits(in: legs, from: start, until: end))
        return (joined.suffix(query.limit).map(describe), joined.count > query.limit)
    }

    /// A FLUSHALL of the gateway is in the log of each shard, and counts from the first one on.
    private static func joinShards(_ hits: [Hit]) -> [Hit] {
        var (joined, places) = ([Hit](), [String: Int]())
        for hit in hits.sorted(by: { $0.time < $1.time }) {
            if let place = places[hit.text], hit.time - joined[place].time < 10_000,
                joined[place].timelines.isDisjoint(with: hit.timelines)
            {
                joined[place].timelines.formUnion(hit.timelines)
            } else {
                places[hit.text] = joined.count
                joined.append(hit)
            }
        }
        return joined
    }

    private func describe(_ hit: Hit) -> LoggedCommand {
        let before = catalog.wallTime(at: hit.time - LogicalClock.step / 2)
        let isClosed = hit.time < catalog.windows.last?.upperBound ?? 0
        // Several logical times can share a wall time.
        let safe = [before, before - 1, before - 100].first {
            if case .one(let time) = clock.read($0) { time < hit.time } else { false }
        }
        let name: ArchiveTime? =
            safe.map { .wall(WallTime($0)) } ?? catalog.cut(at: hit.time - 1).map { .logical($0.time) }
        return LoggedCommand(
            unixMilliseconds: catalog.wallTime(at: hit.time),
            before: isClosed ? safe : nil,
            beforeName: isClosed ? name?.description : nil,
            command: hit.text,
            shardCount: hit.timelines.count
        )
    }
}
