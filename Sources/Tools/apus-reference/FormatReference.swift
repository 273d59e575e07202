// Generates the table of readable formats in docs/compatibility.md.

internal import ApusCommands
internal import ApusFeatures
internal import ApusPersistence

enum FormatReference {
    static let path = "docs/compatibility.md"

    /// The versions that real servers have written for the tests: Redis 8.8, Valkey 9.1, and those of `Tests/answers`.
    private static let tested = [
        "RDB of Redis": "10 and 14", "RDB of Valkey": "80", "CMSk-TYPE": "0", "MBbloom--": "4", "MBbloomCF": "4",
        "ReJSON-RL": "3", "TDIS-TYPE": "0", "TopK-TYPE": "0", "TSDB-TYPE": "8 and 9", "ft_index0": "23",
        "scdtype00": "1", "vectorset": "0",
    ]

    static func page() throws -> String {
        let modules =
            Feature.allValueTypes.compactMap { $0.format.module } + Feature.allStateTypes.flatMap { $0.modules }
        let core = [
            ModuleFormat(name: "RDB of Redis", encodings: 1...RDBVersion.newest.redis),
            ModuleFormat(name: "RDB of Valkey", encodings: RDBVersion.valkey9.number...RDBVersion.newest.valkey),
        ]
        let rows = (core + modules.sorted { $0.name < $1.name }).map {
            [$0.name, $0.encodingsText, tested[$0.name] ?? "none"]
        }
        let table = Markdown.table(["format or module type", "Apus reads", "tested with files of a real server"], rows)
        return try replacing(
            between: "<!-- `swift run apus-reference` generates this table. -->\n",
            and: "\n<!-- The generated table ends here. -->",
            in: path,
            with: table + "\n"
        )
    }
}
