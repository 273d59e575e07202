// Evicts keys when the process exceeds `maxmemory`: before a command runs, and in idle time.
//
// Memory is taken from removed values and by the `Cooler` first, then from slot imports, which fail, and only then from keys.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

/// Thread: the worker's.
public final class Evictor {
    @safe private unowned(unsafe) let executor: Executor
    private let core: Core
    private let call: Call
    private var turn: EvictionTurn
    private var tiered = TieredEvictions()
    /// Whether the last eviction has made room on the disk.
    private var hasFreedDisk = false
    /// Whether the last attempt to reclaim memory before a command has failed.
    private(set) var isExhausted = false

    /// The result of reclaiming memory.
    private enum Outcome {
        case enough
        /// The limit is exceeded, but more memory can be reclaimed: commands are not refused meanwhile.
        case working
        /// The limit is exceeded until a slot import has ended, or values are cold: commands are not refused meanwhile.
        case waiting
        /// The limit is exceeded, and no key can be evicted.
        case exhausted
    }

    init(_ executor: Executor) {
        self.executor = executor
        core = executor.core
        call = executor.call
        turn = EvictionTurn(partitionCount: core.partitions.count)
    }

    /// No partition may be locked.
    func reclaimBeforeCommand() {
        isExhausted = reclaim(until: core.ticks.now() &+ executor.settings.evictionTicks) == .exhausted
    }

    /// Reclaims memory in idle time, for example after `maxmemory` was lowered. No command may be running.
    ///
    /// - Returns: whether more can be reclaimed now.
    public func reclaimInIdleTime() -> Bool {
        if isExhausted, core.memory.room >= 0 { isExhausted = false }
        guard executor.settings.isMemoryLimited, core.memory.room < 0 else { return false }
        call.now = executor.unixNow
        return reclaim(until: core.ticks.now() &+ executor.settings.evictionTicks) == .working
    }

    /// During a pause the data must not change. Redis loads all data, even if they exceed the limit. Keys must not be
    /// evicted for staged keys, because the loading may still fail.
    private var mayReclaim: Bool { !executor.isPaused && executor.obstacles.isDisjoint(with: [.loading, .staging]) }

    /// On a standby, the source decides which keys are evicted.
    private var mayEvict: Bool { executor.settings.mayEvict && !executor.adopted.standby.isOn }

    /// Other threads can change the answer at any time, by beginning a pause or by freeing memory.
    private var mustReclaim: Bool { core.memory.room < 0 && mayReclaim }

    /// Frees removed values and evicts keys until the process is within its limit or the time is over. The partitions
    /// take turns.
    private func reclaim(until deadline: UInt64) -> Outcome {
        if executor.settings.hasColdValues, executor.cooler.makeRoom().makesRoom { return .waiting }
        guard mayReclaim else { return .enough }
        var (room, fruitless, steps, wasBusy) = (Outcome.enough, PartitionSet.none, 0, false)
        while core.memory.room < 0 {
            if core.memory.mayHaveImports, wasBusy || !core.memory.isFreeing, executor.host.giveUpImports() {
                room = .waiting
                break
            }
            // Partitions with removed values to free come first, so that fewer keys are evicted.
            let partition = turn.nextPartition(preferring: wasBusy ? nil : core.memory.partitionToFree)
            var hasFreed = false
            let isFree = executor.tryWithPartitions(.only(partition)) {
                guard mustReclaim else { return }
                // Another worker may have freed this partition's removed values meanwhile, but not those of others.
                let keyspace = call.hold.keyspace(ofSlot: partition)
                if !wasBusy, !keyspace.holdsRemovedData, core.memory.partitionToFree != nil {
                    (hasFreed, steps) = (true, steps + 1)
                    return executor.publishMemory()
                }
                // If the node has only one partition, it stays locked for several steps.
                repeat {
                    hasFreed = reclaimStep(in: keyspace)
                    executor.publishMemory()
                    if hasFreed { steps += 1 }
                } while hasFreed && core.partitions.count == 1 && core.memory.room < 0 && steps % 8 != 0
                    && !hasFreedDisk
                if executor.placement != .spread {
                    turn.note(keyCount: hasFreed ? evictableCount(in: keyspace) : 0, in: partition)
                }
            }
            if exchange(&hasFreedDisk, with: false), executor.cooler.makeRoom().makesRoom { return .waiting }
            guard mustReclaim else { break }
            // A slow script may keep the partition for a long time, and one of this worker cannot end meanwhile.
            wasBusy = !isFree && (executor.isStalled || !executor.adopted.slowScripts.isEmpty)
            // A partition that is busy for a moment may have all the keys to evict, unless the last search found none.
            let isUnknown = !isFree && !wasBusy && (!isExhausted || steps > 0 || core.memory.isFreeing)
            if hasFreed {
                fruitless = .none
            } else if !isUnknown || !mayEvict {
                fruitless.insert(partition)
            }
            if fruitless.count >= core.partitions.count, mayEvict, sparesTiered {
                tiered.noteLackOfOtherKeys(at: executor.now)
                fruitless = .none
            }
            if fruitless.count >= core.partitions.count {
                room = .exhausted
                break
            }
            // A step in vain must not end the search, because the command would then run beyond the limit.
            if hasFreed && steps % 8 == 0 || isUnknown, core.ticks.now() >= deadline {
                room = mayEvict ? .working : .exhausted
                break
            }
        }
        // Another worker or an import may have taken the room that the cooler had just found to be enough.
        if room == .exhausted, executor.settings.hasColdValues, executor.cooler.makeRoom().makesRoom { return .waiting }
        core.memory.noteExceeded(room != .enough, at: executor.host.monotonicNanoseconds)
        return room
    }

    private func evictableCount(in keyspace: Keyspace) -> Int {
        let isVolatileOnly = keyspace.evictionPolicy?.isVolatileOnly == true
        return (0..<core.partitions.databaseCount).reduce(0) { sum, database in
            let count = isVolatileOnly ? keyspace.volatileCount(in: database) : keyspace.count(in: database)
            return count == 0 || keyspace.protectedDatabases.contains(database) ? sum : sum + count
        }
    }

    private var sparesTiered: Bool {
        executor.settings.hasColdValues
            && executor.cooler.store.map { tiered.spares(in: $0, core.memory, at: executor.now) } == true
    }

    private func evictBesideColdValues(in keyspace: Keyspace) -> Bool {
        let tally = executor.cooler.store.flatMap { $0.hasTier ? $0.tiered : nil }
        let (diskBytes, usedBytes) = (tally?.plainBytes ?? 0, keyspace.usedBytes)
        guard keyspace.evict(sparesTiered: sparesTiered) else { return false }
        let freedBytes = max(0, usedBytes - keyspace.usedBytes)
        hasFreedDisk = executor.cooler.noteEviction(of: freedBytes)
        tiered.noteEviction(ofDisk: diskBytes - (tally?.plainBytes ?? 0), memory: freedBytes, hasMadeRoom: hasFreedDisk)
        return true
    }

    private func reclaimStep(in keyspace: Keyspace) -> Bool {
        if keyspace.hasRetiredKeys {
            // Keys that exist must not be evicted for keys that were flushed.
            executor.snapshot?.cancel()
            keyspace.endSnapshot()
        }
        guard keyspace.hasGarbage else {
            return core.memory.mayHaveImports
                || !executor.adopted.standby.isOn
                    && (executor.settings.hasColdValues ? evictBesideColdValues(in: keyspace) : keyspace.evict())
        }
        _ = keyspace.collectGarbage(budget: 200)
        return true
    }
}
