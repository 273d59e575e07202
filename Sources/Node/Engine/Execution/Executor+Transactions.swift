// EXEC, and the watches that can make it fail. Also unregisters watches and waits that have ended.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension Executor {
    static let abortText = "EXECABORT Transaction discarded because of: "
    /// That of the servers whose EXEC has no conditions.
    private static let syntaxText = "wrong number of arguments for 'exec' command"

    /// Adds the conditions of an EXEC to the transaction. Returns the reason if they are invalid or forbidden.
    @inline(never)
    func adoptConditions(in arguments: Arguments, of session: Session) -> String? {
        guard let conditions = ExecCondition.calls(in: arguments) else { return Self.syntaxText }
        guard let transaction = session.transaction, !transaction.isAborted else { return nil }
        transaction.require(conditions)
        return access.firstRefusal(
            among: conditions.map { Statement($0.command, $0.arguments, in: session.database) },
            session
        )
    }

    /// Runs the queued commands of `session`, and writes their replies as one array. Runs none if the transaction was
    /// aborted, a watched key has changed, or a condition fails.
    func runTransaction(_ session: Session) {
        guard let transaction = session.transaction else {
            let isValid = ExecCondition.calls(in: call.arguments) != nil
            return reply.error(isValid ? "ERR EXEC without MULTI" : Self.abortText + Self.syntaxText)
        }
        if frame.cacheUse.isOn {
            for key in session.watchedKeys { noteCondition(in: key.database) }
            if !transaction.conditions.isEmpty { noteCondition(in: call.database) }
        }
        let isBroken = session.watches.contains { $0.isBroken || hasExpired($0) }
        var mayRun: Bool? = !transaction.isAborted && !isBroken
        for condition in transaction.conditions where mayRun == true {
            mayRun = ExecCondition.holds(condition.arguments.arguments, on: self)
        }
        let isTentative =
            transaction.flags.contains(.runsScript) && mayRun == true
            && TentativeRun.suits(session, transaction, on: self)
        if isTentative { session.endQueue() } else { endTransaction(session) }
        session.obstacles.remove(.asking)
        if transaction.isAborted {
            noteReplyWithoutData(to: call.command)
            return reply.error("EXECABORT Transaction discarded because of previous errors.")
        }
        guard let mayRun else {
            return reply.error(Self.abortText + "WRONGTYPE Operation against a key holding the wrong kind of value")
        }
        guard mayRun else { return reply.nullArray() }

        let (exec, arguments) = (call.command, call.arguments)
        func run() {
            reply.array(transaction.queued.count)
            runQueue(transaction, from: 0, session)
        }
        if !isTentative {
            run()
        } else if tentativeRun.attempt(for: session, run) {
            unwatch(session)
        } else {
            session.queueAgain(transaction, needing: core.partitions.all)
        }
        call.restore(exec, arguments)
        // Now serve the clients that wait for keys which the queued commands have changed.
        if call.isObserved || frame.lateReply != nil { call.mustHandleWaits = true }
    }

    /// Runs the queued commands from `start` on. Stops after a command whose effect another thread carries out,
    /// such as MIGRATE or REPLICAOF, because the next commands may depend on it.
    private func runQueue(_ transaction: Transaction, from start: Int, _ session: Session) {
        if transaction.flags.contains(.runsScript), frame.limits == nil {
            let isInCache = isCache(call.database) && transaction.staysInDatabase
            return admission.withFixedLimits(for: session, isOutOfMemory: isOutOfMemory, isInCache: isInCache) {
                runQueue(transaction, from: start, session)
            }
        }
        frame.enterTransaction()
        let (exec, database) = (session.lastCommand, call.database)
        defer {
            if frame.isInBatch { standby.endBatch() }
            frame.leaveTransaction()
            session.lastCommand = exec
        }
        for index in start..<transaction.queued.count {
            let queued = transaction.queued[index]
            if session.obstacles.contains(.restricted), refuseIfForbidden(queued, session) { continue }
            // While the transaction was paused, another node may have become the owner of the slot.
            if start > 0, let refusal = refusalOfLostSlot(queued.command, queued.arguments.arguments, session) {
                redirect(queued.command, session, refusal)
                continue
            }
            frame.precedesClusterCommand =
                index + 1 < transaction.queued.count && transaction.queued[index + 1].command.group == .cluster
            performInside(queued.command, queued.arguments.arguments, session)
            if frame.tentative?.isAbandoned == true { return }
            if frame.takePauseRequest(), index + 1 < transaction.queued.count {
                frame.lateReply?.rest = pause(transaction, before: index + 1, begunIn: database)
                return
            }
        }
    }

    /// Runs a command of a transaction or script.
    func performInside(_ command: Command, _ arguments: Arguments, _ session: Session) {
        frame.tentative?.protectKeys(of: command, arguments)
        if frame.cacheUse.isOn { noteInnerCommand(command) }
        readCounter()
        _ = keyMeter.profilingKeys(of: command, arguments) { perform(command, arguments, .none, session) }
        if session.obstacles.contains(.tracksReads) { tracker.rememberKeys(of: command, arguments, session) }
        if obstacles.contains(.measured) { keyMeter.sampleKeys(of: command, arguments, session) }
        if obstacles.contains(.monitored) { monitors.feed(command, arguments, session) }
        if settings.hasColdValues { cooler.innerCommandDidEnd() }
    }

    /// Replies with an error and returns true if the rights or the database have changed since the command was queued,
    /// and it is forbidden now.
    private func refuseIfForbidden(_ queued: Transaction.Queued, _ session: Session) -> Bool {
        guard let refusal = access.accessRefusal(of: queued.command, queued.arguments.arguments, session, in: .multi)
        else {
            return false
        }
        let mark = reply.mark
        reply.error(refusal)
        countError(since: mark)
        return true
    }

    private func refusalOfLostSlot(_ command: Command, _ arguments: Arguments, _ session: Session) -> String? {
        guard let slotMap else { return nil }
        var isLost = false
        placement.forEachSlot(of: command, arguments, in: call.database) { isLost = isLost || !slotMap.isMine($0) }
        return isLost ? routing.redirection(of: command, arguments, session, by: slotMap)?.text : nil
    }

    /// Makes other clients wait for all keys of the transaction, so that they do not see a part of its changes.
    private func pause(_ transaction: Transaction, before next: Int, begunIn database: Int) -> PausedTransaction {
        var keys: [KeyName] = []
        transaction.forEachCall(from: database, of: call.selectableDatabaseCount) { command, arguments, database in
            core.partitions.forEachKey(of: command, arguments, in: database) {
                keys.append(KeyName($0.bytes.array, in: $1))
            }
        }
        for name in keys { ShardAccess(self).withKey(name) { beginTransit(of: [$0]) } }
        return PausedTransaction(transaction: transaction, next: next, keys: keys)
    }

    /// Continues a paused transaction, even if its client has disconnected. `late` contains the reply so far.
    func continueTransaction(_ rest: PausedTransaction, after late: LateReply) {
        let session = late.session
        let isThere = session.suspension != nil
        var isHeld = false
        defer { reply.clear() }
        // All partitions are locked, because blocked commands in any of them may have been deferred until these keys
        // are free.
        withPartitions(core.partitions.all) {
            // A long command may have borrowed values during the pause, which a command such as SWAPDB needs.
            let lacksValues =
                core.workspaces.areInUse
                && rest.transaction.queued[rest.next...].contains { mayTouchAnyKey($0.command, $0.arguments.arguments) }
            if lacksValues { core.workspaces.pause(at: now) }
            isHeld = lacksValues || isHeldBack(rest.transaction.flags)
            guard !isHeld else { return waitingRoom.holdTransaction(late) }
            for name in rest.keys { ShardAccess(self).withKey(name) { endTransit(of: [$0]) } }
            frame.enterSession(session)
            (call.database, reply.version, call.notesAccess) = (session.database, session.version, !session.isNoTouch)
            frame.beginReply(at: reply.mark)
            if isThere { late.write(to: reply) }
            runQueue(rest.transaction, from: rest.next, session)
            if !isThere { abandon(session) }  // The commands may have subscribed to channels.
            frame.leaveSession()
            resumeDeferred()
        }
        let next = frame.takeLateReply()
        guard isThere, !isHeld else { return }
        if let next, awaitParts(of: next) { return }
        resume(session)
    }

    /// Continues paused transactions that had to wait until writes are allowed (`isHeldBack`), or for long
    /// commands. Called when conditions have changed.
    func resumeHeldTransactions() {
        guard waitingRoom.hasHeldTransactions else { return }
        let held = waitingRoom.takeHeldTransactions()
        for late in held { if let rest = late.rest { continueTransaction(rest, after: late) } }
    }

    func hasExpired(_ watch: Watch) -> Bool {
        watch.items.contains { item in
            item.wasThere
                && item.key.bytes.withBytes { bytes in
                    let key = core.partitions.key(bytes, in: item.key.database)
                    return !call.keyspace(of: key).contains(key, in: item.key.database)
                }
        }
    }

    /// Ends the transaction and the watches, as EXEC, DISCARD and RESET do.
    public func endTransaction(_ session: Session) {
        session.endQueue()
        unwatch(session)
    }

    /// Watches `items` for `session`. Their partitions must be locked.
    func watch(_ items: [Watch.Item], _ session: Session) {
        let watch = Watch(items: items)
        session.watches.append(watch)
        register(watch)
    }

    /// Lists a watch in its partitions, which must be locked.
    func register(_ watch: Watch) {
        watch.partitions.forEach { partition in
            core.observers[partition].watches.add(watch, partition: partition)
            observersDidChange(of: partition)
        }
    }

    public func unwatch(_ session: Session) {
        for watch in session.watches { unlist(.watch(watch)) }
        session.watches = []
        session.watchedKeys = []
        session.router?.watchesDidEnd()
    }
}

