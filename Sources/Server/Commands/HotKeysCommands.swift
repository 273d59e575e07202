// HOTKEYS, which shows the keys that clients use most often. Its syntax and replies follow Valkey 9.2.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

enum HotKeysCommands {
    static let all = [
        Command(
            "hotkeys",
            "A container for commands about the most used keys.",
            group: .server,
            since: "9.2.0",
            subcommands: [get, reset]
        )
    ]

    static let get = Command(
        "hotkeys|get",
        "Returns the most used keys of the last complete window of time.",
        arity: .exactly(2),
        flags: [.admin, .loading, .stale],
        group: .server,
        since: "9.2.0",
        complexity: "O(N) where N is the number of keys returned",
        scope: .nothing
    ) { call throws(CommandError) in
        let keys = call.node.core.hotKeys.report(at: Clock.steadyMilliseconds()).keys
        call.reply.array(keys.count)
        for key in keys {
            call.reply.map(3)
            call.reply.bulk("key")
            key.name.withBytes { call.reply.bulk($0) }
            call.reply.bulk("db")
            call.reply.integer(key.database)
            call.reply.bulk("qps")
            call.reply.integer(key.perSecond)
        }
    }

    static let reset = Command(
        "hotkeys|reset",
        "Deletes the counts of all keys.",
        arity: .exactly(2),
        flags: [.admin, .loading, .stale],
        group: .server,
        since: "9.2.0",
        complexity: "O(N) where N is the number of counted keys",
        scope: .nothing
    ) { call throws(CommandError) in
        call.node.core.hotKeys.reset(at: call.executor.now)
        call.reply.ok()
    }
}
