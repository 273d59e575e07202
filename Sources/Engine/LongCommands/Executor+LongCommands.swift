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
        guard !isInTransaction, !isStalled, !isReplaying, session != nil, !call.command.flags.contains(.blocking) else {
            return false
        }
        switch call.command.scope {
        case .keys: return true
        case .keysAndBeyond(let reachesBeyond), .keysAndCompanions(let reachesBeyond):
            return !reachesBeyond(call.arguments)
        default: return false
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
                if recorder.isMovingSlots { addResults(to: effects, for: recorder) }
                recorder.record(effects)
            }
            core.workspaces.giveBack(long.workspace, at: now)
            endTransit(of: long.keysInTransit)
            resumeDeferred()
        }
        let session = long.session
        meter.countCall(of: long.command.index, ticks: long.ticks)
        if long.ticks >= settings.slowTicks { noteSlow(long.command, long.arguments, long.ticks, session) }
        guard case .longCommand(let present) = session.suspension, present === long else { return }

        session.commandCount &+= 1
        reply.exchange(with: long.call.reply)
        countFailure(of: long.command, since: 0)
        noteReply(long.command, long.arguments, session, byteCount: reply.count)
        countForSlot(long.command, long.arguments, ticks: long.ticks, sentByteCount: reply.count)
        resume(session)
        reply.exchange(with: long.call.reply)
    }
}
