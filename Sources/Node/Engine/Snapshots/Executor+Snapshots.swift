// The workers' part of a snapshot: they copy keys in slices, and preserve keys that a command is about to change.

internal import ApusCommands
public import ApusKeyspace
internal import ApusProtocol

extension Executor {
    /// Begins a snapshot of all data. Only one can run at a time. No command may be running.
    ///
    /// - Parameter body: runs at the moment of the snapshot, with all partitions locked.
    /// - Parameter whileLoading: whether the snapshot may begin before loading has ended.
    /// - Returns: false if data are being loaded, or if long commands or MIGRATE are using some keys. Then the call must
    ///   be repeated.
    public func begin(_ snapshot: Snapshot, whileLoading: Bool = false, _ body: () -> Void) -> Bool {
        var hasData = false
        _ = withAllValues {
            hasData = whileLoading || !core.conditions.current.isLoading
            guard hasData, snapshot.isOpen else { return }
            abortSnapshot()  // The workers may not have cleaned up after a cancelled snapshot yet.
            let greatestWhole = snapshot.greatestWhole(hasTier: cooler.store?.hasTier == true)
            for keyspace in call.keyspaces { keyspace.beginSnapshot(greatestWhole: greatestWhole, of: snapshot.slots) }
            core.conditions.change { $0.snapshot = snapshot }
            confirmConditions()
            body()
        }
        return hasData
    }

    /// Calls `body` with all partitions locked, unless long commands or MIGRATE are using some keys.
    ///
    /// - Returns: whether `body` was called. Otherwise it must be tried again. New long commands wait meanwhile.
    public func withAllValues(_ body: () -> Void) -> Bool {
        var areComplete = false
        withPartitions(core.partitions.all) {
            guard !areKeysInTransit else { return core.workspaces.pause(at: now) }
            core.workspaces.endPause()
            areComplete = true
            body()
        }
        return areComplete
    }

    /// Ends the running snapshot before it is complete. All partitions must be locked.
    public func abortSnapshot() {
        guard let snapshot else { return }
        snapshot.abandon(.aborted)
        end(snapshot)
    }

    private func end(_ snapshot: Snapshot) {
        core.conditions.change { $0.snapshot = nil }
        for keyspace in call.keyspaces { keyspace.endSnapshot() }
        // If a long command has borrowed a value, the copy is ended when the command gives the value back.
        for copy in snapshot.takeCopies() where call.keyspaces.contains(where: { $0 === copy.keyspace }) { copy.end() }
        confirmConditions()
    }

    /// Copies the next keys of these partitions, or the next parts of a large value. No command may be running.
    ///
    /// - Parameter budget: about the number of buckets to copy.
    /// - Returns: whether more can be copied now.
    public func continueSnapshot(of partitions: [Int], budget: Int) -> Bool {
        guard let snapshot else { return false }
        var hasMore = false
        var isEnded = !snapshot.isOpen  // For example, the snapshot was cancelled or has exceeded its limit.
        if !isEnded, snapshot.mayContinue {
            if let partition = partitions.first(where: snapshot.needs) {
                (hasMore, isEnded) = copyKeys(of: partition, for: snapshot, budget: budget)
            } else if let partition = snapshot.currentCopy?.partition, partitions.contains(partition) {
                (hasMore, isEnded) = copyLargeValue(of: partition, for: snapshot, budget: budget)
            }
        }
        if isEnded { withPartitions(core.partitions.all) { if self.snapshot === snapshot { end(snapshot) } } }
        return hasMore
    }

    /// Copies the next small values of a partition.
    private func copyKeys(of partition: Int, for snapshot: Snapshot, budget: Int) -> (hasMore: Bool, isComplete: Bool) {
        var progress = SnapshotProgress.waiting
        let isFree = tryWithPartitions(.only(partition)) {
            guard self.snapshot === snapshot else { return }  // The snapshot may have ended before this lock.
            let keyspace = call.keyspace(ofSlot: partition)
            var large: [(database: Int, key: [UInt8])] = []
            progress = snapshot.fillBatch { batch in
                keyspace.continueSnapshot(budget: budget, into: batch) { large.append(($0, $1)) }
            }
            for (database, key) in large {
                key.withBytes {
                    keyspace.preserveHandedOver(core.partitions.key($0, in: database), in: database, for: snapshot)
                }
                progress = .working
            }
        }
        guard isFree, progress != .waiting else { return (false, false) }
        return (true, progress == .complete && snapshot.partitionDidEnd(partition))
    }

