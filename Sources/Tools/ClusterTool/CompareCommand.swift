// `apus cluster compare`.

internal import ApusAdmin
internal import ApusArchive
internal import ApusConfiguration
internal import ApusExtraction
internal import ApusFeed
internal import ArgumentParser

struct Compare: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Says whether a standby equals its source at one moment.",
        discussion:
            "It reads the nodes of the standby, and the archive of the source. The exit code is 1 if they differ, or if the standby has stopped."
    )

    @Argument(help: "Any node of the standby, in place of --node.") var address: Endpoint?
    @Option(help: .init("The number of differences that are named.", valueName: "n")) var limit: UInt16 = 20
    @Option(help: .init("The archive of the source. (default: as for the standby)", valueName: "url")) var archiveUrl:
        String?
    @OptionGroup(title: "Archive options (default: the settings of the nodes)") var store: Recover.StoreOptions
    @OptionGroup(title: "Extraction options") var scratch: ScratchOptions
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        var space = ScratchSpace()
        try scratch.apply(to: &space, beside: nil)
        let region = try Region(options.entrance(at: address))
        let result = try region.compare(limit: Int(limit)) { url, text, output in
            let settings = try store.settings(for: archiveUrl ?? url, of: region.cluster, isOfSource: true)
            var reader = try ArchiveReader(settings, listsAll: true, terminal)
            guard let cursor = FeedCursor(text), cursor.archiveID == reader.archiveID else {
                throw AdminError("The standby follows another archive than \(settings.url).")
            }
            reader.space = space
            _ = try reader.copy(at: cursor.time, for: .comparison, to: output)
        }
        let source = "its source of \(WallTime(result.time)), which had \(counted(result.keyCount, "key"))"
        terminal.show(lines: ["The standby \(result.equal ? "equals" : "differs from") \(source)."] + result.lines)
        try terminal.show(json: result)
        if let failure = result.failure { terminal.note("It does not follow its source. \(failure)") }
        if !result.equal || result.failure != nil { throw ExitCode.failure }
    }
}
