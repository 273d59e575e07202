// Keeps each database within `database-maxmemory`: evicts its own keys, or finds that its writes must be refused.
//
// As with `maxmemory`, the check comes before a command, a transaction or the first write of a script. So one of them
// can take a database beyond its limit, but none stops in the middle.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

/// Thread: the worker's.
public final class DatabaseLimiter {
    @safe private unowned(unsafe) let executor: Executor
    private let core: Core
    /// The partition in which a key is evicted next.
    private var turn = 0
    /// The databases in which the last search has found no key to evict.
    private var exhausted: Set<Int> = []
    private var packer = DatabasePacker()

    init(_ executor: Executor) { (self.executor, core) = (executor, executor.core) }

    private var budget: DatabaseBudget { executor.settings.databaseBudget }

    /// The primary, or the source of a standby, decides which keys this node has.
    private var isBinding: Bool {
        executor.settings.limitsDatabases && !executor.adopted.isWritableReplica && !executor.adopted.standby.isOn
            && executor.obstacles.isDisjoint(with: [.readOnly, .loading, .staging])
    }

    private func isBinding(for session: Session) -> Bool {
        isBinding && executor.origin.isClient && !session.isRecovering && !session.isApplier
    }

    /// Publishes the memory of the databases in the locked partitions.
    func publish() {
        executor.call.hold.forEachKeyspace { keyspace in keyspace.reportGrowth { core.databaseUsage.add($1, to: $0) } }
    }

    private func isExceeded(_ limit: DatabaseLimit) -> Bool {
        let (database, excess) = (limit.database, core.databaseUsage[limit.database] - limit.byteCount)
        return excess > 0 && (excess > core.databaseUsage.incomingBytes(of: database) || !budget.mayEvict(database))
    }

    // MARK: Admission

    /// Whether a command outside a transaction needs a verdict on the memory of a database.
    @inline(never)
    func concerns(_ command: Command) -> Bool {
        guard command.flags.contains(.denyoom), let limit = budget.limit(of: executor.call.database) else {
            return command.usesOtherDatabases
        }
        publish()
        return isExceeded(limit) || command.usesOtherDatabases
    }

    /// Evicts keys of the databases that `work` may fill, if they exceed their limits.
    ///
    /// - Returns: whether it has unlocked the partitions for that.
    func makeRoom(for work: WorkUnit) -> Bool {
        guard isBinding(for: work.session), !work.isQueued else { return false }
        publish()
        var due: [DatabaseLimit] = []
        work.forEachCall(on: executor) { command, arguments, selected in
            let isScript = command.flags.contains(.runsScript)
            guard let database = isScript ? selected : filledDatabase(of: command, arguments, in: selected),
                let limit = budget.limit(of: database), isExceeded(limit), !due.contains(limit)
            else { return }
            due.append(limit)
        }
        // Cold values that were read under these locks count until the locks end.
        guard due.contains(where: { budget.mayEvict($0.database) || executor.settings.hasColdValues }) else {
            return false
        }
        let deadline = core.ticks.now() &+ executor.settings.evictionTicks
        executor.withoutPartitions { for limit in due { _ = evict(downTo: limit, until: deadline) } }
        return true
    }

    /// The limits by which the writes of a session are refused now.
    func fullDatabases(for session: Session) -> [DatabaseLimit] {
        guard isBinding(for: session) else { return [] }
        publish()
        return budget.limits.filter {
            isExceeded($0) && (!budget.mayEvict($0.database) || exhausted.contains($0.database))
        }
    }

    /// Returns the limit of the first database among `work.fullDatabases` that a command of `work` would fill.
    func limit(against work: WorkUnit) -> DatabaseLimit? {
        // The database of a queued command is known only at EXEC.
        if work.isQueued, work.session.transaction?.staysInDatabase == false { return nil }
        // EXEC looks for keys to evict.
        if work.isQueued, budget.mayEvict(work.session.database) { return nil }
        var found: DatabaseLimit?
        func check(_ command: Command, _ arguments: Arguments, in selected: Int) {
            guard found == nil, let database = filledDatabase(of: command, arguments, in: selected) else { return }
            found = work.fullDatabases.first { $0.database == database }
        }
        work.forEachCall(on: executor, check)
        if case .part(let part) = work.kind {
            for item in part.remoteStatements { check(item.command, item.words.arguments, in: item.database) }
        }
        return found
    }

