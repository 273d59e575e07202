// The subcommand that runs a command on one node. It needs no survey, which a busy node would refuse.

internal import ApusAdmin
internal import ApusLink
internal import ArgumentParser

struct Send: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Runs a command only on the node of --node, without asking.",
        discussion: "Put -- before a command with words that look like options."
    )

    @Argument(help: "The command and its arguments.") var command: [String]
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        let (cluster, request) = (try options.entrance(), Request(command))
        if request.title == "CONFIG REWRITE" { try cluster.survey().requireOwnFiles([cluster.ask(cluster.entry)]) }
        if request.title == "ACL SAVE", let survey = try? cluster.survey() {
            try cluster.requireOwnACLFiles([cluster.ask(cluster.entry)], in: survey)
        }
        let reply = try cluster.connection(to: cluster.entry).call(request)
        terminal.show(lines: reply.lines)
        try terminal.show(json: reply)
    }
}
