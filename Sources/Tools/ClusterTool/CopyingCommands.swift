// The subcommands that copy keys out of a cluster and into it.

internal import ApusAdmin
internal import ApusCluster
internal import ApusSystem
internal import ArgumentParser

/// Refuses a URL, which would become a folder with a password in its name.
@Sendable func folderPath(_ argument: String) throws -> String {
    guard argument.pieces(around: "://").count == 1 else {
        throw ValidationError("Name a folder here, and the node with --node.")
    }
    return argument
}

struct Backup: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Writes one RDB file for each shard, and a manifest with checksums."
    )

    @Argument(help: "A new folder.", completion: .directory, transform: folderPath) var folder: String
    /// A backup changes nothing, but scripts pass the flag to all subcommands.
    @Flag(name: .shortAndLong, help: .hidden) var yes = false
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        if options.node == nil, environment("APUS_NODE") == nil, !folder.contains("/"), !Files.isFolder(folder),
            folder.contains(":") || UInt16(folder) ?? 0 > 2200, NodeAddress(folder) != nil,
            folder.count(where: { $0 == ":" }) <= 1
        {
            throw ValidationError(
                "'\(folder)' looks like an address. Write `apus cluster backup FOLDER --node \(folder)`, or ./\(folder) for a folder."
            )
        }
        let manifest = try options.cluster().backUp(into: folder, terminal)
        terminal.note(
            "\(folder) has \(counted(manifest.shards.count, "shard")) with about \(counted(manifest.keyCount, "key")) (\(byteText(manifest.byteCount)))."
        )
        try terminal.show(json: manifest)
    }
}

struct CopyingOptions: ParsableArguments {
    @Option(
        help: .init("Copy only this database, into that one of the cluster. It may be repeated.", valueName: "from:to")
    )
    var database: [String] = []
    @Flag(help: "First delete all keys of the cluster, or of the targets of --database.") var flush = false
    @Flag(help: "Do not compare the keys at the end, which reads all data again.") var noVerify = false
    @Flag(help: "Let a cache evict keys to make room. Then only a protected --database is compared.")
    var allowEvictions = false
    @Flag(help: "Leave out the keys and indexes of modules that Apus cannot load. The plan names them.")
    var skipModuleData = false
    @Flag(help: "Also replace the function libraries that were loaded or deleted through the gateway.")
    var replaceFunctions = false

    var options: CopyOptions {
        get throws {
            CopyOptions(
                flushes: flush,
                verifies: !noVerify,
                allowsEvictions: allowEvictions,
                skipsModuleData: skipModuleData,
                replacesFunctions: replaceFunctions,
                databases: try DatabaseMap(parsing: database)
            )
        }
    }

    func validate() throws {
        do { _ = try options } catch { throw ValidationError("\(error)") }
    }
}

struct Restore: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Loads a backup or RDB files into a cluster of any size, or into a single server."
    )

    @Argument(
        help: .init("The folder of a backup, or RDB files of Redis, Valkey or Apus.", valueName: "path"),
        completion: .file(),
        transform: folderPath
    ) var paths: [String]
    @Option(help: .init("Restore only the keys that match, as in KEYS. It may be repeated.", valueName: "pattern"))
    var match: [String] = []
    @Option(help: .init("Restore only the keys of these slots, such as 0-99,5461.", valueName: "ranges")) var slots:
        [String] = []
    @Flag(help: "Give keys the time to live that they had when the backup was taken.") var shiftExpiries = false
    @Flag(help: "Do not create the users of a backup from an archive.") var noUsers = false
    @OptionGroup var copying: CopyingOptions
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func validate() throws {
        guard match.isEmpty && slots.isEmpty || !copying.flush else {
            throw ValidationError(
                "--flush would also delete the keys that \(match.isEmpty ? "--slots" : "--match") leaves out."
            )
        }
    }

    func run(_ terminal: Terminal) throws {
        let named = try options.cluster()
        var access = named.access
        access.acceptsSingleServer = true
        let selection = Selection(
            patterns: match,
            slots: slots.isEmpty ? nil : try SlotSet(arguments: slots),
            hasUsers: !noUsers,
            shiftsExpiries: shiftExpiries
        )
        try consent.carryOut(
            RemoteCluster(entry: named.entry, access).restoring(
                from: paths,
                copying.options,
                selecting: selection,
                terminal
            ),
            terminal
        )
    }
}

