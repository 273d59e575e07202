// Compares the keys of the locked partitions with `maxmemory`. The `Evictor` makes room.

internal import ApusCluster
internal import ApusCommands
public import ApusKeyspace
internal import ApusProtocol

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
    var isOutOfMemory: Bool { isShortOfMemory && evictor.isExhausted }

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
        evictor.reclaimBeforeCommand()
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

}
