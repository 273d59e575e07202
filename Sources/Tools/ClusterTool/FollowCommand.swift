// `apus archive follow`.

internal import ApusAdmin
internal import ApusArchive
internal import ApusExtraction
internal import ApusFeed
internal import ApusSystem
internal import ArgumentParser
internal import Glibc

struct Follow: ArchiveCommand {
    static let configuration = CommandConfiguration(
        abstract: "Prints each change as a line of JSON, and waits for more.",
        discussion:
            "A line with a cursor follows the changes of each moment. Pass the last one to --from to go on exactly there."
    )

    /// A gap is an error after so long, and a feed that stands still says why.
    private static let patienceMilliseconds: Int64 = 15_000

    @OptionGroup var archive: ArchiveOptions
    @OptionGroup(title: "For a snapshot") var scratch: ScratchOptions
    @Option(
        name: [.long, .customLong("cursor")],
        help: .init(
            "Print the changes after this time or cursor, or after the `earliest` time. With `snapshot`, all keys come first.",
            valueName: "time"
        )
    )
    var from: String?
    @Option(help: .init("End at this time. (default: never)", valueName: "time")) var to: String?
    @Option(
        help: .init("Print only flushes, and the changes of keys that match. It can be repeated.", valueName: "pattern")
    )
    var match: [String] = []
    @Option(help: "With resp, the output is for `redis-cli --pipe`.") var format = FeedPrinter.Format.json
    @Option(
        help: .init(
            "Keep the cursor of the printed changes here. If the file exists, it replaces --from.",
            valueName: "file"
        ),
        completion: .file()
    )
    var cursorFile: String?
    @Flag(help: "With --to latest, print each shard to the end of its own log, also if another one has ended earlier.")
    var eachShard = false

    /// The standard output has only the feed.
    func run() throws {
        let terminal = Terminal(isJSON: true)
        do { try run(terminal) } catch let error where !(error is ValidationError) {
            let advice =
                " To go on, discard what the feed has given, and begin again with `--from snapshot` and a new cursor file."
            terminal.note("\(error)" + (error is FeedBreak ? advice : ""))
            throw ExitCode.failure
        }
    }

    func run(_ terminal: Terminal) throws {
        let end = try to.map { try read(time: $0, terminal) }
        guard !eachShard || (to?.lowercased() == "latest" && cursorFile == nil) else {
            throw ValidationError("--each-shard needs --to latest. It excludes --cursor-file, as it cannot be resumed.")
        }
        var output = FeedOutput(FeedPrinter(format, matching: match.map { Array($0.utf8) }), cursorFile: cursorFile)
        let (feed, reader) = try open(until: end, &output, terminal)
        feed.passesSilentShards = eachShard
        // A time that the archive does not have yet is compared with the times of the steps.
        let limit =
            eachShard
            ? reader.lastTime
            : end?.logicalTime ?? end.flatMap { $0.wallTime == nil ? nil : try? reader.logicalTime(of: $0) }
        try output.save(feed.cursor)
        var (advancedAt, remark, endCount) = (Clock.steadyMilliseconds(), "", 0)
        func explain(_ text: String) { if exchange(&remark, with: text) != text { terminal.note(text) } }
        while feed.cursor.time < limit ?? .max, endCount < 3 {
            let isLate =
                Clock.steadyMilliseconds() - advancedAt > Self.patienceMilliseconds + 2 * feed.intervalMilliseconds
            let fetchedAt: Int64
            do {
                try feed.fetch()
                fetchedAt = Clock.steadyMilliseconds()
                while let step = try feed.next(through: limit ?? .max) {
                    guard limit != nil || step.wallTime <= end?.wallTime ?? .max else {
                        if step.entries.isEmpty { try output.add(step) }
                        return _ = try output.endPostponement(isFinal: true)
                    }
                    try output.add(step, withCursor: feed.silentShards.isEmpty)
                    (advancedAt, remark) = (Clock.steadyMilliseconds(), "")
                }
            } catch {
                try output.flush()
                let mayPass =
                    (error as? FeedBreak).map { $0.kind == .gap && !isLate }
                    ?? ((error as? ArchiveError)?.badObject == nil && !(error is AdminError))
                guard mayPass, end == nil else { throw error }
                explain("\(error) The feed tries again.")
                sleep(1)
                continue
            }
            try output.flush()
            guard feed.isAtEnd else { continue }
            if case .latest = end {
                endCount += 1
                continue
            }
            // A reader that has held the feed up is behind again.
            if feed.cursor.time < limit ?? .max, Clock.steadyMilliseconds() - fetchedAt < 1000,
                try output.endPostponement(isFinal: false)
            {
                terminal.note("The feed has caught up. The server is ready for clients when it has set the expiries.")
            }
            if isLate, Clock.steadyMilliseconds() - advancedAt > Self.patienceMilliseconds {
                explain("The feed waits for \(feed.awaited).")
            }
            usleep(UInt32(feed.pauseMilliseconds) * 1000)
        }
        try output.endPostponement(isFinal: true)
        if case .latest = end, !eachShard, let shortfall = reader.shortfall { terminal.note("Warning: \(shortfall)") }
    }

    private func open(until end: ArchiveTime?, _ output: inout FeedOutput, _ terminal: Terminal) throws -> (
        Feed, ArchiveReader
    ) {
        func feed(at cursor: FeedCursor) throws -> (Feed, ArchiveReader) {
            let reader = try archive.open(terminal, listsAll: false)
            return (try reader.feed(at: cursor), reader)
        }
        func snapshot(at time: Int64, of reader: ArchiveReader) throws -> (Feed, ArchiveReader) {
            var reader = reader
            try scratch.apply(to: &reader.space, beside: nil)
            return (try output.addSnapshot(at: time, of: &reader), reader)
        }
        switch try output.resume(terminal) {
        case .cursor(let cursor): return try feed(at: cursor)
        case .snapshot(let time): return try snapshot(at: time, of: archive.open(terminal, listsAll: true))
        case nil: break
        }
        guard let text = from else { throw ValidationError("Name a time, a cursor or `snapshot` with --from.") }
        if FeedCursor.isMeant(by: text) {
            guard let cursor = FeedCursor(text) else { throw ValidationError("The cursor is incomplete or damaged.") }
            return try feed(at: cursor)
        }
        let start = ["earliest", "snapshot"].contains(text.lowercased()) ? nil : try read(time: text, terminal)
        var hasWaited = false
        while true {
            let reader = try archive.open(terminal, listsAll: start == nil)
            if let first = reader.windows.first, let last = reader.windows.last, start?.wallTime ?? 0 <= last.to,
                start?.logicalTime ?? 0 <= last.logTo
            {
                if text.lowercased() == "snapshot" {
                    let endsEarlier = end?.wallTime ?? .max < last.to || end?.logicalTime ?? .max < last.logTo
                    return try snapshot(at: reader.logicalTime(of: endsEarlier ? end ?? .latest : .latest), of: reader)
                }
                return (try reader.feed(after: start.map(reader.logicalTime) ?? first.logFrom), reader)
            }
            guard to?.lowercased() != "latest", start?.wallTime ?? 0 < Clock.unixMilliseconds() + 60_000 else {
                throw AdminError("The archive does not have that time yet. `apus archive list` shows its times.")
            }
            if !exchange(&hasWaited, with: true) { terminal.note("The feed waits until the archive has that time.") }
            usleep(500_000)
        }
    }
}

extension FeedPrinter.Format: ExpressibleByArgument {}
