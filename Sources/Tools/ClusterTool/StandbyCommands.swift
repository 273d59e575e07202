// `apus cluster switch`, `promote` and `standby`.

internal import ApusAdmin
internal import ApusArchive
internal import ApusConfiguration
internal import ApusSystem
internal import ArgumentParser

struct Switch: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Swaps the roles of a source and its standby, without losing a write.",
        usage: "apus cluster switch <source> <standby> [<options>]",
        discussion: "Name any node of each side. The source may also be named by --node."
    )

    struct StandbyLogin: ParsableArguments {
        @Option(help: .init("The ACL user.", valueName: "user")) var toUser: String?
        @Option(help: .init("A file with the password; also $APUS_TO_PASSWORD.", valueName: "file")) var toPasswordFile:
            String?
        @Option(help: .init("The CA of its certificates.", valueName: "file")) var toCacert: String?
        @Option(help: .init("The certificate of this client.", valueName: "file")) var toCert: String?
        @Option(help: .init("The private key of this client.", valueName: "file")) var toKey: String?

        func options(for standby: Endpoint, like source: CommonOptions) throws -> CommonOptions {
            var options = source
            let (url, password) = (
                try standby.credentials, toPasswordFile == nil ? environment("APUS_TO_PASSWORD") : nil
            )
            if toPasswordFile != nil || password != nil || url.password != nil {
                (options.pass, options.passwordFile) = (password, toPasswordFile)
            }
            (options.user, options.cacert) = (toUser ?? url.user ?? source.user, toCacert ?? source.cacert)
            if toCert != nil { (options.cert, options.key) = (toCert, toKey) }
            return options
        }
    }

    @Argument(help: .init("A node of the source, and one of the standby.", valueName: "address")) var addresses:
        [Endpoint] = []
    @Option(help: .init("A node of the standby, in place of the last address.", valueName: "address")) var to: Endpoint?
    @Flag(help: "Switch although the standby will then evict keys or refuse writes.") var force = false
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Login to the standby (default: as to the source)") var login: StandbyLogin
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        var named = addresses + [to].compactMap(\.self)
        guard let last = named.popLast(), named.count <= 1 else {
            throw ValidationError("Name a node of the source, and one of the standby.")
        }
        let standby = try Region(login.options(for: last, like: options).entrance(at: last, and: named))
        let source = try Region(options.entrance(at: named.first))
        try consent.carryOut(source.switching(to: standby, isForced: force), terminal)
    }
}

struct Promote: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Lets a standby take writes, after the loss of its source.",
        discussion: "It applies all that the archive has. While the source runs, use switch, which loses nothing."
    )

    @Argument(help: "Any node of the standby, in place of --node.") var address: Endpoint?
    @Option(
        help: .init("Apply no later change. A standby with a delay can so stop before a mistake.", valueName: "time")
    ) var to = "latest"
    @Flag(help: "Let the source go on writing, as for a drill or a clone.") var detach = false
    @Flag(help: "If one shard of the source has died before the others, apply their later changes, too.")
    var eachShard = false
    @Flag(
        help: "Lead with the present data if the archive cannot be read or applied, and accept the losses of the plan."
    )
    var force = false
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        guard let time = ArchiveTime(to, now: Clock.unixMilliseconds()) else {
            throw ValidationError("\(to.debugDescription) is no time. \(ArchiveRoot.configuration.discussion)")
        }
        guard !eachShard || to == "latest" else { throw ValidationError("--each-shard excludes --to.") }
        var promotion = PromotionOptions()
        (promotion.time, promotion.detaches) = (time, detach)
        (promotion.isForced, promotion.takesEachShard) = (force, eachShard)
        try consent.carryOut(Region(options.entrance(at: address)).promoting(promotion, terminal), terminal)
    }
}

struct BecomeStandby: ClusterCommand {
    static let configuration = CommandConfiguration(
        commandName: "standby",
        abstract: "Discards all data, copies those of a source, and follows it.",
        discussion: "This is for a former source after a promotion, and for a standby that cannot follow any more."
    )

    @Argument(help: "Any node, in place of --node.") var address: Endpoint?
    @Option(
        help: .init("The archive of the source. (default: that of the present source or successor)", valueName: "url")
    ) var of: String?
    @Flag(help: "Also discard the data of a cluster that takes writes.") var force = false
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func validate() throws { if let of, ArchiveLocation(of) == nil { throw ValidationError(ArchiveLocation.syntax) } }

    func run(_ terminal: Terminal) throws {
        try consent.carryOut(Region(options.entrance(at: address)).becomingStandby(of: of, isForced: force), terminal)
    }
}