    /// Copies the next parts of the current large value, which was in `partition`.
    private func copyLargeValue(of partition: Int, for snapshot: Snapshot, budget: Int) -> (
        hasMore: Bool, isComplete: Bool
    ) {
        var (hasMore, isComplete) = (false, false)
        _ = tryWithPartitions(.only(partition)) {
            let keyspace = call.keyspace(ofSlot: partition)
            // The value may have moved before this lock, or a long command may have borrowed it.
            guard self.snapshot === snapshot, snapshot.isOpen, let current = snapshot.currentCopy,
                current.partition == partition,
                current.copy.keyspace === keyspace
            else { return }
            hasMore = true
            if keyspace.advance(current.copy, budget: budget / 2) { isComplete = snapshot.currentCopyDidEnd() }
        }
        return (hasMore, isComplete)
    }

    // MARK: Preserving

    /// Copies the keys that a command may change, unless the running snapshot has them already. EXEC copies none,
    /// because each of its commands comes here just before it runs.
    @inline(never)
    func preserveKeys(of command: Command, _ arguments: Arguments) {
        guard !command.runsTransaction else { return }
        forEachChangedKey(of: command, arguments, in: call.database) { preserveForSnapshot($0, in: $1) }
    }

    private func forEachChangedKey(
        of command: Command,
        _ arguments: Arguments,
        in database: Int,
        _ body: (Key, _ database: Int) -> Void
    ) {
        guard command.mayChangeKeys else { return }
        guard !command.usesOtherDatabases else {
            return core.partitions.forEachKey(of: command, arguments, in: database, body)
        }
        command.forEachChangedKey(in: arguments) { body(core.partitions.key(arguments[$0], in: database), database) }
    }

    /// Whether a command or transaction must wait for a moment, because it may cause copies while many wait to be
    /// written. It waits once, for at most `longestDelay`.
    func waitsForSnapshot(_ work: WorkUnit) -> Bool {
        guard snapshot?.slowsCommands(at: now) == true, mayCauseCopies(work) else { return false }
        let session = work.session
        if session.delayEnd == 0 { session.delayEnd = now + Self.longestDelay }
        if now < session.delayEnd { return true }
        session.delayEnd = 0
        return false
    }

    private func mayCauseCopies(_ work: WorkUnit) -> Bool {
        var causesCopies = false
        work.forEachCall(on: self) { command, arguments, database in
            forEachChangedKey(of: command, arguments, in: database) { key, database in
                if call.keyspace(of: key).mayCauseCopies(key, in: database) { causesCopies = true }
            }
        }
        return causesCopies
    }

    /// In milliseconds.
    private static let longestDelay: Int64 = 20

    /// Must be called before a key changes that the running command does not name. Its partition must be locked.
    public func preserve(_ key: Key, in database: Int) {
        preserveForSnapshot(key, in: database)
        frame.tentative?.protect(key, in: database)
    }

    /// Must be called before a key or one of its fields expires. An archive also restores the times before the expiry.
    func preserveExpiring(_ key: Key, in database: Int) {
        if snapshot != nil, recorder?.isArchived == true { preserveForSnapshot(key, in: database) }
    }

    /// Whether active expiry must wait, because its copies would take the snapshot beyond its limit.
    var delaysExpiry: Bool { snapshot?.isHalfFull == true && recorder?.isArchived == true }

    func preserveForSnapshot(_ key: Key, in database: Int) {
        if let snapshot { call.keyspace(of: key).preserve(key, in: database, for: snapshot) }
    }
}

extension Command {
    /// True for writes, and for PFCOUNT, which stores its result in the value.
    var mayChangeKeys: Bool { flags.contains(.write) || flags.isSuperset(of: [.readonly, .mayReplicate]) }
}
