// The list of all commands of the server, by family.

package import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusFeatures

package enum CommandFamilies {
    private static let all: [[Command]] = [
        StringCommands.all,
        BitmapCommands.all,
        ListCommands.all,
        SetCommands.all,
        SortedSetCommands.all,
        HashCommands.all,
        HashImportCommands.all,
        GeoCommands.all,
        HyperLogLogCommands.all,
        StreamCommands.all,
        KeyCommands.all,
        SortCommands.all,
        SessionCommands.all,
        ConnectionCommands.all,
        ClientCommands.all,
        UserCommands.all,
        TransactionCommands.all,
        PubSubCommands.all,
        ScriptCommands.all,
        ConfigCommands.all,
        SearchConfigCommand.all,
        MigrateCommand.all,
        ReplicationCommands.all,
        SavingCommands.all,
        InfoCommand.all,
        ObservationCommands.all,
        CommandLogCommands.all,
        HotKeysCommands.all,
        ModuleCommands.all,
        ClusterScanCommand.all,
        TrimSlotsCommand.all,
        ServerCommands.all,
        CommandCommand.all,
        ClusterCommands.all,
        SentinelCommands.all,
        DebugCommands.all,
    ]

    package static var commands: [Command] { all.joined() + Feature.all.flatMap(\.commands) }

    /// The table of all nodes that rename no command.
    package static let standardTable = CommandTable(families: all, features: Feature.all)

    static func table(for configuration: Configuration) -> CommandTable {
        configuration.renamedCommands.isEmpty ? standardTable : table(configuration) { $0 }
    }

    /// The ordinary table must exist already.
    static func gatewayTable(for configuration: Configuration) -> CommandTable {
        table(configuration, GatewayCommands.variant)
    }

    private static func table(_ configuration: Configuration, _ variant: (Command) -> Command) -> CommandTable {
        CommandTable(
            families: all.map { $0.map(variant) },
            features: Feature.all.map {
                Feature(
                    commands: $0.commands.map(variant),
                    valueTypes: $0.valueTypes,
                    module: $0.module,
                    state: $0.state
                )
            },
            renamings: configuration.renamedCommands.map { ($0.from, $0.to) }
        )
    }
}
