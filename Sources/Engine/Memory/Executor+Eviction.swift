// Evicts keys when the process exceeds `maxmemory`: before a command runs, and in idle time.
//
// Memory is taken from removed values first, then from slot imports, which fail, and only then from keys.

internal import ApusCluster
internal import ApusCommands
public import ApusKeyspace
internal import ApusProtocol

/// The result of reclaiming memory.
private enum Room {
    case enough
    /// The limit is exceeded, but more memory can be reclaimed: commands are not refused meanwhile.
    case working
    /// The limit is exceeded until a slot import has ended: commands are not refused meanwhile.
    case waiting
    /// The limit is exceeded, and no key can be evicted.
    case exhausted
}

extension Executor {
    /// Whether the keys of the locked partitions have grown beyond the allowance. False for the commands of a file or
    /// of the primary.
    var isShortOfMemory: Bool {
        @inline(__always) get {
            settings.isMemoryLimited && frame.allowance.isExceeded(by: call.hold.usedBytes)
                && origin.respectsMemoryLimit
        }
    }

    /// Whether the running command was admitted although no memory could be reclaimed.
    var isOutOfMemory: Bool { evictor.isExhausted && isShortOfMemory }

    /// Computes how many bytes the keys of the locked partitions may use.
    func updateAllowance() {
        frame.allowance = MemoryAllowance(
            usedBytes: call.hold.usedBytes,
            room: core.memory.room,
            hasPartitions: !call.hold.set.isEmpty
        )
    }

    /// Reports the memory of the keys in the locked partitions to the `MemoryBudget`.
    func publishMemory() {
        call.hold.set.forEach { partition in
            let keyspace = call.hold.keyspace(ofSlot: partition)
            let used = keyspace.usedBytes
            let change = used - core.observers[partition].publishedBytes
            if change != 0 {
                core.observers[partition].publishedBytes = used
                core.memory.keysDidGrow(by: change)
            }
            // This comes last. Otherwise, another worker could evict keys for memory that is already free.
            let hasGarbage = keyspace.holdsRemovedData
            if hasGarbage != core.observers[partition].publishedGarbage {
                core.observers[partition].publishedGarbage = hasGarbage
                core.memory.setHasGarbage(hasGarbage, partition: partition)
            }
        }
    }

    /// Publishes the memory of all keys after `maxmemory` has changed. All partitions must be locked.
    public func limitDidChange() {
        publishMemory()
        core.memory.noteKeys(isFirst: true)
        updateAllowance()
    }

    // MARK: Before a command

    /// Reclaims memory, then runs a command whose partitions are locked.
    @inline(never)
    func executeShortOfMemory(
        _ command: Command,
        _ arguments: Arguments,
        _ firstKey: KeyBatch.Index,
        _ session: Session
    ) -> Interruption? {
        settle()
        guard makeRoom(for: command, session) else { return refuseForMemory(command, session) }
        switch retake(command, arguments, session) {
        case .taken: break
        case .refused: return nil
        case .busy: return .postponed(.busy)
        case .elsewhere: return .elsewhere
        }
        // Meanwhile, a pause may have begun, or the command's keys may be in transit.
        guard obstacles.isEmpty else {
            return executeWithObstacles(command, arguments, firstKey, session, session.obstacles.union(obstacles))
        }
        readCounter()
        return perform(command, arguments, firstKey, session)
    }

    /// Reclaims memory before `command` runs. Returns false if that fails and the command has the flag `denyoom`.
    /// Unlocks the partitions, because keys in other partitions may have to be evicted.
    @inline(never)
    func makeRoom(for command: Command, _ session: Session) -> Bool {
        release()
        defer { readCounter() }
        let room = reclaim(until: core.ticks.now() &+ settings.evictionTicks)
        evictor.noteAttempt(isExhausted: room == .exhausted)
        return !evictor.isExhausted || !session.flags(of: command).contains(.denyoom)
    }

    /// Locks the partitions of a command again after memory was reclaimed. Its slot may have moved meanwhile.
    func retake(_ command: Command, _ arguments: Arguments, _ session: Session) -> Taking {
        if !core.partitions.isShared { takeEverything() }
        return gate.mustTake ? take(command, arguments, .none, session) : .taken
    }

