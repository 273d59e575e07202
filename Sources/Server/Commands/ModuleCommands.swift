// MODULE LIST, with which tools look for modules. Apus cannot load any.

internal import ApusCommands
internal import ApusProtocol

enum ModuleCommands {
    static let all = [
        Command(
            "module",
            "A container for commands about modules.",
            group: .server,
            since: "4.0.0",
            helpSince: "5.0.0",
            subcommands: [list]
        )
    ]

    static let list = Command(
        "module|list",
        "Returns an empty list, because Apus has no modules.",
        arity: .exactly(2),
        flags: [.admin, .noscript],
        group: .server,
        since: "4.0.0",
        complexity: "O(N) where N is the number of modules",
        tips: ["nondeterministic_output_order"],
        scope: .nothing
    ) { call throws(CommandError) in
        call.reply.array(0)
    }
}
