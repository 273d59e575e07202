// MODULE LIST, with which tools look for modules. Apus cannot load any.

internal import ApusCommands
internal import ApusEngine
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
        "Returns the built-in JSON and search, and with `compatible-version 8.8` the vector sets.",
        arity: .exactly(2),
        flags: [.admin, .noscript],
        group: .server,
        since: "4.0.0",
        complexity: "O(N) where N is the number of modules",
        tips: ["nondeterministic_output_order"],
        scope: .nothing
    ) { call throws(CommandError) in
        reply(call.executor.core.table.modules.filter { call.followsRedis88 || $0.isAlwaysListed }, to: call.reply)
    }

    /// Replies with features that are modules in Redis 8.
    static func reply(_ modules: [Feature.Module], to reply: ReplyBuffer) {
        reply.array(modules.count)
        for module in modules {
            reply.map(4)
            reply.bulk("name")
            reply.bulk(module.name)
            reply.bulk("ver")
            reply.integer(module.version)
            reply.bulk("path")
            reply.bulk("")
            reply.bulk("args")
            reply.array(0)
        }
    }
}
