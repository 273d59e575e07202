// Decides when values become cold: in maintenance after an idle time, and at once when memory is short.
//
// It keeps a reserve below `maxmemory`, also on replicas and while data are loaded. If it falls behind, writers wait.
// The `Evictor` acts only after it has nothing left to do.

internal import ApusCommands
public import ApusKeyspace
internal import ApusProtocol

/// Thread: the worker's.
public final class Cooler {
    public enum Outcome {
        case enough
        /// More can be done at once.
        case working
        /// More can be done when the disk, a dictionary or a partition is ready.
        case waiting
        case exhausted

        public var makesRoom: Bool { self == .working || self == .waiting }
    }

    @safe private unowned(unsafe) let executor: Executor
    private let core: Core
    private(set) var store: (any ColdStore)?
    private var fetcher: Fetcher?
    private var outcome = Outcome.enough
    private var exhausted = PartitionSet.none
    /// The same for the other answer of `hasRoomOnDisk`, which changes with each write to a full cache.
    private var otherExhausted = PartitionSet.none
    /// The bytes that were evicted since the last search. New values have taken their place.
    private var turnover = 0
    /// The room that a moving key waits for, and until when.
    private var demand = (byteCount: 0, end: Int64(0))
    private lazy var turn = EvictionTurn(partitionCount: core.partitions.count)
    /// The most room since `exhausted` was last cleared for growth.
    private var greatestRoom = Int.min
    private var hasRoomOnDisk = false
    /// Whether every command must take the slow path.
    private var seesAllCommands = false
    /// The keys of the last commands, with `debug-cold-values`.
    private var usedKeys: [KeyName] = []

    private static let sliceMicroseconds: Int64 = 200
    private static let notableGrowth = 16 << 10

    init(_ executor: Executor) { (self.executor, core) = (executor, executor.core) }

    /// Must be called after the executor's settings have changed, if the node may have cold values.
    public func adopt(_ store: any ColdStore) {
        self.store = store
        if store.hasTier, fetcher == nil { fetcher = Fetcher(executor) }
        executor.settings.allowColdValues()
        (exhausted, otherExhausted) = (.none, .none)
        note(.enough)
        publishRoom()
    }

    // MARK: Commands

    /// Whether a command needs a `verdict`. Its partitions must be locked.
    @inline(never)
    func concerns(_ command: Command, _ firstKey: KeyBatch.Index, _ call: Call) -> Bool {
        guard !seesAllCommands, !command.flags.contains(.asking) else { return true }
        guard fetcher != nil else { return false }
        guard command.keyRange.isSingle, let key = call.preparedKeys[firstKey] else { return true }
        return call.hold.withKeyspace(ofSlot: key.slot) { $0.storedEntry(of: key, in: call.database)?.isCold == true }
    }

    func verdict(on work: WorkUnit) -> Verdict {
        if outcome.makesRoom, core.memory.roomBeforeCooling < 0, mayNeedMemory(work),
            fetcher?.isOverdue(work.session) != true
        {
            return .postpone(.busy)
        }
        if work.command.flags.contains(.asking), waitsForRoom(toMove: work) { return .postpone(.busy) }
        if isDeepInDebt, let verdict = verdictInDebt(on: work) { return verdict }
        guard executor.settings.cold.freezesAtOnce else { return fetcher?.verdict(on: work) ?? .run }
        refreeze()
        let verdict = fetcher?.verdict(on: work) ?? .run
        work.forEachKey(selected: executor.call.database, of: core.partitions, onlyValues: false) {
            usedKeys.append(KeyName($0.bytes.array, in: $1))
        }
        return verdict
    }

    /// Even a command that removes elements makes its value hot.
    private func mayNeedMemory(_ work: WorkUnit) -> Bool {
        guard !work.flags.isDisjoint(with: [.write, .mayReplicate]) else { return false }
        return work.flags.contains(.denyoom) || work.contains { !$0.keys.isEmpty && $0.readsValues($1) }
    }

    private var isDeepInDebt: Bool { core.memory.loan.byteCount > 2 * core.memory.coolingReserve }

    /// Keeps commands such as HDEL from making further values hot while the last ones find no way back.
    private func verdictInDebt(on work: WorkUnit) -> Verdict? {
        guard executor.origin.respectsMemoryLimit, !work.session.isApplier else { return nil }
        let byteCount = work.coldValues(on: executor).reduce(0) { $0 + $1.plainBytes }
        guard byteCount > 0 else { return nil }
        // A transaction across shards keeps its values hot until it ends, so it cannot wait for them.
        if case .part = work.kind, core.memory.loan.byteCount + byteCount > Fetcher.commandByteLimit(core.memory) {
            return .refuse(.outOfMemory)
        }
        guard mayNeedMemory(work) else { return nil }
        if executor.obstacles.contains(.guarded), store?.hasRoomOnDisk == true || store?.packs == true { return nil }
        guard outcome == .exhausted else { return .postpone(.busy) }
        guard executor.settings.mayEvict, !work.isOutOfMemory else { return .refuse(.outOfMemory) }
        // A cache evicts keys for the value instead.
        core.memory.loan.repay(byteCount)
        return nil
    }