    /// Returns the database for which a call needs memory; nil if it needs none.
    ///
    /// LMOVE and its kin need none, because a consumer must be able to empty a full queue with them.
    private func filledDatabase(of command: Command, _ arguments: Arguments, in selected: Int) -> Int? {
        guard command.usesOtherDatabases else {
            let flags = ShardAccess(executor).flags(of: command, arguments)
            return flags.contains(.denyoom) && !command.traits.contains(.movesElements) ? selected : nil
        }
        var target = selected
        command.forEachKey(in: arguments, selected: selected, databaseCount: core.partitions.databaseCount) {
            target = $1
        }
        return target
    }

    // MARK: Moves

    /// Returns the limit of a database if eviction cannot make room for further keys there.
    ///
    /// - Parameter permanentByteCount: the part of `byteCount` that is in keys without an expiry.
    package func shortage(of database: Int, adding byteCount: Int, permanent permanentByteCount: Int = 0)
        -> (limit: DatabaseLimit, neededByteCount: Int, freeByteCount: Int)?
    {
        guard isBinding, let limit = budget.limit(of: database) else { return nil }
        publish()
        var (needed, kept) = (byteCount, core.databaseUsage[database])
        if budget.mayEvict(database) {
            guard budget.isVolatileOnly, permanentByteCount > 0 else { return nil }
            core.figures.renew(core.partitions.all, on: executor)
            needed = permanentByteCount
            kept = core.figures.total.databases[database]?.unevictableBytes ?? 0
        }
        return needed > limit.byteCount - kept ? (limit, needed, max(0, limit.byteCount - kept)) : nil
    }

    package var limitedDatabases: [Int] { budget.limits.map(\.database) }

    // MARK: Evicting

    /// Evicts keys in idle time, for example after a limit was lowered. No command may be running.
    ///
    /// - Returns: whether more can be evicted now.
    public func reclaimInIdleTime() -> Bool {
        guard isBinding else {
            packer = DatabasePacker()  // Meanwhile, a primary or a source sends uncompressed values.
            return false
        }
        let deadline = core.ticks.now() &+ executor.settings.evictionTicks
        return budget.limits.contains { evict(downTo: $0, until: deadline) }
    }

    /// The partitions take turns. Returns whether the time has run out while there were keys to evict.
    private func evict(downTo limit: DatabaseLimit, until deadline: UInt64) -> Bool {
        let wasExhausted = !exhausted.isEmpty && exhausted.remove(limit.database) != nil
        if executor.settings.hasColdValues {
            let excess = core.databaseUsage[limit.database] - limit.byteCount
            let progress = packer.pack(limit, excess: excess, until: deadline, executor)
            guard progress == .exhausted else { return progress == .working }
        }
        guard isExceeded(limit), budget.mayEvict(limit.database) else { return false }
        // A single-shard database lies in one partition.
        let home = executor.placement.slot(ofDatabase: limit.database).map(core.partitions.partition(ofSlot:))
        var (fruitless, wasBusy, stepCount) = (0, false, 0)
        let partitionCount = home == nil ? core.partitions.count : 1
        while isExceeded(limit), fruitless < partitionCount {
            turn = (turn + 1) % core.partitions.count
            var hasFreed = false
            let isFree = executor.tryWithPartitions(.only(home ?? turn)) {
                // A recovery compares the keys that it has restored, so none may be evicted before its end.
                guard isBinding, !executor.isPaused, !executor.obstacles.contains(.recovering) else {
                    return wasBusy = true
                }
                hasFreed = executor.call.keyspace(ofSlot: home ?? turn).reclaim(from: limit.database)
            }
            (fruitless, wasBusy) = (hasFreed ? 0 : fruitless + 1, wasBusy || !isFree)
            if hasFreed { stepCount += 1 }
            if hasFreed, stepCount % 8 == 0, core.ticks.now() >= deadline { return true }
        }
        // That the limit is exceeded proves nothing, because another worker may have just added keys.
        if fruitless == partitionCount, !wasBusy || wasExhausted && stepCount == 0 { exhausted.insert(limit.database) }
        return false
    }
}
