// Makes commands wait for the keys that transactions have locked, and keeps the table in step with the log.

internal import ApusCluster
package import ApusCommands
public import ApusEngine
internal import ApusKeyspace
package import ApusProtocol

extension TransactionTable: KeyGuard {
    package func postponement(for work: WorkUnit, _ shard: ShardAccess) -> Postponement? {
        // A participant asks for its locks itself, and a replica may show old data anyway.
        guard case .request = work.kind, shard.slotMap?.isPrimary == true else { return nil }
        let (command, session) = (work.command, work.session)
        var locks = LockSet()
        work.forEachCommand { locks.add($0, $1, shard) }
        if command.runsTransaction { for name in session.watchedKeys { shard.withKey(name) { locks.add($0) } } }
        guard !locks.isEmpty else { return nil }
        guard admit(locks, for: session.sessionAddress, waits: true, at: shard.now) else { return .conditions }
        // CLUSTER SETSLOT must not take a slot away from its decisions.
        guard case .slot = command.scope, command.flags.contains(.admin), !command.flags.contains(.write) else {
            return nil
        }
        return vacate(locks.slots[0], at: shard.now) ? nil : .busy
    }

    package func withholdsKeys(of command: Command, _ arguments: Arguments, _ shard: ShardAccess) -> Bool {
        guard shard.slotMap?.isPrimary == true else { return false }
        var locks = LockSet()
        locks.add(command, arguments, shard)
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
        if isActive { change { $0.lockQueue.leave(session, at: now) } }
    }

    /// Ends the volatile locks that have had their time. One worker calls it about ten times per second.
    ///
    /// - Returns: the transactions that their entry nodes have left open.
    public func tend(on executor: Executor) -> [Recovery.InDoubt] {
        let shard = ShardAccess(executor)
        let (overdue, inDoubt) = tick(at: shard.now)
        for prepared in overdue {
            _ = executor.tryWithPartitions(prepared.locks.partitions(of: shard.partitions)) {
                if release(prepared.intent.id, at: shard.now) { shard.keysDidBecomeFree() }
            }
        }
        guard !inDoubt.isEmpty else { return [] }
        shard.confirmConditions()
        return shard.authorityRefusal == nil ? inDoubt : []
    }
}

extension Core {
    /// The open transactions across shards.
    public var transactions: TransactionTable {
        for case let table as TransactionTable in keyGuards { return table }
        preconditionFailure("each node has a transaction table")
    }
}
