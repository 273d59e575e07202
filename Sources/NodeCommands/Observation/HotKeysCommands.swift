// HOTKEYS, which shows the keys that clients use most often.
//
// Valkey 9.2 samples all the time, and Redis 8.8 measures a profile from START to STOP. Both have GET and RESET. GET
// replies as Redis while a profile exists.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusServer
internal import ApusSystem

enum HotKeysCommands {
    static let all = [
        Command(
            "hotkeys",
            "A container for commands about the most used keys.",
            group: .server,
            since: "9.2.0",
            subcommands: [get, reset, start, stop]
        )
    ]

    static let get = Command(
        "hotkeys|get",
        "Returns the profile of HOTKEYS START, or else the most used keys of the last complete window of time.",
        arity: .exactly(2),
        flags: [.admin, .loading, .stale],
        group: .server,
        since: "9.2.0",
        complexity: "O(N) where N is the number of keys returned",
        scope: .nothing
    ) { call throws(CommandError) in
        if let profile = call.node.core.keyProfiler.profile { return reply(profile, call) }
        if call.followsRedis88, call.configuration.hotKeyCount == 0 { return call.reply.null() }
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
        "Deletes the counts of all keys, and a profile that has ended.",
        arity: .exactly(2),
        flags: [.admin, .loading, .stale],
        group: .server,
        since: "9.2.0",
        complexity: "O(N) where N is the number of counted keys",
        scope: .nothing
    ) { call throws(CommandError) in
        guard call.node.core.keyProfiler.reset(at: Clock.steadyMilliseconds()) else {
            throw .text("ERR hotkey tracking session in progress, stop tracking first")
        }
        call.node.core.hotKeys.reset(at: call.executor.now)
        call.reply.ok()
    }
}
