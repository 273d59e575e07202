// Locks the partitions that a command needs, and checks whether this node serves their keys.

internal import ApusCluster
public import ApusCommands
internal import ApusConfiguration
public import ApusKeyspace
internal import ApusProtocol
internal import ApusScripting
internal import Synchronization

extension Executor {
    /// Locks the partitions of a command's keys, unless the previous command has locked them already.
    @inline(__always)
    func take(
        _ command: Command,
        _ arguments: Arguments,
        _ firstKey: KeyBatch.Index,
        _ session: Session
    ) -> CommandPlacement {
        if command.keyRange.isSingle, let slot = call.preparedKeys[firstKey]?.slot, takeAtOnce(slot: slot) {
            return .here
        }
        return takeOnSlowPath(command, arguments, firstKey, session)
    }

    /// Returns whether the partition of a slot is locked now, and this node serves the slot.
    @inline(__always)
    func takeAtOnce(slot: Int) -> Bool {
        (call.hold.covers(slot: slot) || moveHold(toSlot: slot)) && slotMap?.servesHere(slot) ?? true
    }

    /// Unlocks the current partitions, and locks only that of `slot`. Returns false if the caller must use
    /// `takeOnSlowPath` instead.
    @inline(never)
    private func moveHold(toSlot slot: Int) -> Bool {
        guard core.partitions.isShared, !notices.hasReceivers, !origin.seesExpiredKeys else { return false }
        if recorder != nil { recordEffects() }
        if settings.isMemoryLimited { settleMemory() }
        guard call.hold.move(toSlot: slot, at: unixNow) else { return false }
        guard !call.hold.isObserved, core.conditions.version == adopted.version, frame.placement == placement else {
            release()
            return false
        }
        call.isObserved = reportsAllChanges
        if recorder != nil || snapshot != nil {
            core.observers[core.partitions.partition(ofSlot: slot)].executor = self
        }
        if settings.isMemoryLimited { updateAllowance() }
        return true
    }

    @inline(never)
    private func takeOnSlowPath(
        _ command: Command,
        _ arguments: Arguments,
        _ firstKey: KeyBatch.Index,
        _ session: Session
    ) -> CommandPlacement {
        let slot = call.preparedKeys[firstKey]?.slot
        if let router = session.router { return take(command, arguments, isPrepared: slot != nil, session, by: router) }
        let needed: PartitionSet
        if let slot, command.keyRange.isSingle {
            needed = .only(core.partitions.partition(ofSlot: slot))
        } else if slot != nil, let located = call.locateKeys(of: command, arguments) {
            needed = located  // A prepared key shows that the arguments stay in place until the batch ends.
        } else {
            needed = partitions(of: command, arguments, session)
        }
        guard tryLock(needed, for: session) else { return .busy }
        if case .cursor(_, let keyCount) = command.scope, let first = needed.first, needed.count == 1,
            call.hold.keyspace(ofSlot: first).count(in: session.database) < keyCount(arguments),
            !tryLock(core.partitions.all.from(first), for: session)
        {
            return .busy
        }

        guard let slotMap else { return .here }
        if let slot, command.keyRange.isComplete, slotMap.servesHere(slot),
            command.keyRange.isSingle || hasOnlyKeys(of: slot, command, arguments, in: call.database)
        {
            return .here
        }
        if slotMap.hasWaitingSlots, let first = routing.routedKeys(of: command, arguments, session).first,
            slotMap.waitsForHandOver(first.key.slot)
        {
            return .busy
        }
        guard let refusal = routing.redirection(of: command, arguments, session, by: slotMap) else { return .here }
        if !refusal.showsMissingKeys { noteReplyWithoutData(to: command) }
        redirect(command, session, refusal.text)
        return .answered
    }

    /// - Parameter isPrepared: whether the request belongs to the batch, so that its arguments stay in place.
    @inline(never)
    private func take(
        _ command: Command,
        _ arguments: Arguments,
        isPrepared: Bool,
        _ session: Session,
        by router: any SessionRouter
    ) -> CommandPlacement {
        guard router.mayRunHere(command, arguments) else { return .elsewhere }
        let located = isPrepared ? call.locateKeys(of: command, arguments) : nil
        let version = adopted.version
        guard tryLock(located ?? reachablePartitions(of: command, arguments, session), for: session) else {
            return .busy
        }
        guard version == adopted.version || router.mayRunHere(command, arguments) else { return .elsewhere }
        return router.place(command, arguments)
    }