    /// Begins the reads for the requests behind one that waits for the disk, so that a pipeline waits once.
    func readAhead(_ input: Bytes, for session: Session) { fetcher?.readAhead(input, for: session) }

    /// Called before partitions are unlocked.
    @inline(never)
    func refreeze() {
        let call = executor.call
        var hotBytes = 0
        call.hold.set.forEach { partition in
            call.hold.withKeyspace(ofSlot: partition) { keyspace in
                guard keyspace.hasThawedValues else { return }
                var promoted = hotBytes
                hotBytes += keyspace.refreeze { byteCount in
                    guard mayPromote(byteCount, after: promoted) else { return false }
                    promoted += byteCount
                    return true
                }
            }
        }
        if hotBytes > 0 {
            core.memory.loan.borrow(hotBytes - max(0, core.memory.roomBeforeCooling))
            if outcome == .exhausted { (outcome, turnover) = (.enough, Self.notableGrowth) }
        }
        guard !usedKeys.isEmpty, let store else { return }
        for name in exchange(&usedKeys, with: []) {
            name.bytes.withBytes { bytes in
                let key = core.partitions.key(bytes, in: name.database)
                if call.hold.covers(slot: key.slot) {
                    call.keyspace(of: key).freezer.freeze(key, in: name.database, into: store)
                }
            }
        }
    }

    /// On a full node, a busy value borrows its memory, and an idle one then takes its place in the store.
    private func mayPromote(_ byteCount: Int, after promoted: Int) -> Bool {
        guard let store, !executor.settings.cold.freezesAtOnce else { return false }
        let (room, reserve) = (core.memory.roomBeforeCooling - promoted, core.memory.coolingReserve)
        // A value that cannot become cold again must leave a wide margin, or the next buffer would evict keys.
        guard store.packs || store.hasTier && store.tierFailure == nil else {
            return byteCount <= room - (core.memory.coolingLimit ?? 0) / 4
        }
        return byteCount - reserve <= room
    }

    /// Called after each command of a script or a transaction, which may meet more values than fit into the memory.
    @inline(never)
    func innerCommandDidEnd() {
        let call = executor.call
        var byteCount = 0
        call.hold.set.forEach { byteCount += call.hold.withKeyspace(ofSlot: $0) { $0.passingThawedBytes } }
        guard byteCount > 1 << 19, byteCount > core.memory.coolingReserve / 2, let store else { return }
        for keyspace in call.keyspaces { keyspace.refreezePassing(into: store) }
    }

    /// No partition may be locked.
    func runDidEnd(of session: Session?) {
        if let session { fetcher?.runDidEnd(of: session) }
        // A full cache searches only before it evicts.
        if outcome != .exhausted || executor.isReplaying { makeRoom() }
    }

    // MARK: Moves

    /// Whether the memory is well above its limit, and values are still becoming cold.
    public var isFarBehind: Bool {
        outcome != .exhausted && core.memory.roomBeforeCooling < -core.memory.coolingReserve
    }

    /// Lets keys from another node exceed the free memory by a bounded amount, as long as values can become cold.
    func lendToMove(_ byteCount: Int, canBecomeCold: Bool) -> Bool {
        let bound = canBecomeCold && store?.hasRoomOnDisk == true ? Int.max : 2 * core.memory.coolingReserve
        guard byteCount <= min(bound, core.memory.coldRoom) else { return false }
        core.memory.loan.borrow(byteCount - core.memory.loan.byteCount)
        return true
    }

    /// Makes room for a large key before it arrives. If that is not possible, RESTORE refuses the key.
    private func waitsForRoom(toMove work: WorkUnit) -> Bool {
        guard case .request(let arguments) = work.kind, arguments.count > 3, executor.isMove(work.command, into: 0)
        else { return false }
        // A value takes a few times as much memory as its payload.
        let byteCount = 4 * arguments[3].count
        guard byteCount > core.memory.coolingReserve, byteCount > core.memory.roomBeforeCooling, outcome != .exhausted
        else { return false }
        demand = (max(demand.byteCount, byteCount), executor.now + 100)
        return true
    }

    // MARK: Making room

