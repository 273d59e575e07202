// CLUSTER, and the commands with which clients use a cluster: READONLY, READWRITE and ASKING.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol

enum ClusterCommands {
    static let all = [cluster, readonly, readwrite, asking]

    static let cluster = Command(
        "cluster",
        "A container for commands about the cluster.",
        group: .cluster,
        since: "3.0.0",
        helpSince: "5.0.0",
        subcommands: ClusterViewCommands.all + ClusterAdministrationCommands.all + ClusterSlotCommands.all
            + ClusterTopologyCommands.all + ClusterEventsCommand.all + [ClusterTransactionsCommand.transactions]
            + SlotStatsCommand.all + AtomicMigrationCommands.all + MigrationTaskCommands.all + AutopilotCommands.all
            + EverywhereCommand.all + RelayCommand.all + ClockCommand.all + PlacementCommands.all + StandbyCommands.all
            + [RecoveryCommand.recovery]
    )

    static let readonly = Command(
        "readonly",
        "Allows this connection to read from a replica.",
        arity: .exactly(1),
        flags: [.loading, .stale, .fast],
        group: .cluster,
        since: "3.0.0",
        categories: ["connection"],
        scope: .nothing
    ) { call throws(CommandError) in
        if !call.session.followsRedirections { try call.requireCluster() }
        call.session.isReadOnly = true
        call.reply.ok()
    }

    static let readwrite = Command(
        "readwrite",
        "Ends the effect of READONLY.",
        arity: .exactly(1),
        flags: [.loading, .stale, .fast],
        group: .cluster,
        since: "3.0.0",
        categories: ["connection"],
        scope: .nothing
    ) { call throws(CommandError) in
        if !call.session.followsRedirections { try call.requireCluster() }
        call.session.isReadOnly = false
        call.reply.ok()
    }

    static let asking = Command(
        "asking",
        "Allows the next command to use a slot that is being imported.",
        arity: .exactly(1),
        flags: .fast,
        traits: .beginsAsking,
        group: .cluster,
        since: "3.0.0",
        categories: ["connection"],
        scope: .nothing
    ) { call throws(CommandError) in
        try call.requireCluster()
        call.session.obstacles.insert(.asking)
        call.reply.ok()
    }
}
