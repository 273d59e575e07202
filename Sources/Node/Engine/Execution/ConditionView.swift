// The conditions as one worker has adopted them, and what they mean for a command.

internal import ApusCluster
internal import ApusCommands
internal import ApusProtocol

/// Thread: the worker's.
struct ConditionView {
    /// The version on the board; −1 if the conditions must be read again.
    private(set) var version = 0
    /// The same if this is the view for the commands of the primary; otherwise −1.
    private var primaryVersion = -1
    /// The bits that send commands to the slow path.
    private(set) var obstacles: Session.Obstacles = []
    /// The owner of each slot. Nil outside a cluster, and while the commands of a file or of the primary run.
    private(set) var slotMap: SlotMap?
    /// The slot map on the board, whatever the origin of the commands.
    private(set) var publishedSlotMap: SlotMap?
    /// Whether this node is a primary of a cluster that owns no slot, and has none that is IMPORTING.
    private(set) var isWithoutSlots = false
    private(set) var monitors: [(address: SessionAddress, view: StatisticsView)] = []
    /// Whether clients want to be told about changes of keys with certain prefixes.
    private(set) var isBroadcasting = false
    private(set) var agePeriod: Int?
    /// Whether the costs of the running commands are added to their keys.
    private(set) var isProfilingKeys = false
    private(set) var isSamplingKeys = false
    private(set) var recorder: (any ChangeRecorder)?
    private(set) var snapshot: Snapshot?
    private(set) var slowScripts: [SlowScript] = []
    /// Whether the running commands come from clients of a writable replica.
    private(set) var isWritableReplica = false
    private(set) var recoveringSlots = SlotSet()
    private(set) var standby = StandbyMode()
    private(set) var caches: DatabaseMask = []
    private(set) var loadingCount = 0

    /// Whether this node counts as a primary, but may still get changes from its former primary, or have a successor.
    private var isChangingRole = false
    /// Whether writes are paused because a replica may take over.
    private var isHandingOver = false
    private var pauses: [Pause] = []
    /// It is not among `pauses`.
    private var gatewayPause: Pause?
    /// Whether writes wait for a decision about the cluster (`Conditions.decisionCount`) or the end of a promotion.
    private var awaitsDecision = false
    private var awaitsReplicas = false
    private var writeRefusal: WriteRefusal?
    /// See `Conditions`.
    private var (lacksOnlyQuorum, holdsCacheWrites) = (false, false)
    /// Nil on a primary and in a cluster.
    private var primaryAddress: String?
    private var loadingDelayEnd: Int64 = 0
    private var keepsOldData = false

    init() {}

    init(_ current: Conditions, version: Int, origin: CommandOrigin, isClusterEnabled: Bool) {
        let conditions = origin.isClient ? current : current.whileReplaying
        // The cluster sends clients to a replica that it has just promoted. Their writes wait until this node has left
        // its former primary.
        let isBeingPromoted = conditions.isReplica && conditions.slotMap?.isPrimary == true
        (self.version, primaryVersion) = (version, origin.isPrimary ? version : -1)
        isChangingRole = isBeingPromoted || conditions.pauses[.failover] != nil
        isHandingOver = isClusterEnabled && (conditions.pauses[.failover] ?? conditions.pauses[.shutdown]) != nil
        (slotMap, publishedSlotMap) = (origin.importMap ?? conditions.slotMap, current.slotMap)
        (monitors, isBroadcasting) = (conditions.monitors, conditions.isBroadcasting)
        agePeriod = conditions.agePeriod
        isProfilingKeys = conditions.isProfilingKeys && origin.isClient
        isSamplingKeys = conditions.isSamplingKeys && origin.isClient
        (recorder, snapshot, slowScripts) = (conditions.recorder, conditions.snapshot, conditions.slowScripts)
        isWritableReplica = conditions.isReplica && !conditions.isReadOnly && origin.isClient
        // A paused replica also delays the commands of its primary.
        pauses = (origin.isPrimary ? current : conditions).pauses.compactMap { $0 == .gateway ? nil : $1 }
        gatewayPause = conditions.pauses[.gateway]
        awaitsDecision = conditions.decisionCount > 0 || isBeingPromoted
        (awaitsReplicas, writeRefusal) = (conditions.awaitsReplicas, conditions.writeRefusal)
        (caches, loadingCount) = (conditions.caches, conditions.loadingCount)
        (lacksOnlyQuorum, holdsCacheWrites) = (conditions.lacksOnlyQuorum, conditions.holdsCacheWrites)
        primaryAddress = isClusterEnabled ? nil : conditions.primaryAddress
        (loadingDelayEnd, keepsOldData) = (conditions.loadingDelayEnd, conditions.keepsOldData)

        if writeRefusal != nil || isUnfitPrimary { obstacles.insert(.refusesWrites) }
        standby = conditions.standby
        if standby.isOn, origin.isClient { obstacles.insert(.refusesWrites) }
        if standby.role == .copying, origin.isClient { obstacles.insert(.standby) }
        if conditions.isReadOnly, !isBeingPromoted { obstacles.insert(.readOnly) }
        if conditions.isStale && !isBeingPromoted || slotMap?.isForgotten == true { obstacles.insert(.stale) }
        if primaryAddress != nil, origin.isClient { obstacles.insert(.redirects) }
        if conditions.isLoading { obstacles.insert(.loading) }
        if conditions.isStaging { obstacles.insert(.staging) }
        if snapshot != nil { obstacles.insert(.inSnapshot) }
        if !pauses.isEmpty || gatewayPause != nil || awaitsDecision || awaitsReplicas || holdsCacheWrites {
            obstacles.insert(.paused)
        }
        if !slowScripts.isEmpty { obstacles.insert(.besideScript) }
        if origin.isClient, let slotMap, slotMap.isPrimary, slotMap.placement != conditions.placement {
            obstacles.insert(.misplaced)
        }
        if origin.isClient, let slotMap, conditions.recoveringSlots.contains(where: slotMap.holds) {
            recoveringSlots = conditions.recoveringSlots
            obstacles.insert(.recovering)
        }
        if !monitors.isEmpty { obstacles.insert(.monitored) }
        if conditions.keysInTransit > 0 { obstacles.insert(.inTransit) }
        if conditions.activeGuardCount > 0, origin.isClient { obstacles.insert(.guarded) }
    }

