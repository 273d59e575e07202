// `apus cluster delete` removes the keys that match a pattern.

internal import ApusAdmin
internal import ArgumentParser

struct Delete: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Deletes the keys that match a pattern.",
        discussion: "It counts them first, and works in small steps. Slots may move and primaries may fail meanwhile."
    )

    @Option(help: .init("A pattern as for SCAN, such as 'cache:*'.", valueName: "pattern")) var match: String
    @Option(help: .init("The database of the keys.", valueName: "n")) var database = 0
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        try consent.carryOut(options.cluster().deleting(matching: match, in: database, terminal), terminal)
    }
}