struct Import: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Copies a running Redis or Valkey, follows its changes, and says when clients can switch.",
        discussion: "The source may stand alone, be a cluster, or have Sentinels. The command runs until you end it. "
            + "With RDB files, it does the same as restore."
    )

    struct SourceOptions: ParsableArguments {
        @Option(
            help: .init("The ACL user. The password is read from $APUS_SOURCE_PASSWORD or a file.", valueName: "user")
        )
        var sourceUser: String?
        @Option(help: .init("A file with the password.", valueName: "file")) var sourcePasswordFile: String?
        @Option(help: .init("Connect with TLS, and trust this CA.", valueName: "file")) var sourceCacert: String?
        @Option(help: .init("The certificate of this client.", valueName: "file")) var sourceCert: String?
        @Option(help: .init("The private key of this client.", valueName: "file")) var sourceKey: String?
        @Flag(help: "Check the host name in each certificate.") var sourceVerifyHostname = false
        @Option(help: .init("The name under which the source is called.", valueName: "host")) var sourceSni: String?

        func access(to source: Endpoint, timeout: Int) throws -> Access {
            var login = Login(user: sourceUser, passwordFile: sourcePasswordFile, variables: ["APUS_SOURCE_PASSWORD"])
            login.cacert = sourceCacert
            login.cert = sourceCert
            login.key = sourceKey
            login.sni = sourceSni
            login.verifiesHostname = sourceVerifyHostname
            return try login.access(to: [source], timeout: timeout)
        }
    }

    @Argument(
        help: .init(
            "The address of a server, of any node of its cluster or of a Sentinel; or RDB files.",
            valueName: "source"
        ),
        completion: .file()
    ) var sources: [String]
    @OptionGroup var copying: CopyingOptions
    @Flag(help: "End when all data are copied and the source has had no write for two seconds.") var untilIdle = false
    @Flag(help: "Also copy the users of a running source. The plan shows what changes.") var users = false
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Source options") var source: SourceOptions
    @OptionGroup(title: "Connection options") var options: CommonOptions

    /// Nil for files. A number is always a port.
    private var endpoint: Endpoint? {
        get throws {
            func isFile(_ name: String) -> Bool {
                guard name.pieces(around: "://").count == 1 else { return false }
                return Files.size(Files.isFolder(name) ? name + "/manifest.json" : name) > 0 && Int(name) == nil
                    || !name.contains("@") && (name.contains("/") || name.hasSuffix(".rdb"))
            }
            if sources.allSatisfy(isFile) { return nil }
            guard sources.count == 1, let endpoint = Endpoint(argument: sources[0]) else {
                throw ValidationError("Name one address, such as host:port, or RDB files.")
            }
            return endpoint
        }
    }

    func run(_ terminal: Terminal) throws {
        guard let endpoint = try endpoint else {
            guard !users else {
                throw ValidationError("--users needs a running source, because RDB files have no users.")
            }
            return try consent.carryOut(options.cluster().restoring(from: sources, copying.options, terminal), terminal)
        }
        let (address, access) = (try endpoint.address, try source.access(to: endpoint, timeout: options.timeout))
        try consent.carryOut(
            options.cluster().importing(
                from: address,
                access,
                copying.options,
                untilIdle: untilIdle,
                copiesUsers: users,
                terminal
            ),
            terminal
        )
    }
}

struct CheckBackup: ToolCommand {
    static let configuration = CommandConfiguration(
        commandName: "backup",
        _superCommandName: "apus check",
        abstract: "Verifies the checksums and the values of a backup, without a cluster."
    )

    @Argument(help: "The folder of a backup.", completion: .directory) var folder: String
    @Flag(name: .customLong("json"), help: "Print the result as JSON.") var isJSON = false

    func run(_ terminal: Terminal) throws {
        let check = try BackupCheck(folder, terminal)
        terminal.note(
            "\(folder) is intact: \(counted(check.keyCount, "key")) in \(counted(check.manifest.shards.count, "shard"))."
        )
        try terminal.show(json: check)
    }
}