/// The commands of a paused transaction that have not run yet.
struct PausedTransaction {
    let transaction: Transaction
    /// The index of the next command.
    let next: Int
    /// The keys that other clients must wait for meanwhile.
    let keys: [KeyName]
}

/// A wait or a watch that partitions list for a client. When it has ended, it is ignored, and it is removed from the
/// lists by `unlist`.
enum Registration {
    case wait(Wait)
    case watch(Watch)

    var partitions: PartitionSet {
        switch self {
        case .wait(let wait): wait.partitions
        case .watch(let watch): watch.partitions
        }
    }
}

extension Executor {
    /// Removes an ended wait or watch from the lists of its partitions. If these partitions are not locked,
    /// `removeEndedRegistrations` does this later.
    func unlist(_ registration: Registration) {
        guard call.hold.set.isSuperset(of: registration.partitions) else {
            return waitingRoom.deferRemoval(of: registration)
        }
        registration.partitions.forEach { partition in
            switch registration {
            case .wait(let wait): core.observers[partition].waits.remove(wait, partition: partition)
            case .watch(let watch): core.observers[partition].watches.remove(watch, partition: partition)
            }
            observersDidChange(of: partition)
        }
    }

    /// Removes ended waits and watches that `unlist` has deferred. No command may be running.
    public func removeEndedRegistrations() {
        guard waitingRoom.hasEndedRegistrations else { return }
        let registrations = waitingRoom.takeEndedRegistrations()
        for registration in registrations {
            let isRemoved = tryWithPartitions(registration.partitions) {
                unlist(registration)
                if case .wait(let wait) = registration { passOnSignal(of: wait) }
            }
            if !isRemoved { waitingRoom.deferRemoval(of: registration) }
        }
    }
}
