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
        "Returns an empty list, or with `compatible-version 8.8` the name of the built-in vector sets.",
        arity: .exactly(2),
        flags: [.admin, .noscript],
        group: .server,
        since: "4.0.0",
        complexity: "O(N) where N is the number of modules",
        tips: ["nondeterministic_output_order"],
        scope: .nothing
    ) { call throws(CommandError) in
        replyModules(call)
    }

    /// Replies with the modules. Redis 8 counts its vector sets as one, and clients look for it before they use them.
    static func replyModules(_ call: Call) {
        let reply = call.reply
        guard call.followsRedis88 else { return reply.array(0) }
        reply.array(1)
        reply.map(4)
        reply.bulk("name")
        reply.bulk("vectorset")
        reply.bulk("ver")
        reply.integer(1)
        reply.bulk("path")
        reply.bulk("")
        reply.bulk("args")
        reply.array(0)
    }
}
