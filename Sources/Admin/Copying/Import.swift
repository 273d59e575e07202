// Copies a running server or cluster, follows its changes, and says when clients can switch.

internal import ApusCluster
internal import ApusProtocol
internal import ApusServer
internal import Glibc

/// The servers that an import reads: one that stands alone, or the primaries of a cluster.
struct ImportSource: Sendable {
    struct Shard: Sendable {
        let address: NodeAddress
        let slots: SlotSet
        let info: InfoFields
    }

    let shards: [Shard]
    let remote: RemoteCluster
    let product: String
    private let isCluster: Bool

    init(_ address: NodeAddress, _ access: Access, into target: Survey) throws {
        remote = RemoteCluster(entry: address, access)
        let info = try remote.connection(to: address).info()
        (product, isCluster) = (info.product, info["cluster_enabled"] == "1")
        guard isCluster else {
            shards = [Shard(address: address, slots: SlotSet(0..<slotCount), info: info)]
            return
        }
        let survey = try remote.steadySurvey()
        try survey.requireOwners()
        guard survey.nodes.allSatisfy({ target[$0.id] == nil }) else {
            throw AdminError("\(address) is a node of this cluster.")
        }
        guard survey.openSlots.isEmpty else { throw AdminError("The source has open slots. Finish their moves first.") }
        shards = survey.owners.map { Shard(address: $0.address, slots: $0.line.slots, info: $0.info) }
    }

    var keyCount: Int { shards.reduce(0) { $0 + $1.info.keyCount } }
    var databases: Set<Int> { Set(shards.flatMap(\.info.keyCounts.keys)) }

    /// Returns the present replication offset of each shard.
    func offsets() throws -> [Int] {
        try shards.map { try remote.connection(to: $0.address).call("ROLE").replicationOffset }
    }

    /// Throws if slots have moved or a replica has taken over. Each follower knows only the keys of its slots.
    func requireSameSlots() throws {
        guard isCluster else { return }
        let survey = try remote.survey()
        guard survey.openSlots.isEmpty, survey.owners.map(\.address) == shards.map(\.address),
            survey.owners.map(\.line.slots) == shards.map(\.slots)
        else { throw AdminError("Slots or roles have changed in the source. Run the import again with --flush.") }
    }
}

extension RemoteCluster {
    /// Plans an import. It runs until the process ends, or with `untilIdle` until clients can switch.
    package func importing(from address: NodeAddress, _ sourceAccess: Access, flushing: Bool, untilIdle: Bool) throws
        -> Change
    {
        let target = try CopyTarget(self, flushing: flushing)
        let source = try ImportSource(address, sourceAccess, into: target.survey)
        try target.require(databases: source.databases)
        let servers =
            source.shards.count == 1
            ? "\(source.shards[0].address)" : "the \(counted(source.shards.count, "shard")) of \(address)"
        let steps = [
            "Copy \(counted(source.keyCount, "key")) from \(servers) (\(source.product)).",
            "Follow the changes of the source.",
        ]
        var change = Change(plan: target.plan + steps) { [self] reporter in
            let present = target.flushes ? [] : try presentKeys(target.survey)
            // No key is deleted before each server has agreed to send its snapshot.
            let streams = try concurrently(source.shards) {
                try SnapshotStream(Connection(to: $0.address, sourceAccess), withChanges: true)
            }.map { try $0.get() }
            try target.prepare()
            let tally = Tally(title: "Copying", total: source.keyCount, unit: "keys", reporter)
            let followers = source.shards.map { shard in
                Follower(
                    shard,
                    sourceAccess,
                    into: self,
                    present: present.filter { shard.slots.contains($0.slot) },
                    tally
                )
            }
            defer { for follower in followers { follower.stop() } }
            for (follower, stream) in zip(followers, streams) { try follower.start(with: stream) }
            try watch(followers, of: source, into: target, untilIdle: untilIdle, reporter)
        }
        change.remarks = target.remarks
        return change
    }

    private func presentKeys(_ survey: Survey) throws -> Set<Key> {
        var keys: Set<Key> = []
        for owner in survey.owners {
            let connection = try connection(to: owner)
            for database in try connection.info("keyspace").keyCounts.keys {
                try connection.select(database)
                var cursor = "0"
                repeat {
                    let reply = try connection.call("SCAN", cursor, "COUNT", 1000)
                    keys.formUnion(reply[1].elements.map { Key(database: database, name: $0.bytes ?? []) })
                    cursor = reply[0].text
                } while cursor != "0"
            }
            try connection.select(0)
        }
        return keys
    }

    private func watch(
        _ followers: [Follower],
        of source: ImportSource,
        into target: CopyTarget,
        untilIdle: Bool,
        _ reporter: any Reporter
    )
        throws
    {
        enum Phase { case copying, following, idle }
        let (turnMicroseconds, idleTurnCount): (UInt32, Int) = (250_000, 8)
        var (phase, writeCount, quietTurnCount) = (Phase.copying, 0, 0)
        while true {
            let offsets = try source.offsets()
            usleep(turnMicroseconds)
            let states = try followers.map { try $0.state() }
            try source.requireSameSlots()
            let isTargetUp = try target.requireNoFailure().owners.allSatisfy(\.isUp)
            guard states.allSatisfy(\.hasSnapshot) else { continue }
            let hasCaughtUp = zip(states, offsets).allSatisfy { $0.offset >= $1 }
            let writesNow = states.reduce(0) { $0 + $1.writeCount }
            quietTurnCount =
                hasCaughtUp && isTargetUp && states.allSatisfy(\.isExact) && writesNow == writeCount
                ? quietTurnCount + 1 : 0
            if phase == .copying, hasCaughtUp {
                phase = .following
                reporter.note(
                    "All keys are copied, and changes are followed. Stop the clients that write to the source when you are ready."
                )
            } else if phase == .following, quietTurnCount >= idleTurnCount {
                phase = .idle
                if case let extra = states.reduce(0, { $0 + $1.extraKeyCount }), extra > 0 {
                    reporter.note("The cluster also has \(counted(extra, "key")) that the source lacks.")
                }
                reporter.note("The source gets no writes, and the cluster has all its data. Clients can switch now.")
                if untilIdle { return }
                reporter.note("Press Ctrl-C before they write to the cluster.")
            } else if phase == .idle, writesNow > writeCount {
                phase = .following
                reporter.note("The source gets writes again. Do not switch yet.")
            }
            writeCount = writesNow
            if phase != .idle {
                reporter.update(Progress(title: "Following", done: writeCount, total: nil, unit: "writes"))
            }
        }
    }
}

extension Reply {
    /// The offset in a reply to ROLE.
    var replicationOffset: Int { self[self[0].text == "master" ? 1 : 4].integer ?? 0 }
}
