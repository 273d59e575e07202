// The servers that an import reads: one that stands alone, or the primaries of a cluster.

internal import ApusCluster
internal import ApusLink
internal import ApusProtocol

struct ImportSource: Sendable {
    struct Shard: SnapshotSource {
        let address: NodeAddress
        let slots: SlotSet
        let info: InfoFields
        let access: Access
        let options: CopyOptions
        var placement = Placement.spread
        /// Whether the copy is within one cluster.
        var isInTarget = false

        func holds(_ key: Key) -> Bool { database(of: key) != nil }

        /// Returns the keys of this shard, by their database in the source.
        func share(of keys: some Sequence<Key>) -> [Int: [Key]] {
            keys.reduce(into: [:]) { share, key in
                if let database = database(of: key) { share[database, default: []].append(key) }
            }
        }

        func makeReader() -> SnapshotReader {
            var selection = Selection()
            selection.hasLibraries = !isInTarget
            return SnapshotReader(address.description, slots: slots, options, selection)
        }

        func read(into consumer: inout some SnapshotConsumer, onPiece: (Int) throws -> Void) throws {
            let stream = try SnapshotStream(Connection(to: address, access), for: .comparison)
            let reader = makeReader()
            try stream.read { piece in
                try reader.read(piece, into: &consumer)
                try onPiece(piece.count)
            }
            try reader.finish(&consumer)
        }

        private func database(of key: Key) -> Int? {
            guard let database = options.databases.source(of: key.database) else { return nil }
            return slots.contains(key.name.withBytes { placement.slot(of: $0, in: database) }) ? database : nil
        }
    }

    let shards: [Shard]
    let remote: RemoteCluster
    let product: String
    private let isCluster: Bool
    private let sentinel: NodeAddress?

    /// - Parameter entry: a server, a node of a cluster, or a Sentinel.
    init(_ entry: NodeAddress, _ access: Access, into target: Survey, _ options: CopyOptions) throws {
        remote = try RemoteCluster(entry: entry, access).behindGateway(onlyReads: false)
        let entry = remote.entry
        let facts = try remote.connection(to: entry).info()
        sentinel = [facts["redis_mode"], facts["server_mode"]].contains("sentinel") ? entry : nil
        let address = sentinel == nil ? entry : try Self.primary(watchedBy: remote.connection(to: entry))
        let info = try remote.connection(to: address).info()
        (product, isCluster) = (info.product, info["cluster_enabled"] == "1")
        guard isCluster else {
            shards = [
                Shard(
                    address: address,
                    slots: SlotSet(0..<slotCount),
                    info: info,
                    access: access,
                    options: options
                )
            ]
            return
        }
        let survey = try remote.steadySurvey()
        try survey.requireOwners()
        let isInTarget = survey.nodes.contains { target[$0.id] != nil }
        guard !isInTarget || !options.databases.isWhole else {
            throw AdminError(
                "\(address) is a node of this cluster. To copy one of its databases, pass --database FROM:TO."
            )
        }
        if isInTarget { try options.databases.requireSeparateTargets() }
        guard survey.openSlots.isEmpty else { throw AdminError("The source has open slots. Finish their moves first.") }
        shards = survey.owners.map {
            Shard(
                address: $0.address,
                slots: $0.line.slots,
                info: $0.info,
                access: access,
                options: options,
                placement: survey.placement,
                isInTarget: isInTarget
            )
        }
    }

