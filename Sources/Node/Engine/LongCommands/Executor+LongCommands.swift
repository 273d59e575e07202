// Moves long commands to threads of their own, so that the other clients of their worker need not wait.
//
//     worker                                              thread of the command
//     the body finds that it takes long, and ends
//     lend the values of its keys                   ->    run the body again
//     take them back, report the changes, reply     <-
//
// Meanwhile the command locks no partition. Its keys are in transit, so commands that may touch them must wait. A
// command that only reads boxed values gets copies instead, and nothing waits for it.
// Blocking commands, replayed commands and those of a transaction or script stay on their worker. So does SORT with
// patterns, because it may read any key.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension Executor {
    public var mayLeaveWorker: Bool {
        guard !isInTransaction, !isReplaying, let session, !call.command.flags.contains(.blocking) else { return false }
        // A stalled worker postpones the command, but not until a slow script ends.
        guard !isStalled || adopted.slowScripts.isEmpty else { return false }
        switch call.command.scope {
        case .keys: return true
        case .keysAndBeyond(let reachesBeyond): return !reachesBeyond(call.arguments)
        case .keysAndCompanions(let reachesBeyond): return !reachesBeyond(call.arguments, core.partitions)
        default: return call.command.traits.contains(.listsKeys) && !session.obstacles.contains(.importSource)
        }
    }

    /// Continues the running command on a thread of its own. If too many long commands are running, or new ones are
    /// paused, the command is postponed.
    ///
    /// - Parameter mark: the beginning of its reply.
    @inline(never)
    func leaveWorker(_ session: Session, since mark: Int) -> Interruption {
        call.takesLong = false
        reply.rewind(to: mark)
        // The body may have removed an expired key that other clients wait for.
        let (command, arguments) = (call.command, call.arguments)
        serveReady()
        call.restore(command, arguments)
        guard !isStalled else { return .postponed(.busy) }
        guard !command.traits.contains(.listsKeys) else { return KeyListing.begin(on: self, for: session) }
        guard !core.workspaces.arePaused(at: now) else { return .postponed(.busy) }
        guard let workspace = core.workspaces.take(besides: core.partitions) else { return .postponed(.conditions) }
        let long = LongCommand(call, session, in: workspace, outputLimit: settings.replyByteLimit(of: session))
        long.borrow(from: call, during: snapshot)
        beginTransit(of: long.keysInTransit)
        suspend(session, for: .longCommand(long))
        let (worker, wasSlotMine) = (session.worker, ownsSlot(of: long))
        host.startThread { [core] in
            long.run(timedBy: core.ticks)
            core.post(.perform { $0.finish(long, wasSlotMine: wasSlotMine) }, to: worker)
        }
        return .suspended
    }

    private func ownsSlot(of long: LongCommand) -> Bool {
        guard let slotMap, !long.keys.isEmpty else { return true }
        return long.keys.contains { slotMap.isMine($0.slot) }
    }

    /// Completes a long command: moves the borrowed values back, reports its changes, and sends the reply.
    private func finish(_ long: LongCommand, wasSlotMine: Bool) {
        // All partitions are locked, because blocked commands in any of them may have been deferred until these keys
        // are free.
        withPartitions(core.partitions.all) {
            let isSlotLost = wasSlotMine && !ownsSlot(of: long)
            long.giveBack(to: call, isSlotLost: isSlotLost)
            frame.enterSession(long.session)
            defer { frame.leaveSession() }
            for (kind, key) in long.changes { report(kind, of: key, database: long.database) }
            call.addChanges(long.call.changeCount)
            // The keys of a lost slot are gone, and replicas or an AOF replay must not create them again.
            if let recorder, let effects = long.call.effects, !effects.isEmpty, !isSlotLost {
                if recorder.isMovingSlots { recorder.addResults(to: effects, on: self) }
                let isOfCaches = isCache(long.database) && long.command.staysInDatabase
                if isOfCaches { recorder.record(ofCaches: effects) } else { recorder.record(effects) }
            }
            core.workspaces.giveBack(long.workspace, at: now)
            endTransit(of: long.keysInTransit)
            resumeDeferred()
        }
        deliver(long.call.reply, of: long)
    }

    /// Counts a command that has ended, and sends its reply if the client still waits.
    func deliver(_ result: ReplyBuffer, of work: some LongWork) {
        let (session, command, arguments) = (work.session, work.command, work.arguments)
        meter.countCall(of: command.index, from: source(of: session), ticks: work.ticks)
        if work.ticks >= settings.slowTicks { logger.noteSlow(command, arguments, work.ticks, session) }
        guard work.isAwaited else { return }

        session.commandCount &+= 1
        reply.exchange(with: result)
        countFailure(of: command, since: 0, for: session)
        logger.noteReply(command, arguments, session, byteCount: reply.count)
        slotMeter.countForSlot(command, arguments, ticks: work.ticks, sentByteCount: reply.count)
        resume(session)
        reply.exchange(with: result)
    }
}

/// A command whose session is suspended while its worker serves others.
protocol LongWork: AnyObject {
    var session: Session { get }
    var command: Command { get }
    var arguments: Arguments { get }
    /// The duration of the work, in ticks of the processor's counter.
    var ticks: UInt64 { get }
}

extension LongWork {
    /// False if the client has disconnected. Thread: the client's worker.
    var isAwaited: Bool { if case .longCommand(let work) = session.suspension { work === self } else { false } }
}
