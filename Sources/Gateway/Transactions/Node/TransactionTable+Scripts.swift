// The locks of scripts across shards, which grow with each call, and the memory of their drafts.

package import ApusCluster
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import Synchronization

extension TransactionTable {
    /// The memory of the open scripts and runs. This memory is freed in a moment, so it must evict no key.
    public var tentativeByteCount: Int {
        isActive ? state.withLock { $0.prepared.values.reduce(0) { $0 + $1.byteCount } } : 0
    }

    /// Adds locks to a volatile transaction, which does not wait for them. Returns nil if it has lost its locks, or has got
    /// them under another slot map.
    func extend(_ id: TransactionID, by added: LockSet, under map: SlotMap, until dueTime: Int64, at now: Int64)
        -> LockResult?
    {
        change { state in
            guard let index = state.prepared.index(forKey: id), state.prepared.values[index].allows(added, under: map)
            else {
                return nil
            }
            state.noteStep(at: index, until: dueTime, now: now)
            guard !added.isEmpty else { return .admitted }
            guard !state.barriers.closes(added) else { return .closed }
            guard state.skipsLocks || state.lockQueue.mayExtend(state.prepared.values[index].locks, by: added) else {
                return state.obstacle(to: added)
            }
            var new = added
            new.databases.subtract(state.prepared.values[index].locks.databases)
            new.wholeDatabases.subtract(state.prepared.values[index].locks.wholeDatabases)
            state.lockQueue.extend(by: new)
            if state.prepared.values[index].isStuck {
                state.stuck.extend(state.prepared.values[index].blocker, by: new)
            }
            state.prepared.values[index].locks.formUnion(added)
            context.pinnedKeys.add(1, new)
            return .admitted
        }
    }

    /// Lets scripts keep their locks under the next slot map, if it leaves their slots alone. Must precede its publication.
    package func carryLocks(from previous: SlotMap, to next: SlotMap) {
        guard isActive else { return }
        state.withLock { state in
            for (id, prepared) in state.prepared
            where prepared.isTentative && prepared.heldUnder === previous && prepared.locks.areAlike(in: previous, next)
            {
                state.prepared[id]?.heldUnder = next
                state.prepared[id]?.formerMap = previous
            }
        }
    }

    /// Keeps the keys that are alive at `time` from expiring, while a script has their whole database.
    func delayExpiry(from time: Int64, for id: TransactionID) {
        state.withLock { state in
            state.prepared[id]?.firstDelayedExpiry = time
            publishExpiryDelay(of: state)
        }
    }

    func publishExpiryDelay(of state: State) {
        let holders = state.prepared.values.filter { $0.firstDelayedExpiry != nil }
        context.pinnedKeys.delayExpiry(
            from: holders.compactMap(\.firstDelayedExpiry).min(),
            in: holders.reduce([]) { $0.union($1.locks.wholeDatabases) }
        )
    }

    /// Whether a script has had its time, although no tick has freed its keys yet.
    func isOverdue(_ id: TransactionID, at now: Int64) -> Bool {
        state.withLock { $0.prepared[id]?.dueTime ?? now < now }
    }

    func note(byteCount: Int, of id: TransactionID) { state.withLock { $0.prepared[id]?.byteCount = byteCount } }

    func renew(_ id: TransactionID, until dueTime: Int64, busyText: String?, at now: Int64) {
        change { state in
            guard let index = state.prepared.index(forKey: id), state.prepared.values[index].heldUnder != nil else {
                return
            }
            state.noteStep(at: index, until: dueTime, now: now)
            guard state.prepared[id]?.busyText != busyText else { return }
            state.changeBlocker(of: id) { $0.busyText = busyText }
            state.findStuckTransactions(at: now)
        }
    }

    /// Prepares a volatile transaction without freeing its keys in between.
    func convert(to intent: Intent, isLogged: Bool) {
        change { state in
            state.changeBlocker(of: intent.id) { prepared in
                prepared.intent = intent
                prepared.busyText = nil
                prepared.isTentative = false
                prepared.firstDelayedExpiry = nil
                if isLogged { prepared.heldUnder = nil }
            }
            if intent.coversShard { publishExpiryDelay(of: state) }
        }
    }

    func freeLater(_ drafts: Drafts, in partitions: PartitionSet) {
        change { $0.closedDrafts.append((drafts, partitions)) }
    }

    func freeClosedDrafts(on executor: Executor) {
        for (drafts, partitions) in state.withLock({ exchange(&$0.closedDrafts, with: []) })
        where !executor.tryWithPartitions(partitions, drafts.free) {
            freeLater(drafts, in: partitions)
        }
    }
}

extension TransactionTable.State {
    /// Others may queue behind a script that makes progress. So they get its keys before its client's next script does.
    fileprivate mutating func noteStep(
        at index: [TransactionID: PreparedTransaction].Index,
        until dueTime: Int64,
        now: Int64
    ) {
        prepared.values[index].dueTime = dueTime
        prepared.values[index].aliveUntil = now + min((dueTime - now) / 2, 5 * StuckLocks.ageMilliseconds)
        guard prepared.values[index].isStuck, !prepared.values[index].looksStuck(at: now) else { return }
        stuck.remove(prepared.values[index])
        prepared.values[index].isStuck = false
    }

    fileprivate mutating func changeBlocker(of id: TransactionID, _ body: (inout PreparedTransaction) -> Void) {
        guard var transaction = prepared[id] else { return }
        if transaction.isStuck { stuck.remove(transaction) }
        body(&transaction)
        if transaction.isStuck { stuck.add(transaction) }
        prepared[id] = transaction
    }
}

extension PreparedTransaction {
    fileprivate func allows(_ added: LockSet, under map: SlotMap) -> Bool {
        guard let heldUnder else { return false }
        return heldUnder === map || formerMap === map && added.areAlike(in: map, heldUnder)
    }
}

extension LockSet {
    fileprivate func areAlike(in one: SlotMap, _ other: SlotMap) -> Bool {
        hasAllSlots ? one.treats(0..<slotCount, like: other) : one.treats(slots, like: other)
    }
}
