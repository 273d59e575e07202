// FT.CONFIG, the older way to read and change the directives of search.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage

enum SearchConfigCommand {
    static let all = [config]

    private static let settings: [(name: String, directive: String)] = [
        ("DEFAULT_DIALECT", "search-default-dialect"), ("TIMEOUT", "search-timeout"),
        ("MAXEXPANSIONS", "search-max-prefix-expansions"), ("MINPREFIX", "search-min-prefix"),
    ]

    private static let config = Command(
        "ft.config",
        "Reads or changes a directive of search. With shared state, a change reaches all nodes.",
        arity: .atLeast(3),
        flags: [.admin, .noscript],
        group: Command.Group("search"),
        since: "1.0.0",
        scope: .everything,
        syntax: "action(GET | SET) <name> [<value>]"
    ) { call throws(CommandError) in
        let arguments = call.arguments
        let name = arguments[2].text.uppercased()
        let wanted = name == "MAXPREFIXEXPANSIONS" ? "MAXEXPANSIONS" : name
        let found = settings.filter { $0.name == wanted }.map { (name: name, directive: $0.directive) }
        if arguments[1].isWord("GET"), arguments.count == 3 { return get(name == "*" ? settings : found, call) }
        guard arguments[1].isWord("SET"), arguments.count == 4 else { throw .syntax }
        guard let directive = found.first?.directive else {
            return call.reply.error("ERR The setting \(arguments[2].text.prefix(100)) is not supported")
        }
        set([(Array(directive.utf8), arguments[3].array)], call)
    }

    private static func get(_ settings: [(name: String, directive: String)], _ call: Call) {
        let (reply, configuration) = (call.reply, call.node.configuration.current)
        if reply.version == 3 { reply.map(settings.count) } else { reply.array(settings.count) }
        for (name, directive) in settings {
            if reply.version == 2 { reply.array(2) }
            reply.simple(name)
            (configuration.value(of: directive) ?? []).withBytes { reply.bulk($0) }
        }
    }

    private static func set(_ pairs: [(name: [UInt8], value: [UInt8])], _ call: Call) {
        guard !call.worker.sharesDefinitions else {
            // A member of 1.1.0 refuses the directive until it is upgraded. That must not fail the programs that set it.
            return EverywhereCommand.share(.settings(pairs), for: call) { _, _, reply in reply.ok() }
        }
        do throws(ChangeError) { try call.node.changeConfiguration(pairs, isLocal: false, by: call) } catch {
            return call.reply.error("ERR " + error.text.text)
        }
        call.askWorkers {
            $0.configurationDidChange($0.node.configuration.current)
        } _: { _, reply in
            reply.ok()
        }
    }
}
