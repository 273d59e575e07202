// The subcommands that change members, roles and slots.

internal import ApusAdmin
internal import ApusCluster
internal import ArgumentParser

struct Create: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Forms a cluster of empty nodes.",
        discussion:
            "A primary and its replicas get different hosts and zones (`availability-zone`) where that is possible."
    )

    @Argument(help: .init("The nodes, each as host:port.", valueName: "address")) var addresses: [Endpoint]
    @Option(help: .init("The number of replicas for each primary.", valueName: "n")) var replicas = 0
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        let cluster = try options.cluster(at: addresses[0], and: addresses)
        try consent.carryOut(cluster.creating(addresses.map { try $0.address }, replicas: replicas), terminal)
    }
}

struct Add: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Adds empty nodes, as primaries without slots or as replicas."
    )

    @Argument(help: .init("The new nodes.", valueName: "address")) var addresses: [Endpoint]
    @Flag(help: "Make them replicas of the shards that need one most.") var replica = false
    @Option(help: .init("Make them replicas of this primary.", valueName: "node")) var replicaOf: String?
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        let cluster = try options.cluster(
            and: addresses + [replicaOf.flatMap(Endpoint.init(naming:))].compactMap { $0 }
        )
        let (nodes, primary) = (try addresses.map { try $0.address }, try replicaOf.map(Endpoint.plainName))
        try consent.carryOut(cluster.adding(nodes, asReplicas: replica || primary != nil, of: primary), terminal)
    }
}

struct Remove: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Takes nodes out of the cluster, and resets them.",
        discussion:
            "A replica that stays takes over from a primary. If there is none, the slots move to the other shards."
    )

    @Argument(help: .init("The address of each node, or at least six digits of its id.", valueName: "node")) var names:
        [String]
    @Flag(help: "Also remove the replicas of a primary, so that its slots move to other shards.") var shard = false
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        try consent.carryOut(
            options.cluster(or: Endpoint(naming: names[0])).removing(names.map(Endpoint.plainName), wholeShards: shard),
            terminal
        )
    }
}

struct Rebalance: ClusterCommand {
    static let configuration = CommandConfiguration(abstract: "Moves slots until all primaries have equal shares.")

    @Argument(help: "Any node of the cluster, as with --node.") var address: Endpoint?
    @Option(name: .customLong("by"), help: .init("What is shared.", valueName: "measure")) var measure = SlotMeasure
        .slots
    @Option(help: "How long the load is measured.", transform: wholeSeconds) var seconds = 5
    @Option(
        help: .init(
            "How far a shard may differ from the mean. (default: 0 for slots, 2 for memory, 5 for load)",
            valueName: "percent"
        )
    )
    var tolerance: Double?
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func validate() throws {
        guard (1...3600).contains(seconds) else { throw ValidationError("--seconds must be from 1 to 3600.") }
        guard (0...100).contains(tolerance ?? 0) else { throw ValidationError("--tolerance must be from 0 to 100.") }
    }

    func run(_ terminal: Terminal) throws {
        let cluster = try options.cluster(at: address)
        if measure == .load { terminal.note("Measuring the load for \(seconds) seconds.") }
        try consent.carryOut(
            cluster.rebalancing(by: measure, seconds: seconds, tolerance: tolerance.map { $0 / 100 }),
            terminal
        )
    }
}

struct Move: ClusterCommand {
    static let configuration = CommandConfiguration(abstract: "Moves slots to a primary.")

    @Argument(help: "Slots and ranges, such as 0-99,5461.") var slots: [String]
    @Option(name: .customLong("to"), help: .init("The primary that gets them.", valueName: "node")) var target: String
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        let wanted = try SlotSet(arguments: slots)
        let cluster = try options.cluster(or: Endpoint(naming: target))
        try consent.carryOut(cluster.moving(wanted, to: cluster.memberName(for: Endpoint.plainName(target))), terminal)
    }
}

struct Failover: ClusterCommand {
    static let configuration = CommandConfiguration(
        abstract: "Makes a replica the primary of its shard.",
        discussion: "If the primary answers, it hands over and no write is lost."
    )

    @Argument(help: "The address of the replica, or at least six digits of its id.") var replica: String
    @OptionGroup var consent: Consent
    @OptionGroup(title: "Connection options") var options: CommonOptions

    func run(_ terminal: Terminal) throws {
        let cluster = try options.cluster(or: Endpoint(naming: replica))
        try consent.carryOut(cluster.promoting(cluster.memberName(for: Endpoint.plainName(replica))), terminal)
    }
}
