// The subcommand that runs a command on many nodes.

internal import ApusAdmin
internal import ApusLink
internal import ArgumentParser

struct Call: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Runs a command on all nodes, primaries or replicas.",
        discussion:
            "On all nodes, CONFIG SET and changes of users and roles last, and reach new nodes, too. "
            + "A command that deletes data or ends nodes asks first. Put -- before a command with words that look like options."
    )

    enum Audience: EnumerableFlag { case all, primaries, replicas }

    private struct Answer: Encodable {
        let node: String
        let reply: Reply?
        let error: String?
    }

    @Argument(parsing: .allUnrecognized, help: "The command and its arguments.") var command: [String]
    @Flag(help: "The nodes that run it.") var audience = Audience.all
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Connection options") var options: CommonOptions

    private static let destructive = [
        "FLUSHALL", "FLUSHDB", "SHUTDOWN", "CLUSTER RESET", "CLUSTER FLUSHSLOTS", "FUNCTION FLUSH",
    ]

    func run(_ terminal: Terminal) throws {
        let words = command.first == "--" ? Array(command.dropFirst()) : command
        if ["-h", "--help"].contains(words.first) { return print(Self.helpMessage()) }
        guard words.first?.hasPrefix("-") == false else {
            throw ValidationError(words.first.map { "Unknown option '\($0)'" } ?? "Name a command.")
        }
        let (request, doubt) = Self.request(of: words)
        let cluster = try options.cluster()
        let survey = try cluster.survey()
        let nodes = survey.nodes.filter { audience == .all || $0.isPrimary == (audience == .primaries) }
        if request.title == "CONFIG REWRITE" { try survey.requireOwnFiles(nodes) }
        if request.title == "ACL SAVE" { try cluster.requireOwnACLFiles(nodes, in: survey) }
        if let doubt { terminal.note(doubt) }
        if consent.dryRun || doubt != nil || Self.destructive.contains(request.title) {
            guard try consent.ask(plan: ["Run \(request.title) on \(counted(nodes.count, "node"))."], terminal) else {
                return
            }
        }
        let shared = audience == .all ? try cluster.share(request, among: nodes) : nil
        let results =
            shared?.map { Result<Reply, any Error>.success($0) }
            ?? concurrently(nodes) { try cluster.connection(to: $0).pipeline([request])[0] }
        let answers = zip(nodes, results).map {
            node,
            result in
            switch result {
            case .success(let reply):
                Answer(node: "\(node.address)", reply: reply.error == nil ? reply : nil, error: reply.error)
            case .failure where request.title == "SHUTDOWN" && node.isUp:
                Answer(node: "\(node.address)", reply: .null, error: nil)
            case .failure(let error): Answer(node: "\(node.address)", reply: nil, error: "\(error)")
            }
        }
        for answer in answers {
            let lines = answer.reply?.lines ?? ["(error) \(answer.error ?? "")"]
            terminal.show(
                lines: lines.count == 1
                    ? ["\(answer.node): \(lines[0])"] : ["\(answer.node):"] + lines.map { "    " + $0 }
            )
        }
        try terminal.show(json: answers)
        if answers.contains(where: { $0.error != nil }) { throw ExitCode.failure }
        if shared == nil, RemoteCluster.isShareable(request) {
            terminal.note(
                "The change is not shared, so it ends with a restart. Write it into the files of the nodes, too."
            )
        }
    }

    /// Spells a `maxmemory` as servers need it, and returns a question if it is tiny.
    private static func request(of words: [String]) -> (Request, doubt: String?) {
        guard Request(words).title == "CONFIG SET",
            let index = stride(from: 3, to: words.count, by: 2).first(where: {
                words[$0 - 1].lowercased() == "maxmemory"
            }),
            let size = MemorySize(words[index])
        else { return (Request(words), nil) }
        var spelled = words
        spelled[index] = size.spelling
        return (Request(spelled), size.doubt)
    }
}

extension Reply {
    var lines: [String] {
        switch self {
        case .null: ["(nil)"]
        case .string: text.isEmpty ? [""] : text.split(whereSeparator: \.isNewline).map(String.init)
        case .integer(let number): ["\(number)"]
        case .double(let number): ["\(number)"]
        case .boolean(let truth): ["\(truth)"]
        case .error(let text): ["(error) \(text)"]
        case .array([]), .map([]): ["(empty)"]
        case .array(let elements), .map(let elements):
            elements.enumerated().flatMap { index, element in
                let label = "\(index + 1)) "
                return element.lines.enumerated().map {
                    ($0 == 0 ? label : String(repeating: " ", count: label.count)) + $1
                }
            }
        }
    }
}