    private static func primary(watchedBy sentinel: Connection) throws -> NodeAddress {
        let primaries = try sentinel.call("SENTINEL", "MASTERS").elements.map(\.fields).map { fields in
            let (host, port) = (fields["ip"]?.text ?? "", fields["port"]?.text ?? "")
            return (
                name: fields["name"]?.text ?? "", address: host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)"
            )
        }
        if primaries.count == 1, let address = NodeAddress(primaries[0].address) { return address }
        guard !primaries.isEmpty else { throw AdminError("The Sentinel \(sentinel.address) watches no primary.") }
        throw AdminError(
            "\(sentinel.address) is a Sentinel. Name the address of one of its primaries: \(listed(primaries.map { "\($0.name) at \($0.address)" }))."
        )
    }

    /// Sentences about the users and directives that the cluster lacks.
    func differences(from target: CopyTarget, omitsUsers: Bool) throws -> [String] {
        let nodes = try target.settings()
        return Set(
            try shards.flatMap { try ServerSettings(of: remote.connection(to: $0.address)).differences(from: nodes) }
        ).filter { !omitsUsers || !$0.hasPrefix(ServerSettings.usersHeading) }.sorted()
    }

    func userLists() throws -> [Reply] { try shards.map { try remote.connection(to: $0.address).call("ACL", "LIST") } }

    var keyCount: Int { shards.reduce(0) { $0 + $1.options.databases.keyCount(inSource: $1.info) } }
    /// Whether no key of the source is left out.
    var isCopiedWhole: Bool { keyCount == shards.reduce(0) { $0 + $1.info.keyCount } }
    /// The databases of the target that get keys.
    var databases: Set<Int> { Set(shards.flatMap { $0.info.keyCounts.keys.compactMap($0.options.databases.target) }) }

    var dataByteCount: Int { shards.reduce(0) { $0 + $1.info.dataByteCount } }

    /// Whether the source may have values of types that only a module knows.
    func mayHaveModules() throws -> Bool {
        let reply = try remote.connection(to: shards[0].address).attempt("MODULE", "LIST")
        // Hosted services disable the command.
        return reply.error != nil || !reply.elements.isEmpty
    }

    /// Returns a sentence if the user lacks a right that following the changes may need.
    func missingRight() throws -> String? {
        let key = "\(UInt64.random(in: 0 ... .max))"
        let requests: [Request] = [
            ["COMMAND", "INFO", "GET"], ["COMMAND", "GETKEYS", "GET", key], ["DUMP", key], ["PEXPIRETIME", key],
        ]
        for shard in shards {
            for (request, reply) in zip(requests, try remote.connection(to: shard.address).pipeline(requests)) {
                guard let error = reply.error, ErrorKind(error) == .noPermission else { continue }
                return "\(shard.address) refuses \(request.title), which is needed to follow changes: \(error)."
            }
        }
        return nil
    }

    /// Returns those of the keys that the source lacks.
    func lacking(_ keys: [Key]) throws -> [Key] {
        try shards.flatMap { shard in
            try shard.share(of: keys).flatMap { database, keys in
                let connection = try remote.connection(to: shard.address)
                guard (try? connection.select(database)) != nil else { return keys }
                return zip(keys, try connection.callAll(keys.map { ["EXISTS", $0.name] })).filter { $1.integer == 0 }
                    .map(\.0)
            }
        }
    }

    /// Returns the present replication offset of each shard.
    func offsets() throws -> [Int] {
        try shards.map { try remote.connection(to: $0.address).call("ROLE").replicationOffset }
    }

    /// Throws if slots have moved or a replica has taken over. Each follower knows only the keys of its slots.
    func requireSameSlots() throws {
        if let sentinel, try Self.primary(watchedBy: remote.connection(to: sentinel)) != shards[0].address {
            throw AdminError("The Sentinels have chosen another primary. Run the import again with --flush.")
        }
        guard isCluster else { return }
        let survey = try remote.survey()
        guard survey.openSlots.isEmpty, survey.owners.map(\.address) == shards.map(\.address),
            survey.owners.map(\.line.slots) == shards.map(\.slots)
        else { throw AdminError("Slots or roles have changed in the source. Run the import again with --flush.") }
        guard let shard = shards.first,
            survey.placement.difference(from: shard.placement).numbers.contains(where: {
                shard.options.databases.target(of: $0) != nil
            })
        else { return }
        throw AdminError("single-shard-databases has changed in the source. Run the import again with --flush.")
    }
}

extension Reply {
    /// The offset in a reply to ROLE.
    var replicationOffset: Int { self[self[0].text == "master" ? 1 : 4].integer ?? 0 }
}
