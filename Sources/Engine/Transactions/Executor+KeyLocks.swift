// Makes commands wait for keys that transactions across shards have locked, and keeps the `TransactionTable` in step
// with the log. docs/internals/transactions.md describes the whole.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
public import ApusTransactions
internal import Synchronization

extension Executor {
    // MARK: Commands

    /// Returns why a command, whose partitions are locked, cannot begin yet; nil if it can.
    func postponementForLocks(_ command: Command, _ arguments: Arguments, _ session: Session) -> Postponement? {
        var locks = LockSet()
        if command.runsTransaction {
            for queued in session.transaction?.queued ?? [] {
                add(queued.command, queued.arguments.arguments, to: &locks)
            }
            for key in session.watchedKeys { key.bytes.withBytes { locks.add(core.partitions.key($0)) } }
        } else {
            add(command, arguments, to: &locks)
        }
        // A replica may show old data anyway.
        guard !locks.isEmpty, slotMap?.isPrimary == true else { return nil }
        guard core.transactions.admit(locks, for: session.waiter, waits: true, at: now) else { return .conditions }
        // CLUSTER SETSLOT must not take a slot away from its decisions.
        guard case .slot = command.scope, command.flags.contains(.admin), !command.flags.contains(.write) else {
            return nil
        }
        return core.transactions.vacate(locks.slots[0], at: now) ? nil : .busy
    }

    /// Whether a blocked command, or one of a script, would use a locked key.
    func touchesLockedKey(_ command: Command, _ arguments: Arguments) -> Bool {
        guard obstacles.contains(.reserved), slotMap?.isPrimary == true else { return false }
        var locks = LockSet()
        add(command, arguments, to: &locks)
        return core.transactions.isLocked(locks)
    }

    private func add(_ command: Command, _ arguments: Arguments, to locks: inout LockSet) {
        if case .nothing = command.scope { return }
        command.forEachKey(in: arguments) { locks.add(core.partitions.key(arguments[$0])) }
        addUndeclaredKeys(of: command, arguments, to: &locks)
    }

    /// Adds what a command may touch without naming it. For a script these are the slots of its keys, until one of its
    /// runs has used another.
    func addUndeclaredKeys(of command: Command, _ arguments: Arguments, to locks: inout LockSet) {
        var coversSlots = command.traits.contains(.hasCursorAsKey)
        switch command.scope {
        case .script(let naming):
            let program = (try? scriptSlot.script(arguments[1], as: naming, in: core.scripts))?.program
            coversSlots =
                program?.usesOtherSlots.load(ordering: .relaxed) != true
                && !command.allKeyPositions(in: arguments).isEmpty
            if !coversSlots { locks.isEverything = true }
        case .slot(let position):
            let slot = position < arguments.count ? parseInteger(arguments[position]) ?? -1 : -1
            if slot >= 0, slot < slotCount { locks.add(slot: Int(slot)) }
        case .keysAndBeyond(let reachesBeyond) where reachesBeyond(arguments):
            if slotMap?.ownsAllSlots == true { locks.isEverything = true } else { coversSlots = true }
        case .keysAndCompanions(let reachesBeyond): coversSlots = reachesBeyond(arguments, core.partitions)
        default:
            if command.needsAllShards, !command.flags.isDisjoint(with: [.write, .readonly]) {
                locks.isEverything = true
            }
        }
        if coversSlots { command.forEachKey(in: arguments) { locks.add(slot: hashSlot(of: arguments[$0])) } }
    }

    /// Lets a session try again whose turn has come.
    func resumeWaiter(_ id: Int64) {
        guard let session = host.session(id), case .postponed(.conditions) = session.suspension else { return }
        waitingRoom.remove(session, postponedFor: .conditions)
        resume(session)
    }

    /// Ends the part of a closed session in transactions.
    func leaveTransactions(_ session: Session) {
        endReadSet(of: session)
        if core.transactions.isActive {
            core.transactions.leave(session.waiter, attempt: session.gateway.attempt, at: now)
        }
    }

    // MARK: Records

    /// Adds a record to the changes of the running step.
    func log(_ record: @autoclosure () -> Record) {
        guard recorder != nil, let effects = call.effects else { return }
        record().encoded.withBytes { effects.add("PING", $0, in: call.database) }
    }

    /// Applies the argument of a PING of the primary or of the append-only file, if it is a record.
    func follow(record bytes: Bytes) throws(CommandError) {
        guard isClusterEnabled, origin.importMap == nil else { return }
        do {
            guard let record = try Record(bytes) else { return }
            core.transactions.apply(record, at: now)
        } catch {
            throw .text("ERR The record of a transaction is damaged, or has a newer format")
        }
        call.propagate("PING", bytes)
    }

    /// Ends the prepared transactions in memory that have had their time. One worker calls it about ten times per
    /// second.
    ///
    /// - Returns: the records that their entry nodes have left open.
    public func tendTransactions() -> [Recovery.InDoubt] {
        let (overdue, inDoubt) = core.transactions.tick(at: now)
        for prepared in overdue {
            _ = tryWithPartitions(prepared.locks.partitions(of: core.partitions)) {
                if core.transactions.release(prepared.intent.id, at: now) { resumeDeferred() }
            }
        }
        guard !inDoubt.isEmpty else { return [] }
        confirmConditions()
        return obstacleToSteps == nil ? inDoubt : []
    }
}

extension Session {
    final var waiter: Waiter { Waiter(worker: worker, session: id) }
}
