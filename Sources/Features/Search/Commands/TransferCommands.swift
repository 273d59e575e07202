// The commands with which other servers and tools bring or read the whole definition of an index.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather

enum TransferCommands {
    static let all = ["ft._restoreifnx", "_ft._restoreifnx"].map(restore) + [definition]

    /// Redis sends it before the keys of a slot migration.
    private static func restore(_ name: String) -> Command {
        Command(
            name,
            "Creates an index from its form in RDB files, unless it exists.",
            arity: .exactly(4),
            flags: [.write, .denyoom],
            traits: .changesDefinitions,
            group: .search,
            since: "8.4.0",
            status: .system,
            scope: .everything,
            syntax: "SCHEMA <version:integer> <data>",
            Command.reportingErrors { call in
                guard call.arguments[1].isWord("SCHEMA"), let version = parseInteger(call.arguments[2]) else {
                    throw SearchError("ERR SCHEMA and a version must precede the data")
                }
                let definition = try Definition(fields: call.arguments[3], version: Int(version))
                guard call.catalog.definitions[definition.name] == nil else { return call.reply.ok() }
                try DefinitionCommands.apply({ $0[definition.name] = $0[definition.name] ?? definition }, call)
            }
        )
    }

    private static let definition = Command(
        "ft._definition",
        "Returns the commands that create an index with its aliases and synonyms, or none if it does not exist.",
        arity: .exactly(2),
        flags: .readonly,
        group: .search,
        since: "8.8.0",
        status: .system,
        complexity: "O(N) where N is the size of the definition",
        scope: .nothing,
        syntax: "<index>",
        Command.reportingErrors { call in
            let commands = call.catalog.definitions[call.arguments[1].array]?.commands ?? []
            Value.list(commands.map { .list($0.map(Value.text)) }).write(to: call.reply)
        }
    )
}
