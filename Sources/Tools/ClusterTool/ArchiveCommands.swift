// The subcommands of `apus archive`. They only read the archive, and need no running node.

internal import ApusAdmin
internal import ApusArchive
internal import ApusConfiguration
internal import ApusExtraction
internal import ApusSystem
internal import ArgumentParser

struct ArchiveRoot: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "archive",
        _superCommandName: "apus",
        abstract: "Reads the continuous backup that `archive-url` keeps.",
        discussion:
            "A time is `latest`, a Unix time, ISO 8601 such as 2030-01-31T23:59:00Z, words such as '10 minutes ago', or a name such as log:1896134340000.",
        subcommands: [List.self, Find.self, Verify.self, Extract.self, Follow.self]
    )
}

protocol ArchiveCommand: ToolCommand {
    var archive: ArchiveOptions { get }
}

extension ArchiveCommand {
    var isJSON: Bool { archive.json }

    /// Says how it has read a time.
    func read(time text: String, _ terminal: Terminal) throws -> ArchiveTime {
        guard let named = ArchiveTime(text, now: Clock.unixMilliseconds()) else {
            throw ValidationError("\(text.debugDescription) is no time. \(ArchiveRoot.configuration.discussion)")
        }
        guard case .wall(let time) = named else { return named }
        terminal.note("\"\(text)\" is read as \(time)\(time.isLocal ? ", by the time zone of this machine" : "").")
        return named
    }
}

private struct List: ArchiveCommand {
    static let configuration = CommandConfiguration(abstract: "Shows the times that can be restored.")

    private struct Result: Encodable {
        let windows: [ArchiveReader.Window]
        let problems: [String]
        let losses: [String]
    }

    @OptionGroup var archive: ArchiveOptions

    func run(_ terminal: Terminal) throws {
        let reader = try archive.open(terminal, listsAll: true)
        let result = Result(
            windows: reader.windows,
            problems: reader.faults.map(\.description) + [reader.shortfall].compactMap(\.self),
            losses: reader.losses
        )
        func length(_ start: Int64, _ end: Int64) -> String {
            Figures.duration(seconds: Double(max(0, end - start)) / 1000)
        }
        var lines = [result.windows.isEmpty ? "No time can be restored yet." : "These times can be restored:"]
        let hasSteps = zip(result.windows, result.windows.dropFirst()).contains {
            $1.followsClockStep || $1.from < $0.to
        }
        for (index, window) in result.windows.enumerated() {
            if index > 0, case let end = result.windows[index - 1].to {
                let step =
                    "the clocks step \(end < window.from ? "forward" : "back") by \(length(0, abs(window.from - end)))"
                lines.append("  " + (window.followsClockStep ? step : "a gap of \(length(end, window.from))"))
            }
            let names =
                hasSteps
                ? ", or from \(ArchiveTime.logical(window.logFrom)) to \(ArchiveTime.logical(window.logTo))" : ""
            lines.append("  \(window) (\(length(window.from, window.to)))\(names)")
        }
        if let last = result.windows.last {
            lines.append("The newest one is \(length(last.to, Clock.unixMilliseconds())) old.")
        }
        terminal.show(lines: lines + result.losses + result.problems)
        try terminal.show(json: result)
    }
}

private struct Find: ArchiveCommand {
    static let configuration = CommandConfiguration(
        abstract: "Shows when a command ran or a key changed, and the last time before it.",
        discussion:
            "The log has commands as replicas get them: a script appears as its writes, and EXPIRE as PEXPIREAT."
    )

    @OptionGroup var archive: ArchiveOptions
    @Argument(help: "The first words of a command, such as FLUSHALL.") var command: [String] = []
    @Option(parsing: .unconditional, help: "The name of a key, in any database.") var key: String?
    @Option(help: .init("Search only from this time on, which is faster.", valueName: "time")) var from: String?
    @Option(help: .init("Search only up to this time.", valueName: "time")) var to = "latest"
    @Option(help: .init("Show so many of the newest matches.", valueName: "count")) var limit = 100

    func validate() throws {
        guard key != nil || !command.isEmpty else { throw ValidationError("Name a command, or a key with --key.") }
        guard (1...1_000_000).contains(limit) else { throw ValidationError("--limit must be from 1 to 1000000.") }
    }

    func run(_ terminal: Terminal) throws {
        let (start, end) = (try from.map { try read(time: $0, terminal) }, try read(time: to, terminal))
        let words = command.prefix(1).flatMap { $0.split(separator: " ").map(String.init) } + command.dropFirst()
        var query = LogQuery(words: words, key: key.map { Array($0.utf8) }, from: start, to: end, limit: limit)
        guard !query.isEmpty else { throw ValidationError("--from is later than --to.") }
        let reader = try archive.open(terminal, listsAll: false)
        query.renamings = reader.renamings
        let (commands, hasMore) = try reader.find(query)
        if hasMore { terminal.note("There are older matches. Pass --limit or --to to see them.") }
        if commands.isEmpty {
            terminal.note(
                "The archive has no such command. The newest ones arrive within archive-interval. Changes of a cluster's users and "
                    + "indexes are not in the log, and a command across shards appears as its effects: try --key."
            )
        }
        if reader.gapCount > 0 { terminal.note("The archive has gaps, so commands may be missing.") }
        terminal.show(
            lines: commands.map { found in
                let shards = found.shardCount > 1 ? " on \(found.shardCount) shards" : ""
                let before =
                    found.beforeName.map { "before it: --to \($0)" }
                    ?? "the time before it cannot be restored, or not yet"
                return "\(WallTime(found.unixMilliseconds))  \(found.command)\(shards)  (\(before))"
            }
        )
        try terminal.show(json: commands)
    }
}

private struct Verify: ArchiveCommand {
    static let configuration = CommandConfiguration(
        abstract: "Reads all objects, and restores a time without keeping the result."
    )

    @OptionGroup var archive: ArchiveOptions
    @OptionGroup var scratch: ScratchOptions
    @Option(help: .init("The time to restore. With `latest`, a gap counts as a failure.", valueName: "time")) var to =
        "latest"

    func run(_ terminal: Terminal) throws {
        var (time, reader) = (try read(time: to, terminal), try archive.open(terminal, listsAll: true))
        try scratch.apply(to: &reader.space, beside: nil)
        let (objectCount, manifest) = try reader.verify(time)
        terminal.note(
            "All \(objectCount) objects are intact, and they give \(counted(manifest.keyCount, "key")) at \(WallTime(manifest.unixMilliseconds))."
        )
        try terminal.show(json: manifest)
    }
}

private struct Extract: ArchiveCommand {
    static let configuration = CommandConfiguration(
        abstract: "Writes the data of one moment as a backup, for `apus cluster restore`."
    )

    @OptionGroup var archive: ArchiveOptions
    @Argument(help: "A new folder.", completion: .directory, transform: folderPath) var folder: String
    @OptionGroup var scratch: ScratchOptions
    @Option(help: .init("The moment.", valueName: "time")) var to: String

    func run(_ terminal: Terminal) throws {
        var (time, reader) = (try read(time: to, terminal), try archive.open(terminal, listsAll: false))
        try scratch.apply(to: &reader.space, beside: folder)
        let manifest = try reader.extract(time, into: folder)
        terminal.note(
            "\(folder) has the \(counted(manifest.keyCount, "key")) of \(WallTime(manifest.unixMilliseconds)) (\(byteText(manifest.byteCount))). `apus cluster restore` loads them."
        )
        try terminal.show(json: manifest)
    }
}