    /// Refuses a command for lack of memory.
    func refuseForMemory(_ command: Command, _ session: Session) -> Interruption? {
        if !core.partitions.isShared { takeEverything() }
        guard let message = CommandError.outOfMemory.message?.description else { return nil }
        return refuse(command, session, message)
    }

    /// The bytes that a key may take if the running command moves it here from another node of the cluster. Nil if the
    /// command is no such move, or if there is no limit.
    public func roomForMoved(_ key: Key) -> Int? {
        guard settings.isMemoryLimited, origin.isClient, let slotMap,
            call.command.flags.contains(.asking) || !slotMap.isMine(key.slot)
        else { return nil }
        publishMemory()
        return core.memory.roomForMoves
    }

    // MARK: In idle time

    /// Reclaims memory in idle time, for example after `maxmemory` was lowered. No command may be running.
    ///
    /// - Returns: whether more can be reclaimed now.
    public func reclaimInIdleTime() -> Bool {
        guard settings.isMemoryLimited, core.memory.room < 0 else { return false }
        call.now = unixNow
        return reclaim(until: core.ticks.now() &+ settings.evictionTicks) == .working
    }

    // MARK: Reclaiming

    /// During a pause the data must not change. Redis loads all data, even if they exceed the limit. Keys must not be
    /// evicted for staged keys, because the loading may still fail.
    private var mayReclaim: Bool { !isPaused && obstacles.isDisjoint(with: [.loading, .staging]) }

    /// Other threads can change the answer at any time, by beginning a pause or by freeing memory.
    private var mustReclaim: Bool { core.memory.room < 0 && mayReclaim }

    /// Frees removed values and evicts keys until the process is within its limit or the time is over. The partitions
    /// take turns, because keys are spread evenly over them.
    private func reclaim(until deadline: UInt64) -> Room {
        guard mayReclaim else { return .enough }
        var (room, fruitless, steps) = (Room.enough, PartitionSet.none, 0)
        var wasBusy = false
        while core.memory.room < 0 {
            if core.memory.mayHaveImports, wasBusy || !core.memory.isFreeing, host.giveUpImports() {
                room = .waiting
                break
            }
            // Partitions with removed values to free come first, so that fewer keys are evicted.
            let partition = evictor.nextPartition(preferring: wasBusy ? nil : core.memory.partitionToFree)
            var hasFreed = false
            let isFree = tryWithPartitions(.only(partition)) {
                guard mustReclaim else { return }
                // Another worker may have freed this partition's removed values meanwhile, but not those of others.
                let keyspace = call.hold.keyspace(ofSlot: partition)
                if !wasBusy, !keyspace.holdsRemovedData, core.memory.partitionToFree != nil {
                    hasFreed = true
                    steps += 1
                    return publishMemory()
                }
                // If the node has only one partition, it stays locked for several steps.
                repeat {
                    hasFreed = reclaimStep(in: keyspace)
                    publishMemory()
                    steps += 1
                } while hasFreed && core.partitions.count == 1 && core.memory.room < 0 && steps % 8 != 0
            }
            guard mustReclaim else { break }
            // A slow script may keep the partition for a long time, and one of this worker cannot end meanwhile.
            wasBusy = !isFree && (isStalled || !adopted.slowScripts.isEmpty)
            // A partition that is busy for a moment may have all the keys that can be evicted.
            if hasFreed {
                fruitless = .none
            } else if isFree || wasBusy || !settings.mayEvict {
                fruitless.insert(partition)
            }
            if fruitless.count >= core.partitions.count {
                room = .exhausted
                break
            }
            if steps % 8 == 0 || !isFree, core.ticks.now() >= deadline {
                room = settings.mayEvict ? .working : .exhausted
                break
            }
        }
        core.memory.noteExceeded(room != .enough, at: host.monotonicNanoseconds)
        return room
    }

    private func reclaimStep(in keyspace: Keyspace) -> Bool {
        if keyspace.hasRetiredKeys {
            // Keys that exist must not be evicted for keys that were flushed.
            snapshot?.cancel()
            keyspace.endSnapshot()
        }
        guard keyspace.hasGarbage else { return core.memory.mayHaveImports || keyspace.evict() }
        _ = keyspace.collectGarbage(budget: 200)
        return true
    }
}