    /// Whether this primary sends Sentinel's clients away. Routing alone would let writes without keys through.
    private var isUnfitPrimary: Bool { slotMap.map { $0.isPrimary && $0.refusesAsReadOnly(.write) } ?? false }

    /// Sets `isWithoutSlots`. The slots are examined only if the map is not that of `former`.
    mutating func examineSlots(after former: (map: SlotMap?, isWithoutSlots: Bool)) {
        guard let map = publishedSlotMap else { return }
        isWithoutSlots =
            map === former.map ? former.isWithoutSlots : map.isPrimary && !map.hasSlots && map.openSlots == OpenSlots()
    }

    /// The conditions depend on the origin. A replica changes it twice for each batch of its primary, so that view stays
    /// valid until a client needs another.
    mutating func originDidChange(to origin: CommandOrigin) { version = origin.isPrimary ? primaryVersion : -1 }

    /// Stops serving slots, because other nodes may own them now. The lease is checked again with the next conditions.
    mutating func leaseDidEnd() { (version, primaryVersion, slotMap) = (-1, -1, slotMap?.withoutLease) }

    /// Applies a change of this worker's own to the commands that run under the present locks.
    mutating func beginBroadcasting() { isBroadcasting = true }
    mutating func setProfilingKeys(_ isOn: Bool) { isProfilingKeys = isOn }

    // MARK: Pauses

    func isPaused(at now: Int64) -> Bool { pauses.contains { now < $0.end } }

    func isPausedByGateway(_ flags: CommandFlags, at now: Int64) -> Bool {
        guard let gatewayPause, now < gatewayPause.end else { return false }
        return gatewayPause.mode == .all || !flags.isDisjoint(with: [.write, .mayReplicate])
    }

    /// Returns why a command or transaction with these flags must wait; nil if it need not.
    func postponement(of flags: CommandFlags, at now: Int64, isInCache: Bool = false) -> Postponement? {
        if pauses.contains(where: { $0.mode == .all && now < $0.end }) { return .pause }
        guard !flags.isDisjoint(with: [.write, .mayReplicate]) else { return nil }
        let awaitsCopies = isInCache ? holdsCacheWrites || awaitsReplicas && !lacksOnlyQuorum : awaitsReplicas
        return isPaused(at: now) ? .pause : awaitsDecision || awaitsCopies ? .conditions : nil
    }

    // MARK: Verdicts

