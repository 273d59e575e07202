// `apus cluster recover`.

internal import ApusAdmin
internal import ApusArchive
internal import ApusConfiguration
internal import ApusExtraction
internal import ApusSystem
internal import ArgumentParser

struct Recover: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Brings a cluster back after the loss of a write quorum, a majority, shards, or all nodes.",
        discussion:
            "It promotes the best copies, forgets the dead nodes, and restores only the lost slots. Healthy shards keep all their writes."
    )

    struct StoreOptions: ParsableArguments {
        @Option(help: .init("The S3 store.", valueName: "url")) var archiveEndpoint: String?
        @Option(help: .init("The region of the bucket.", valueName: "name")) var archiveRegion: String?
        @Option(help: .init("The keys of the store.", valueName: "file"), completion: .file())
        var archiveCredentialsFile: String?
        @Option(help: .init("The keys of an encrypted archive.", valueName: "file"), completion: .file())
        var archiveEncryptionKeyFile: String?
        @Flag(help: "With a key, also read the objects that are not encrypted.") var allowUnencrypted = false

        /// The files that the nodes name count if this machine has them, too.
        func settings(for url: String, of cluster: RemoteCluster, isOfSource: Bool = false) throws -> ArchiveSettings {
            func setting(_ name: String) throws -> String {
                try [isOfSource ? cluster.setting("standby-\(name)") : ""].first { !$0.isEmpty }
                    ?? cluster.setting("archive-\(name)")
            }
            func file(_ name: String) throws -> String { try [setting(name)].first { Files.size($0) > 0 } ?? "" }
            var settings = ArchiveSettings()
            (settings.url, settings.acceptsUnencrypted) = (url, allowUnencrypted)
            settings.endpoint = try archiveEndpoint ?? setting("endpoint")
            settings.region = try archiveRegion ?? setting("region")
            settings.credentialsFile = try archiveCredentialsFile ?? file("credentials-file")
            settings.encryptionKeyFile = try archiveEncryptionKeyFile ?? file("encryption-key-file")
            settings.interval = try cluster.setting("archive-interval")
            return settings
        }
    }

    @Argument(help: "Any node that is left, in place of --node.") var address: Endpoint?
    @Option(
        name: [.long, .customLong("backup"), .customLong("archive-url")],
        help: .init(
            "The URL of an archive, or the folder of a backup. (default: the archive of the nodes)",
            valueName: "source"
        ),
        completion: .directory
    )
    var from: String?
    @Option(help: .init("The moment of the archive to which the lost slots return.", valueName: "time")) var to =
        "latest"
    @Flag(help: "Go on with empty slots in place of the lost ones.") var withoutData = false
    @Flag(help: "Give up the keys that a cluster of new nodes has got so far.") var flush = false
    @Flag(help: "Let a cache evict keys to make room for the lost ones.") var allowEvictions = false
    @Flag(help: "Let a cluster of new nodes keep the users, settings and placement of its files.")
    var keepConfiguration = false
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Archive options (default: the settings of the nodes)") var store: StoreOptions
    @OptionGroup(title: "Extraction options") var scratch: ScratchOptions
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func validate() throws {
        guard !withoutData || from == nil && !flush else {
            throw ValidationError("--without-data excludes --from and --flush.")
        }
        guard to == "latest" || !withoutData && from.map({ ArchiveLocation($0) != nil }) != false else {
            throw ValidationError("--to needs an archive.")
        }
        if let fault = ArchiveLocation.fault(ofEndpoint: store.archiveEndpoint ?? "") { throw ValidationError(fault) }
    }

    func run(_ terminal: Terminal) throws {
        guard let time = ArchiveTime(to, now: Clock.unixMilliseconds()) else {
            throw ValidationError("\(to.debugDescription) is no time. \(ArchiveRoot.configuration.discussion)")
        }
        var space = ScratchSpace()
        try scratch.apply(to: &space, beside: nil)
        let cluster = try options.cluster(at: address)
        let (from, store) = (from, store)
        var recovery = RecoveryOptions { [space] in
            if let from, ArchiveLocation(from) == nil { return try BackupSource(in: from) }
            guard case let url = try from ?? cluster.setting("archive-url"), !url.isEmpty else { return nil }
            return ArchiveSource(try store.settings(for: url, of: cluster), at: time, space, terminal)
        }
        (recovery.namesSource, recovery.namesTime) = (from != nil, to != "latest")
        (recovery.discardsLostSlots, recovery.keepsConfiguration) = (withoutData, keepConfiguration)
        (recovery.flushes, recovery.allowsEvictions) = (flush, allowEvictions)
        try consent.carryOut(cluster.recoveringSide(recovery, terminal), terminal)
    }
}
