// The locks of runs of pipelines, which take the keys that are free, and never wait for others.

internal import Synchronization

extension TransactionTable {
    var runUsage: RunLocks.Usage { state.withLock { $0.runs.usage } }

    /// Whether a run that was prepared by `time` has yet to commit here. Its other shards may show its later writes.
    ///
    /// A run that has outlasted its recovery waits for a failover, and does not count.
    func hasRun(preparedBy time: Int64, at now: Int64) -> Bool {
        state.withLock { state in
            state.runs.usage.byteCount > 0
                && state.prepared.values.contains {
                    $0.isRun && $0.heldUnder == nil && $0.start <= time && now - $0.start < 2000
                }
        }
    }

    /// Returns the place in `locks` of the first key that a run may not have now.
    func firstObstacle(toRunOn locks: LockSet, keyCount: Int, at now: Int64) -> (index: Int, reason: RunCut.Reason)? {
        state.withLock { state in
            for index in 0..<keyCount {
                let (hash, slot) = (locks.hashes[index], locks.keySlots[index])
                if state.runs.isContended(hash, at: now) { return (index, .contended) }
                if state.barriers.closes(slot: slot) { return (index, .unfit) }
                guard !state.skipsLocks, state.lockQueue.isLockedOrAwaited(hash, in: slot, of: locks.databases) else {
                    continue
                }
                state.runs.noteConflict(on: hash, at: now)
                return (index, state.runs.isContended(hash, at: now) ? .contended : .locked)
            }
            return nil
        }
    }

    /// Replaces a prepared run by its first commands, whose keys stay locked. Returns false if it has ended.
    func shorten(to shorter: PreparedTransaction, at now: Int64) -> Bool {
        change { state in
            guard state.prepared[shorter.intent.id] != nil else { return false }
            state.lockQueue.lock(shorter.locks)
            _ = release(shorter.intent.id, in: &state, at: now)
            keep(shorter, in: &state)
            return true
        }
    }
}

extension TransactionTable.State {
    /// Tells why the holder of other locks cannot have these now.
    func obstacle(to locks: LockSet) -> TransactionTable.LockResult {
        guard !locks.hasAllSlots, locks.wholeSlots.isEmpty, stuck.blocker(of: locks) == nil else { return .blocked }
        let isOnlyRuns = zip(locks.hashes, locks.keySlots).allSatisfy {
            runs.has($0) || !lockQueue.isLockedOrAwaited($0, in: $1, of: locks.databases)
        }
        return isOnlyRuns ? .blockedByRun : .blocked
    }
}
