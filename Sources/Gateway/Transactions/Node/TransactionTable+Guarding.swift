// Makes commands wait for the keys that transactions have locked, and keeps the table in step with the log.

internal import ApusCluster
package import ApusCommands
public import ApusEngine
internal import ApusKeyspace
package import ApusProtocol
internal import Synchronization

extension TransactionTable: KeyGuard {
    /// The reason follows.
    package static let timeoutText = "CLUSTERDOWN The command has not run within gateway-timeout: "

    package func verdict(on work: WorkUnit, _ shard: ShardAccess) -> Verdict {
        // A replica may show old data anyway, and a forgotten node shows none.
        guard let map = shard.slotMap, map.isPrimary, !map.isForgotten else { return .run }
        // A participant asks for its locks itself.
        guard case .request = work.kind else { return .run }
        let command = work.command
        let searchesKeys = command.onlyListsKeys || command.traits.contains(.queriesAllShards)
        if searchesKeys, hasRun(preparedBy: shard.waitStart, at: shard.now) { return .postpone(.busy) }
        guard !command.onlyListsKeys else { return .run }
        let locks = LockSet(of: work, shard)
        guard !locks.isEmpty else { return .run }
        switch admit(locks, for: work.session.sessionAddress, waits: true, until: shard.lockDeadline, at: shard.now) {
        case .admitted: break
        case .blocked, .blockedByRun, .closed: return .postpone(.lock)
        case .stuck(let blocker):
            if let busyText = blocker.busyText { return .refuse(CommandRefusal(.slowScript, busyText)) }
            return .refuse(CommandRefusal(.keysInUse, Self.timeoutText + blocker.reason(on: shard)))
        }
        // CLUSTER SETSLOT must not take a slot away from its decisions.
        guard case .slot = command.scope, command.flags.contains(.admin), !command.flags.contains(.write),
            !vacate(locks.slots[0], at: shard.now)
        else { return .run }
        guard shard.now >= shard.lockDeadline else { return .postpone(.busy) }
        return .refuse(
            CommandRefusal(
                .keysInUse,
                Self.timeoutText + "a decision of this slot waits for another shard. See CLUSTER TRANSACTIONS"
            )
        )
    }

    package func withholdsKeys(of command: Command, _ arguments: Arguments, in database: Int, _ shard: ShardAccess)
        -> Bool
    {
        guard shard.slotMap?.isPrimary == true else { return false }
        var locks = LockSet()
        locks.add(command, arguments, in: database, shard)
        return isLocked(locks)
    }

    package func replay(_ bytes: Bytes, at now: Int64) throws(CommandError) -> Bool {
        do {
            guard let record = try Record(bytes) else { return false }
            apply(record, at: now)
            return true
        } catch {
            throw .text("ERR The record of a transaction is damaged, or has a newer format")
        }
    }

    package func sessionDidEnd(_ session: SessionAddress, at now: Int64) {
        guard isActive else { return }
        change { state in
            state.lockQueue.leave(session, at: now)
            state.stuck.leave(session)
        }
    }

    /// Ends all transactions, also in the append-only file, because the node has given up its shard. All partitions
    /// must be locked.
    public func discardAll(on executor: Executor) {
        let shard = ShardAccess(executor)
        for record in records {
            if case .intent(let intent) = record { shard.log(Record.release(intent.id).encoded) }
            if case .decision(let decision) = record { shard.log(Record.forget(decision.id).encoded) }
        }
        removeAll(at: shard.now)
        shard.keysDidBecomeFree()
    }

    /// Ends the volatile locks that have had their time. One worker calls it about ten times per second.
    ///
    /// - Returns: the transactions that their entry nodes have left open.
    public func tend(on executor: Executor) -> [Recovery.InDoubt] {
        guard isActive || !state.withLock({ $0.keptReplies.isEmpty }) else { return [] }
        let shard = ShardAccess(executor)
        if isActive, let map = executor.core.conditions.current.slotMap { followMembership(under: map, on: executor) }
        freeClosedDrafts(on: executor)
        let (overdue, inDoubt) = tick(at: shard.now)
        for prepared in overdue {
            _ = executor.tryWithPartitions(prepared.locks.partitions(of: shard.partitions)) {
                if release(overdue: prepared, at: shard.now) { shard.keysDidBecomeFree() }
            }
        }
        guard !inDoubt.isEmpty else { return [] }
        shard.confirmConditions()
        return shard.authorityRefusal == nil ? inDoubt : []
    }

    /// Frees the keys that CLUSTER RESET or FORGET has left locked.
    private func followMembership(under map: SlotMap, on executor: Executor) {
        let shard = ShardAccess(executor)
        if map.hasLeftCluster { _ = executor.tryWithPartitions(shard.partitions.all) { discardAll(on: executor) } }
        for prepared in map.isPrimary ? intentsWithForgottenHome(under: map) : [] {
            _ = executor.tryWithPartitions(prepared.locks.partitions(of: shard.partitions)) {
                let id = prepared.intent.id
                guard shard.postponement(ofAdmitted: [], writes: true) == nil, release(id, at: shard.now) else {
                    return
                }
                shard.log(Record.release(id).encoded)
                shard.keysDidBecomeFree()
                executor.report("The transaction \(id) is aborted, because the shard that decides it was forgotten")
            }
        }
    }
}

extension Command {
    /// Whether it is SCAN, DBSIZE or their kin. Outside MULTI, these show no single moment of the cluster anyway.
    fileprivate var onlyListsKeys: Bool {
        flags.contains(.readonly) && (needsAllShards || traits.contains(.hasCursorAsKey))
    }
}

extension Core {
    /// The open transactions across shards.
    public var transactions: TransactionTable { keyGuard(TransactionTable.self) }
}