    /// Whether every key of the call hashes to `slot`.
    func hasOnlyKeys(of slot: Int, _ command: Command, _ arguments: Arguments, in database: Int) -> Bool {
        var isSame = true
        placement.forEachSlot(of: command, arguments, in: database) { isSame = isSame && $0 == slot }
        return isSame
    }

    /// The partitions that a command needs at its start. SCAN and scripts may lock more later.
    func partitions(of command: Command, _ arguments: Arguments, _ session: Session? = nil, in database: Int? = nil)
        -> PartitionSet
    {
        let (partitions, database) = (core.partitions, database ?? call.database)
        switch command.scope {
        case .nothing:
            return isReplaying && arguments.count == 2
                && (PlacementRule(record: arguments[1]) != nil || StandbyRecord.isOne(arguments[1]))
                ? partitions.all : .none
        case .everything, .allValues, .allKeys: return partitions.all
        case .transaction:
            // A script that needs more partitions could not begin again.
            if core.runsScriptsConcurrently, !isClusterEnabled, let transaction = session?.transaction,
                transaction.flags.contains(.runsScript), !transaction.canBeUndone
            {
                return partitions.all
            }
            guard session?.transaction?.hasPartitions(under: placement) != false else { return partitions.all }
            var needed = session?.watches.reduce(PartitionSet.none) { $0.union($1.partitions) } ?? .none
            for condition in session?.transaction?.conditions ?? [] {
                needed.formUnion(partitionsOfKeys(of: condition.command, condition.arguments.arguments, in: database))
            }
            return needed.union(session?.transaction?.partitions ?? .none)
        case .slot(let index):
            guard index < arguments.count, let slot = parseInteger(arguments[index]),
                slot >= 0, slot < Int64(slotCount)
            else { return .none }
            return .only(partitions.partition(ofSlot: Int(slot)))
        case .cursor(let index, _):
            guard index < arguments.count, let cursor = ScanCursor(arguments[index]) else { return .only(0) }
            return .only(cursor.partition(of: partitions.count))
        case .script:
            guard partitions.isShared, isClusterEnabled ? !allowsCrossSlot : core.runsScriptsConcurrently,
                let script = session?.script, !script.program.needsAllPartitions.load(ordering: .relaxed),
                script.flags?.contains(.allowCrossSlotKeys) != true,
                case let declared = partitionsOfKeys(of: command, arguments, in: database), !declared.isEmpty
            else { return partitions.all }
            return declared
        case .keysAndBeyond(let reachesBeyond) where allowsCrossSlot && reachesBeyond(arguments):
            return partitions.all
        case .keysAndCompanions(let reachesBeyond) where !isClusterEnabled && reachesBeyond(arguments, core.partitions):
            return partitions.all
        case .keys, .keysAndBeyond, .keysAndCompanions: return partitionsOfKeys(of: command, arguments, in: database)
        }
    }

    @inline(__always)
    private func partitionsOfKeys(of command: Command, _ arguments: Arguments, in database: Int) -> PartitionSet {
        let partitions = core.partitions
        var needed = PartitionSet.none
        partitions.forEachKey(of: command, arguments, in: database) { key, _ in
            needed.insert(partitions.partition(ofSlot: key.slot))
        }
        return needed
    }

    // MARK: Locking

    /// Locks `needed`. Returns false if one of them is busy, so that the session's command must be tried again.
    func tryLock(_ needed: PartitionSet, for session: Session) -> Bool {
        if call.hold.set.isSuperset(of: needed) { return true }
        let isLoading = !obstacles.isDisjoint(with: [.loading, .staging])
        let mode = gate.waitMode(for: session, partitionCount: needed.count, isLoading: isLoading, isStalled: isStalled)
        guard tryLock(needed, mode) else {
            gate.noteFailure(of: session, partitionCount: needed.count, after: mode)
            return false
        }
        gate.noteSuccess(of: session)
        // Another worker has changed the placement, so the request may need other partitions.
        guard frame.placement == placement else {
            release()
            return false
        }
        return true
    }

    private func tryLock(_ needed: PartitionSet, _ mode: PartitionGate.WaitMode) -> Bool {
        var wanted = needed
        while true {
            release()
            guard let hold = lock(wanted, mode) else { return false }
            call.hold = hold
            guard call.hold.isObserved else { break }
            // Clients that wait for these keys may be served at once, which needs the partitions of all their keys.
            var needed = PartitionSet.none
            call.hold.set.forEach { needed.formUnion(core.observers[$0].waits.needed) }
            if call.hold.set.isSuperset(of: needed) { break }
            wanted.formUnion(needed)
        }
        didTake()
        return true
    }

