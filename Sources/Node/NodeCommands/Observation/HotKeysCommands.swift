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
            subcommands: [get, reset, start, stop, sample]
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
        if call.seesCluster {
            let (profileLimit, limit) = (
                call.node.core.keyProfiler.profile?.options.keyCount, call.configuration.hotKeyCount
            )
            return call.askMembers {
                (ClusterHotKeys.profile($0.all, limit: profileLimit) ?? ClusterHotKeys.keys($0.all, limit: limit))
                    .write(to: $1)
            }
        }
        if let profile = call.node.core.keyProfiler.profile { return reply(profile, call) }
        if call.followsRedis88, call.configuration.hotKeyCount == 0 { return call.reply.null() }
        reply(call.node.core.hotKeys.report(at: Clock.steadyMilliseconds()), call)
    }

    static let sample = Command(
        "hotkeys|sample",
        "Counts the accesses of the next second, and returns the most used keys of the sample before.",
        arity: .exactly(2),
        flags: [.admin, .loading, .stale],
        group: .server,
        since: "9.2.0",
        complexity: "O(N log N) for up to 10,000 keys of the sample",
        scope: .nothing
    ) { call throws(CommandError) in
        if call.seesCluster { return call.askMembers { ClusterHotKeys.keys($0.all, limit: 0).write(to: $1) } }
        reply(call.node.core.keySampler.renew(call.node.core.conditions, at: Clock.steadyMilliseconds()), call)
    }

    private static func reply(_ report: HotKeys.Report, _ call: Call) {
        let keys = report.keys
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
