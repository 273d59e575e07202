// Passes the requests of other floors to the protocols, whose functions have the documentation.

extension ClusterState {
    // MARK: The tables

    public var configuration: ClusterConfiguration { _read { yield core.configuration } }
    public var nodes: NodeTable { _read { yield core.nodes } }
    public var currentEpoch: UInt64 { core.epochs.current }
    public var lastVoteEpoch: UInt64 { core.epochs.lastVote }
    public var statistics: ClusterStatistics { core.outbox.statistics }
    /// Whether this node waits to be replaced by a replica. Meanwhile, replicas must not synchronize from this node.
    public var isYielding: Bool { core.isYielding }
    public var health: ClusterHealth { core.health }
    public var myself: ClusterNode { _read { yield core.nodes[.myself] } }
    public var decidesByMajority: Bool { core.decidesByMajority }
    public var isVoter: Bool { core.isVoter }

    public func servesClients(at now: Instant) -> Bool { core.servesClients(at: now) }

    public mutating func acceptLink(peerIP: String, localIP: String, at now: Instant) -> LinkID {
        core.now = now
        return core.acceptLink(peerIP: peerIP, localIP: localIP)
    }

    public mutating func closeLinks(
        of id: NodeID,
        _ directions: [ClusterLink.Direction],
        at now: Instant
    ) throws(ClusterError) {
        core.now = now
        try core.closeLinks(of: id, directions)
    }

    // MARK: Members

    public var membersWithoutSecretCount: Int { secretChange.membersWithoutSecretCount(core) }
    package var membersWithOtherSecretCount: Int { secretChange.membersWithOtherSecretCount(core) }

    /// For a day after an election beyond the write quorum, the time after which acknowledged writes may be lost.
    package var startOfPossibleLoss: Instant? { failover.startOfPossibleLoss(at: core.now) }

    package mutating func forgetPossibleLoss() { failover.possibleLoss = nil }

    public mutating func confirm(_ id: NodeID, host: String, port: Int, after time: Instant, at now: Instant) -> Bool {
        core.now = now
        return Addresses.confirm(id, host: host, port: port, after: time, &core)
    }

    public func view(_ client: ClientView, connectedTo localIP: String) -> ClientView {
        membership.view(client, connectedTo: localIP, core)
    }

    package func seedCount(among members: [NodeIndex]) -> Int { seeds.seedCount(among: members, core) }

    // MARK: Failovers and copies

    public var obstacleToReadiness: String? { readiness.obstacleToReadiness(restart, reentry, core) }
    public var replicaRoster: ReplicaRoster { ReplicaRoster(restart, core) }

    package mutating func noteSharedStateIsCurrent() { reentry.noteSharedStateIsCurrent(&core) }

    public mutating func yieldAfterRestart(trustsFiles: Bool = false) {
        restart.yieldAfterRestart(trustsFiles: trustsFiles, &core)
    }

    public mutating func failover(_ mode: FailoverMode, at now: Instant) throws(ClusterError) {
        core.now = now
        try failover.start(mode, &lease, &core)
    }

    package mutating func startAgreedFailover(from primary: NodeIndex, startedBy actor: String) {
        failover.startAgreedFailover(from: primary, startedBy: actor, &core)
    }

    public mutating func shareStatus(linkDownTime: Duration?, isAnnounced: Bool) {
        statusExchange.share(linkDownTime: linkDownTime, isAnnounced: isAnnounced, failover, &core)
    }

    public func sentinelView(at now: Instant) -> SentinelView? { SentinelView.current(at: now, statusExchange, core) }

    // MARK: Moving slots

    public var redisMembers: RedisMembers { RedisMembers(core) }

    public mutating func followSetSlot(_ slot: Int, _ action: SlotAction, at now: Instant) {
        core.now = now
        OpenSlotTracking.followSetSlot(slot, action, &core)
    }

    public mutating func adopt(_ openSlots: OpenSlots) { OpenSlotTracking.adopt(openSlots, &core) }

    public mutating func take(_ taken: SlotSet, from source: NodeID, at now: Instant) throws(ClusterError) {
        core.now = now
        try Grants.take(taken, from: source, &core)
    }

    public func exportRequests(_ words: [String], moving: SlotSet) throws(ClusterError) -> [SlotExportRequest] {
        try MigrationRules.exportRequests(words, moving: moving, handOver.offers, core)
    }

    public func importRequest(_ words: [String], moving: SlotSet) throws(ClusterError) -> SlotImportRequest {
        try MigrationRules.importRequest(words, moving: moving, handOver.imports, core)
    }

    public func source(of ranges: SlotRanges, moving: SlotSet) throws(ClusterError) -> SlotSource {
        try MigrationRules.source(of: ranges, moving: moving, core)
    }

    public func exportRequest(
        for ranges: SlotRanges,
        to target: NodeID,
        moving: SlotSet
    ) throws(ClusterError) -> SlotExportRequest {
        try MigrationRules.exportRequest(for: ranges, to: target, moving: moving, handOver.offers, core)
    }

    public mutating func accept(_ transfer: SlotTransfer, readsUntil: Instant?, at now: Instant) throws(ClusterError) {
        core.now = now
        try handOver.accept(transfer, readsUntil: readsUntil, &core)
    }

    public mutating func giveUpImport(_ name: NodeID) { handOver.giveUpImport(name, &core) }

}