    /// Decides whether the state of the node lets a command run. The first rule that applies decides, in the order of
    /// Redis and Valkey:
    ///
    /// 1. A client that follows redirections is sent to the primary.
    /// 2. A failing disk, a lack of replicas, and a read-only or stale replica refuse it.
    /// 3. A subscriber with RESP2 may only send a few commands.
    /// 4. A loading delays it for a moment, and then refuses it.
    /// 5. A pause delays it.
    func verdict(on work: WorkUnit, at now: Int64, followsRedis70: Bool, isInCache: Bool) -> Verdict {
        let (command, session) = (work.command, work.session)
        if let redirection = redirectionToPrimary(of: command, session) {
            // During FAILOVER, the other node may not be the primary yet.
            return postponement(of: .write, at: now).map { .postpone($0) }
                ?? .refuse(CommandRefusal(.redirection, redirection))
        }
        if let refusal = refusal(of: work, at: now, isInCache: isInCache) { return .refuse(refusal) }
        if session.obstacles.contains(.onlySubscribes), !command.isForSubscribers {
            return .refuse(.notForSubscribers(command))
        }
        // A replica may leave a synchronization only while its old data are complete.
        func endsLoading(_ command: Command) -> Bool {
            command.traits.contains(.endsLoading) && keepsOldData && !followsRedis70
        }
        // A container only replies that there is no such subcommand.
        func needsData(_ command: Command, _: Arguments) -> Bool {
            !command.flags.contains(.loading) && command.subcommands.isEmpty && !endsLoading(command)
        }
        if obstacles.contains(.loading), work.contains(where: needsData) {
            return now < loadingDelayEnd ? .postpone(.busy) : .refuse(.loading)
        }
        if obstacles.contains(.staging),
            work.contains(where: { command, _ in command.flags.contains(.noAsyncLoading) && !endsLoading(command) })
        {
            return .refuse(.loading)
        }
        // Replicas must confirm their offsets during a pause, too.
        guard obstacles.contains(.paused), session.replyMode != .forbidden else { return .run }
        return postponement(of: work.flags, at: now, isInCache: isInCache).map { .postpone($0) } ?? .run
    }

    /// Returns the error of the first rule of `verdict`.
    func redirectionToPrimary(of command: Command, _ session: Session) -> String? {
        guard session.followsRedirections, let primaryAddress else { return nil }
        let flags = session.flags(of: command)
        return flags.contains(.write) || flags.contains(.readonly) && !session.isReadOnly
            ? "REDIRECT \(primaryAddress)" : nil
    }

    /// Returns the error of the second rule of `verdict`.
    private func refusal(of work: WorkUnit, at now: Int64, isInCache: Bool) -> CommandRefusal? {
        guard !obstacles.isDisjoint(with: [.readOnly, .stale, .refusesWrites]) else { return nil }
        let reportsDisk = writeRefusal?.isAboutDisk == true && work.command.traits.contains(.reportsDiskFailure)
        // In a planned failover, the replicas may leave before this primary hears of its successor. The pause holds the
        // write until it can be redirected.
        let awaitsSuccessor = isHandingOver && writeRefusal == .tooFewReplicas && isPaused(at: now)
        if reportsDisk || work.flags.contains(.write), !awaitsSuccessor,
            let refusal = refusalOfWrites(
                for: work.session,
                keepsData: reportsDisk || isMove(work),
                isInCache: isInCache
            )
        {
            return refusal
        }
        // An administrator must still be able to empty and reset a forgotten node.
        guard slotMap?.isForgotten != true else {
            return work.flags.contains(.readonly) ? .forgotten : nil
        }
        let needsFreshData =
            obstacles.contains(.stale) && work.contains { command, _ in !command.flags.contains(.stale) }
        return needsFreshData ? .stale : nil
    }

    /// Whether a command takes keys of an open slot to their new owner.
    private func isMove(_ work: WorkUnit) -> Bool {
        work.session.movesKeys(with: work.command) && slotMap.map { $0.openSlots != OpenSlots() } == true
    }

    /// Returns why the session must not write.
    ///
    /// - Parameter keepsData: whether the cluster as a whole has the same data afterwards, so that a standby allows it.
    func refusalOfWrites(for session: Session, keepsData: Bool = false, isInCache: Bool = false) -> CommandRefusal? {
        guard !obstacles.isDisjoint(with: [.readOnly, .refusesWrites]) else { return nil }
        if let refusal = standby.refusal, !keepsData, !session.isApplier, !session.isRecovering { return refusal }
        guard let writeRefusal, !(isInCache && lacksOnlyQuorum && writeRefusal == .tooFewReplicas) else {
            return obstacles.contains(.readOnly) || isUnfitPrimary && !session.isReadOnly ? .readOnly : nil
        }
        // After a failover, the replicas need a moment to connect. Sentinel's clients retry only after READONLY.
        if writeRefusal == .tooFewReplicas, slotMap?.singleShard.sentinelName != nil, !session.isReadOnly {
            return CommandRefusal(.notPrimary, "READONLY Not enough good replicas to write.")
        }
        return CommandRefusal(writeRefusal.isAboutDisk ? .failingDisk : .tooFewReplicas, writeRefusal.text)
    }

    /// Why this node cannot speak for its shard; nil if it is a primary that can have no successor.
    var authorityRefusal: CommandRefusal? {
        if obstacles.contains(.loading) { return .loading }
        guard let slotMap, slotMap.isPrimary, obstacles.isDisjoint(with: [.readOnly, .stale, .staging]), !isChangingRole
        else { return .readOnly }
        return slotMap.health == .ok ? nil : CommandRefusal(.clusterDown, "CLUSTERDOWN The cluster is down")
    }
}
