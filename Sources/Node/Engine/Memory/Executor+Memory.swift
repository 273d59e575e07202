// Compares the keys of the locked partitions with `maxmemory`. The `Evictor` makes room.

internal import ApusCluster
internal import ApusCommands
public import ApusKeyspace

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

    /// Called before partitions are unlocked.
    func settleMemory() {
        if settings.hasColdValues { cooler.refreeze() }
        publishMemory()
    }

    /// Reports the memory of the keys in the locked partitions to the `MemoryBudget`.
    func publishMemory() {
        if settings.limitsDatabases { databaseLimiter.publish() }
        call.hold.set.forEach { partition in
            let keyspace = call.hold.keyspace(ofSlot: partition)
            let used = keyspace.usedBytes - keyspace.undoBytes - keyspace.thawedBytes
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

    /// Publishes the memory of all keys after a limit has changed. All partitions must be locked.
    public func limitDidChange() {
        databaseLimiter.publish()
        publishMemory()
        core.memory.noteKeys(isFirst: true)
        updateAllowance()
    }

    // MARK: Before a command

    /// Reclaims memory, and returns false if that fails. Unlocks shared partitions, because keys in others may have to
    /// be evicted.
    @inline(never)
    func makeRoom() -> Bool {
        withoutPartitions(evictor.reclaimBeforeCommand)
        return !evictor.isExhausted
    }

    /// Runs `body` before a command while no partition is locked. The caller must lock shared partitions again.
    func withoutPartitions(_ body: () -> Void) {
        release()
        body()
        if !core.partitions.isShared { takeEverything() }
        readCounter()
    }

    /// The bytes that a key may take if the running command moves it here from another node of the cluster. Nil if the
    /// command is no such move, or if there is no limit.
    public func roomForMoved(_ key: Key) -> Int? {
        guard isMove(call.command, into: key.slot) else { return nil }
        publishMemory()
        return core.memory.presentRoomForMoves
    }

    public func borrowRoom(_ byteCount: Int, canBecomeCold: Bool) -> Bool {
        settings.hasColdValues && cooler.lendToMove(byteCount, canBecomeCold: canBecomeCold)
    }

    func isMove(_ command: Command, into slot: Int) -> Bool {
        guard settings.isMemoryLimited, !isReplaying, let slotMap else { return false }
        return command.flags.contains(.asking) || !slotMap.isMine(slot)
    }
}
