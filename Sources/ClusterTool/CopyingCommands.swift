// The subcommands that copy keys out of a cluster and into it.

internal import ApusAdmin
internal import ArgumentParser

/// Refuses a URL, which would become a folder with a password in its name.
@Sendable private func folderPath(_ argument: String) throws -> String {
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
        let manifest = try options.cluster().backUp(into: folder, terminal)
        terminal.note(
            "\(folder) has \(counted(manifest.shards.count, "shard")) with about \(counted(manifest.keyCount, "key")) (\(byteText(manifest.byteCount)))."
        )
        try terminal.show(json: manifest)
    }
}

struct CopyingOptions: ParsableArguments {
    @Flag(help: "Delete all keys of the cluster first.") var flush = false
    @Flag(help: "Do not compare the keys at the end, which reads all data again.") var noVerify = false
    @Flag(help: "Let a cache evict keys to make room. The keys are not compared then.") var allowEvictions = false

    var options: CopyOptions { CopyOptions(flushes: flush, verifies: !noVerify, allowsEvictions: allowEvictions) }
}

struct Restore: ClusterCommand {
    static let configuration = CommandConfiguration(abstract: "Loads a backup into a cluster of any size.")

    @Argument(help: "The folder of the backup.", completion: .directory, transform: folderPath) var folder: String
    @OptionGroup var copying: CopyingOptions
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        try consent.carryOut(options.cluster().restoring(from: folder, copying.options, terminal), terminal)
    }
}

struct Import: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Copies a running Redis or Valkey, follows its changes, and says when clients can switch.",
        discussion: "The source may stand alone or be a cluster. The command runs until you end it."
    )

    struct SourceOptions: ParsableArguments {
        @Option(
            help: .init("The ACL user. The password is read from $APUS_SOURCE_PASSWORD or a file.", valueName: "user")
        )
        var sourceUser: String?
        @Option(help: .init("A file whose first line is the password.", valueName: "file")) var sourcePasswordFile:
            String?
        @Option(help: .init("Connect with TLS, and trust this authority.", valueName: "file")) var sourceCacert: String?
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

    @Argument(help: .init("The server to copy, or any node of its cluster.", valueName: "address")) var endpoint:
        Endpoint
    @OptionGroup var copying: CopyingOptions
    @Flag(help: "End when all data are copied and the source has had no write for two seconds.") var untilIdle = false
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Source options") var source: SourceOptions
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        let (address, access) = (try endpoint.address, try source.access(to: endpoint, timeout: options.timeout))
        try consent.carryOut(
            options.cluster().importing(from: address, access, copying.options, untilIdle: untilIdle, terminal),
            terminal
        )
    }
}
