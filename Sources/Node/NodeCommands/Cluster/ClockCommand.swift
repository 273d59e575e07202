// CLUSTER CLOCK, with which MIGRATE passes on the logical clock of the archive.

internal import ApusCommands
internal import ApusProtocol
internal import ApusServer
internal import ApusStorage
internal import ApusSystem

enum ClockCommand {
    static let all = [clock]

    static let clock = Command(
        "cluster|clock",
        "Moves the logical clock of the archive forward to a time, and returns it. MIGRATE sends this.",
        arity: .exactly(3),
        flags: [.admin, .noscript, .loading, .stale],
        group: .cluster,
        since: "7.0.0",
        tips: ["nondeterministic_output"],
        scope: .nothing,
        syntax: "<milliseconds:integer>"
    ) { call throws(CommandError) in
        try call.requireCluster()
        let (clock, time) = (call.node.storage.logicalClock, try call.integer(2))
        // The bus keeps the clocks of members much closer, and no step can be taken back.
        guard time < clock.exactTime() + 86_400_000 else { throw .text("ERR The time is more than a day ahead") }
        if clock.isUsed { clock.observe(time) }
        call.reply.simple("\(clock.exactTime())")
    }
}