    /// Makes values cold for a short time, if memory is short. No partition may be locked.
    @discardableResult
    public func makeRoom() -> Outcome {
        let wanted = core.memory.coolingReserve + demand.byteCount
        guard core.memory.roomBeforeCooling < wanted, let store else { return note(.enough) }
        let isLoading = !executor.obstacles.isDisjoint(with: [.loading, .staging])
        // Data that are loaded or replicated cannot be refused.
        store.usesSlack = core.memory.room == .max || isLoading
        if exchange(&hasRoomOnDisk, with: store.hasRoomOnDisk) != hasRoomOnDisk { swap(&exhausted, &otherExhausted) }
        guard store.packs || hasRoomOnDisk else { return note(.exhausted) }
        // New values may have arrived in any partition.
        greatestRoom = max(greatestRoom, core.memory.roomBeforeCooling)
        if greatestRoom - core.memory.roomBeforeCooling > Self.notableGrowth {
            (exhausted, otherExhausted, greatestRoom) = (.none, .none, .min)
        }
        guard exhausted != core.partitions.all || turnover >= Self.notableGrowth / 4 else { return note(.exhausted) }
        turnover = 0
        guard !executor.isStalled, !core.memory.reads.holdsValuesBack else {
            return note(exhausted == core.partitions.all ? .exhausted : .waiting)
        }
        let deadline = core.ticks.now() &+ core.ticks.ticks(microseconds: Self.sliceMicroseconds)
        var busy = PartitionSet.none
        repeat {
            let nextPartition = turn.nextPartition(preferring: nil)
            var (progress, savedBytes) = (Freezer.Progress?.none, 0)
            _ = executor.tryWithPartitions(.only(nextPartition)) {
                let keyspace = executor.call.keyspace(ofSlot: nextPartition)
                let usedBytes = keyspace.usedBytes
                progress = keyspace.freezer.relieve(into: store)
                savedBytes = usedBytes - keyspace.usedBytes
                // A file fills one partition after the other, faster than maintenance returns the pages of the rest.
                if isLoading, savedBytes > 0 { _ = keyspace.releaseMemory(budget: 1 + savedBytes / (16 << 10)) }
                guard executor.placement != .spread else { return }
                turn.note(keyCount: progress == .working ? keyspace.totalCount : 0, in: nextPartition)
            }
            core.memory.loan.repay(savedBytes)
            switch progress {
            case nil: busy.insert(nextPartition)
            case .working: exhausted.remove(nextPartition)
            case .exhausted: exhausted.insert(nextPartition)
            case .waiting: return note(.waiting)
            }
            if exhausted == core.partitions.all { return note(.exhausted) }
            if exhausted.union(busy) == core.partitions.all { return note(.waiting) }
            if core.memory.roomBeforeCooling >= wanted { return note(.enough) }
            if hasRoomOnDisk, !store.hasRoomOnDisk { return makeRoom() }
        } while core.ticks.now() < deadline
        return note(.working)
    }

    @discardableResult
    private func note(_ new: Outcome) -> Outcome {
        if exchange(&outcome, with: new) != new, new == .exhausted { core.memory.coldRoom = 0 }
        seesAllCommands =
            new.makesRoom && core.memory.roomBeforeCooling < 0 || isDeepInDebt || executor.settings.cold.freezesAtOnce
        return new
    }

    /// Returns whether the eviction has made room on the disk, so that `makeRoom` can do the rest.
    func noteEviction(of byteCount: Int) -> Bool {
        turnover += byteCount
        return !hasRoomOnDisk && store?.hasRoomOnDisk == true
    }

    // MARK: Maintenance

    /// Does a step on a locked partition. Returns whether more can be done at once.
    func maintain(_ keyspace: Keyspace) -> Bool {
        guard let store else { return false }
        if core.memory.roomBeforeCooling > 2 * core.memory.coolingReserve + demand.byteCount {
            keyspace.freezer.pressureDidEnd()
            (exhausted, otherExhausted) = (.none, .none)
        }
        return store.packs && keyspace.freezer.packIdleValues(after: executor.settings.cold.idleSeconds, into: store)
    }

    public func tick() {
        fetcher?.removeStaleWaits()
        if executor.now > demand.end { demand.byteCount = 0 }
        // The values that have borrowed memory may be gone, and the keys of a transaction may be free again.
        core.memory.loan.repay(core.memory.loan.byteCount - max(0, -core.memory.roomBeforeCooling))
        turnover = Self.notableGrowth
        makeRoom()
        publishRoom()
    }

    private func publishRoom() {
        core.memory.coldOverhead = store?.overheadBytes ?? 0
        guard let store, let limit = core.memory.coolingLimit, outcome != .exhausted else {
            return core.memory.coldRoom = 0
        }
        // The estimate may be too low. The node is full only when no value can become colder.
        core.memory.coldRoom = max(
            store.room(withMemoryLimit: limit),
            store.packs || store.hasTier ? core.memory.coolingReserve : 0
        )
    }
}