    private func lock(_ set: PartitionSet, _ mode: PartitionGate.WaitMode) -> Hold? {
        guard mode == .endless else { return core.partitions.tryTake(set, at: unixNow, spins: mode == .short) }
        return core.partitions.take(set, at: unixNow) { core.scripts.stalledCount.load(ordering: .relaxed) == 0 }
    }

    func takeEverything() {
        call.hold = core.partitions.take(core.partitions.all, at: unixNow)
        didTake()
    }

    /// Reads the conditions, observers and limits for the locked partitions.
    func didTake() {
        if origin.seesExpiredKeys { call.hold.forEachKeyspace { $0.lazyExpiry = .ignore } }
        confirmConditions()
        observersDidChange()
        if settings.isMemoryLimited { updateAllowance() }
    }

    /// Unlocks the partitions, and wakes the workers that have new messages.
    func release() {
        if adopted.isBroadcasting { tracker.broadcastChanges() }
        if !call.hold.set.isEmpty {
            if recorder != nil { recordEffects() }
            if settings.isMemoryLimited { settleMemory() }
            if origin.seesExpiredKeys {
                let mode = isFollowing ? .hide : core.conditions.current.lazyExpiry
                call.hold.forEachKeyspace { $0.lazyExpiry = mode }
            }
            call.hold = core.partitions.emptyHold
        }
        // Commands without keys may have posted messages too.
        wakeOthers()
    }

    /// Runs `body` with locked partitions, for work outside of commands. Waits for busy partitions, and
    /// serves the clients that wait for changed keys. No command may be running.
    ///
    /// More partitions than `set` may be locked: a client that waits for a key in `set` may also need others.
    public func withPartitions(_ set: PartitionSet, _ body: () -> Void) {
        precondition(!isStalled, "a stalled worker must not wait")
        while !tryLock(set, .endless) { serveOthers(sleeps: true) }
        call.now = unixNow
        body()
        if recorder != nil { recordEffects() }
        serveReady()
        release()
    }

    /// Like `withPartitions`, but does nothing and returns false if one of the partitions is busy.
    public func tryWithPartitions(_ set: PartitionSet, _ body: () -> Void) -> Bool {
        call.now = unixNow
        // A single worker has no locks that would show that its script uses the keys.
        guard !isStalled || core.partitions.isShared, tryLock(set, .none) else { return false }
        body()
        if recorder != nil { recordEffects() }
        serveReady()
        release()
        return true
    }

}

// MARK: - Slots

extension Executor {
    /// Whether a command may use keys of several slots. Those of a file or of the primary always may, because they can
    /// have run with `cluster-allow-cross-slot`.
    var allowsCrossSlot: Bool { slotMap?.singleShard.allowsCrossSlot != false || isRouted }

    /// Returns the number of databases that a session may select.
    public func databaseCount(for session: Session) -> Int {
        let counts = settings.databaseCounts
        guard counts.ordinary < counts.allocated else { return call.databaseCount }
        guard session.isRouted else {
            return isReplaying || session.usesGatewayDatabases ? counts.usable : counts.ordinary
        }
        // A member that has been silent since the start must not make SELECT fail, which some clients ignore.
        let isLacking = slotMap?.members.contains(where: \.lacksGatewayDatabases)
        return isLacking == true ? counts.ordinary : counts.gateway
    }

    public var selectableDatabaseCount: Int? { session.map(databaseCount) }

    public func presence(ofSlot slot: Int) -> SlotPresence {
        guard let map = slotMap, !map.servesHere(slot) else { return .served }
        if map.owner(of: slot) == .myself { return map.migrationTarget(of: slot) == nil ? .absent : .migrating }
        return map.importSource(of: slot) == nil ? .absent : .importing
    }

    /// The directive may have been set after the command, or its transaction, has chosen its partitions.
    public var mayUseAnySlot: Bool {
        guard isClusterEnabled else { return true }
        let hasAllKeys = isRouted ? slotMap?.ownsAllSlots == true : allowsCrossSlot
        return hasAllKeys && call.hold.set.isSuperset(of: core.partitions.all)
    }

}
