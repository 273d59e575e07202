// `apus archive follow`.

internal import ApusAdmin
internal import ApusArchive
internal import ApusConfiguration
internal import ApusExtraction
internal import ApusFeed
internal import ApusProtocol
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
    @Option(
        name: [.long, .customLong("cursor")],
        help: .init("Print the changes after this time or cursor, or after the `earliest` time.", valueName: "time")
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
            let advice = " To go on, load `apus archive extract` of a later time, and follow from that time."
            terminal.note("\(error)" + (error is FeedBreak ? advice : ""))
            throw ExitCode.failure
        }
    }

    func run(_ terminal: Terminal) throws {
        let end = try to.map { try read(time: $0, terminal) }
        guard !eachShard || to?.lowercased() == "latest" else {
            throw ValidationError("--each-shard needs --to latest.")
        }
        let (feed, reader) = try open(terminal)
        feed.passesSilentShards = eachShard
        // A time that the archive does not have yet is compared with the times of the steps.
        let limit =
            eachShard
            ? reader.lastTime
            : end?.logicalTime ?? end.flatMap { $0.wallTime == nil ? nil : try? reader.logicalTime(of: $0) }
        var output = Output(FeedPrinter(format, matching: match.map { Array($0.utf8) }), cursorFile: cursorFile)
        try output.save(feed.cursor)
        var (advancedAt, remark, endCount) = (Clock.steadyMilliseconds(), "", 0)
        func explain(_ text: String) { if exchange(&remark, with: text) != text { terminal.note(text) } }
        while feed.cursor.time < limit ?? .max, endCount < 3 {
            let isLate =
                Clock.steadyMilliseconds() - advancedAt > Self.patienceMilliseconds + 2 * feed.intervalMilliseconds
            do {
                try feed.fetch()
                while let step = try feed.next(through: limit ?? .max) {
                    guard limit != nil || step.wallTime <= end?.wallTime ?? .max else {
                        if step.entries.isEmpty { try output.add(step) }
                        return try output.flush()
                    }
                    try output.add(step)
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
            if isLate, Clock.steadyMilliseconds() - advancedAt > Self.patienceMilliseconds {
                explain("The feed waits for \(feed.awaited).")
            }
            usleep(UInt32(feed.pauseMilliseconds) * 1000)
        }
        if case .latest = end, !eachShard, let shortfall = reader.shortfall { terminal.note("Warning: \(shortfall)") }
    }

    private func open(_ terminal: Terminal) throws -> (Feed, ArchiveReader) {
        let saved = try cursorFile.flatMap { try Blob.reading($0) }.map {
            SavedText.lines(of: $0.array, hasQuotes: false).flatMap(SavedText.withoutOuterBlanks).text
        }
        .flatMap { $0.isEmpty ? nil : $0 }
        guard let text = saved ?? from else { throw ValidationError("Name a time or a cursor with --from.") }
        if saved != nil || FeedCursor.isMeant(by: text) {
            guard let cursor = FeedCursor(text) else { throw ValidationError("The cursor is incomplete or damaged.") }
            let reader = try archive.open(terminal, listsAll: false)
            return (try reader.feed(at: cursor), reader)
        }
        let start = text.lowercased() == "earliest" ? nil : try read(time: text, terminal)
        var hasWaited = false
        while true {
            let reader = try archive.open(terminal, listsAll: start == nil)
            if let first = reader.windows.first, let last = reader.windows.last, start?.wallTime ?? 0 <= last.to,
                start?.logicalTime ?? 0 <= last.logTo
            {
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

/// Writes whole steps, and then saves their cursor.
private struct Output {
    private var printer: FeedPrinter
    private let cursorFile: String?
    /// The last step since the last flush, and whether its cursor was printed.
    private var last: (step: FeedStep, isPrinted: Bool)?

    init(_ printer: FeedPrinter, cursorFile: String?) { (self.printer, self.cursorFile) = (printer, cursorFile) }

    mutating func add(_ step: FeedStep) throws {
        let hasLines = try printer.add(step)
        if hasLines { printer.addCursor(of: step) }
        last = (step, hasLines)
        if printer.byteCount > 1 << 20 { try flush() }
    }

    mutating func flush() throws {
        guard let (step, isPrinted) = last.take() else { return }
        if !isPrinted { printer.addCursor(of: step) }
        do { try printer.takeOutput().withBytes { try Files.write($0, to: STDOUT_FILENO) } } catch {
            throw AdminError("The feed cannot be written: \(error)")
        }
        try save(step.cursor)
    }

    func save(_ cursor: FeedCursor) throws {
        guard let cursorFile else { return }
        do { try Files.replace(cursorFile, with: Array("\(cursor)\n".utf8)) } catch {
            throw AdminError("Cannot write \(cursorFile): \(error.reason).")
        }
    }
}

extension FeedPrinter.Format: ExpressibleByArgument {}
