// The standard output of `apus archive follow`, and its cursor file. The file has one of these lines:
//
//     CURSOR
//     CURSOR postponed TIME      expiries are postponed around that wall time
//     snapshot TIME              the snapshot of that logical time may be incomplete

internal import ApusAdmin
internal import ApusArchive
internal import ApusConfiguration
internal import ApusExtraction
internal import ApusFeed
internal import ApusProtocol
internal import ApusSystem
internal import ArgumentParser
internal import Glibc

/// Writes whole steps, and then saves their cursor.
struct FeedOutput {
    enum Start {
        case cursor(FeedCursor)
        case snapshot(logicalTime: Int64)
    }

    private var printer: FeedPrinter
    private let cursorFile: String?
    /// The last step since the last flush, and whether its cursor is still to be printed.
    private var last: (step: FeedStep, needsCursor: Bool)?
    private var savedCursor: FeedCursor?

    init(_ printer: FeedPrinter, cursorFile: String?) { (self.printer, self.cursorFile) = (printer, cursorFile) }

    /// Reads the cursor file. Returns nil if it is missing or empty.
    mutating func resume(_ terminal: Terminal) throws -> Start? {
        guard let cursorFile, let content = try Blob.reading(cursorFile) else { return nil }
        let text = SavedText.lines(of: content.array, hasQuotes: false).flatMap(SavedText.withoutOuterBlanks).text
        let words = text.split(separator: " ").map(String.init)
        let time = words.last.flatMap { Int64($0) }.flatMap { (0..<LogicalClock.limit).contains($0) ? $0 : nil }
        guard let first = words.first else {
            terminal.note("Warning: \(cursorFile) is empty, so the feed begins at --from, and may repeat changes.")
            return nil
        }
        if words.count == 2, first == "snapshot", let time { return .snapshot(logicalTime: time) }
        let isPostponed = words.count == 3 && words[1] == "postponed" && time != nil
        guard words.count == 1 || isPostponed, let cursor = FeedCursor(first) else {
            throw ValidationError("The cursor is incomplete or damaged.")
        }
        if isPostponed, let time { printer.postponement = Postponement(around: time, isInUse: true) }
        return .cursor(cursor)
    }

    /// Prints all keys of a logical time, and returns the feed of the later changes.
    ///
    /// After an interruption, the same time must come again. A later one would leave the keys that were deleted meanwhile.
    mutating func addSnapshot(at time: Int64, of reader: inout ArchiveReader) throws -> Feed {
        let (isOfCluster, wallTime) = (try reader.feed(after: time).isOfCluster, reader.wallTime(at: time))
        try save(line: "snapshot \(time)")
        let snapshot = SnapshotPrinter(printer, at: wallTime, isOfCluster: isOfCluster, output: Self.write)
        let feed = try reader.copy(at: time, for: .feed) { try snapshot.add($0) }
        printer = snapshot.printer
        printer.add(feed.cursor, at: wallTime)
        try Self.write(printer.takeOutput())
        return feed
    }

    /// - Parameter withCursor: false if a silent shard may still upload changes that lie before the step's cursor.
    mutating func add(_ step: FeedStep, withCursor: Bool = true) throws {
        let hasLines = try printer.add(step)
        if hasLines, withCursor { printer.add(step.cursor, at: step.wallTime) }
        last = (step, needsCursor: withCursor && !hasLines)
        if printer.byteCount > 1 << 20 { try flush() }
    }

    mutating func flush() throws {
        guard let (step, needsCursor) = last.take() else { return }
        if needsCursor { printer.add(step.cursor, at: step.wallTime) }
        try Self.write(printer.takeOutput())
        try save(step.cursor)
    }

    /// Gives the reader the true expiries, after a snapshot. Returns false if it has them already.
    @discardableResult
    mutating func endPostponement(isFinal: Bool) throws -> Bool {
        try flush()
        guard printer.postponement != nil, let savedCursor else { return false }
        printer.endPostponement(isFinal: isFinal)
        try Self.write(printer.takeOutput())
        try save(savedCursor)
        return true
    }

    mutating func save(_ cursor: FeedCursor) throws {
        savedCursor = cursor
        try save(line: "\(cursor)" + (printer.postponement.map { " postponed \($0.wallTime)" } ?? ""))
    }

    private func save(line: String) throws {
        guard let cursorFile else { return }
        do { try Files.replace(cursorFile, with: Array("\(line)\n".utf8)) } catch {
            throw AdminError("Cannot write \(cursorFile): \(error.reason).")
        }
    }

    private static func write(_ bytes: [UInt8]) throws {
        do { try bytes.withBytes { try Files.write($0, to: STDOUT_FILENO) } } catch {
            throw AdminError("The feed cannot be written: \(error)")
        }
    }
}
