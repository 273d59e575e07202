// Asks `Admission` about a request, and acts on the verdict. Most commands have no obstacle, and skip this.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension Executor {
    /// Runs, queues, postpones or refuses a request.
    @inline(never)
    func executeWithObstacles(
        _ command: Command,
        _ arguments: Arguments,
        _ firstKey: KeyBatch.Index,
        _ session: Session
    ) -> Interruption? {
        guard session.obstacles.isDisjoint(with: [.killed, .closing]) else { return .closes }
        if needsNoVerdict(command, firstKey, session) {
            let interruption = performFreely(command, arguments, firstKey, session)
            if session.obstacles.contains(.reportsAges) {
                let key = call.preparedKeys[firstKey]
                core.keyAges.report(command, arguments, onlyKey: key, of: session, isDone: interruption == nil, self)
            }
            return interruption
        }
        settle()
        let mark = reply.mark
        session.beginSkip()
        if command.lacksSubcommand(for: arguments) {
            return refuse(session) { Call.refuseSubcommand(in: arguments, of: command, $0) }
        }
        if case .script = command.scope { session.script = script(of: command, arguments) }
        if command.runsTransaction, arguments.count > 1, let refusal = adoptConditions(in: arguments, of: session) {
            return refuse(command, session, refusal)
        }
        var work = WorkUnit(.request(arguments), command, of: session)
        switch admission.verdictBeforeLocking(on: work) {
        case .run: break
        case .runUnlocked: return performUnlocked(command, arguments, session)
        case .postpone(let reason): return .postponed(reason)
        case .refuse(let refusal): return refuse(command, session, refusal.text)
        }
        if session.obstacles.contains(.onSparePlace), !admission.admitsOnSparePlace(command, session) {
            _ = refuse(command, session, CommandRefusal.tooManyClients(isClusterEnabled: core.isClusterEnabled).text)
            host.noteRefusedConnection()
            return .closes
        }

        let isQueued = work.isQueued
        // The node that runs the transaction makes the other checks at EXEC.
        if isQueued, session.isRouted { return queue(command, arguments, session, replyMark: mark) }
        // `take` asks no router about a key of this node, but only remote sessions track for a client of the gateway.
        if session.cachesKeys, session.router?.mayRunHere(command, arguments) == false { return .elsewhere }
        var placement =
            isQueued
            ? placeQueued(command, arguments, session)
            : gate.mustTake ? take(command, arguments, firstKey, session) : .here
        if placement == .here, isShortOfMemory {
            work.isOutOfMemory = !makeRoom()
            // The slot may have moved meanwhile.
            if gate.mustTake { placement = take(command, arguments, .none, session) }
        }
        if placement == .here, settings.limitsDatabases {
            if databaseLimiter.makeRoom(for: work), gate.mustTake {
                placement = take(command, arguments, .none, session)
            }
            work.fullDatabases = databaseLimiter.fullDatabases(for: session)
        }
        switch placement {
        case .here: break
        case .busy: return .postponed(.busy)
        case .elsewhere: return .elsewhere
        case .answered: return endRefusedCommand(session, replyMark: mark)
        }

        switch admission.verdict(on: work) {
        case .run, .runUnlocked:
            if isQueued { return queue(command, arguments, session, replyMark: mark) }
            if session.isRouted, work.flags.contains(.runsScript),
                let refusal = adopted.refusalOfWrites(for: session, isInCache: isInCache(work)),
                refusal.willPass
            {
                return performUnlessWriting(command, arguments, session, refusal)
            }
            return performAdmitted(command, arguments, firstKey, session, replyMark: mark)
        case .postpone(let reason):
            session.isPostponedToBlock = command.flags.contains(.blocking)
            return .postponed(reason)
        case .refuse(let refusal) where refusal.kind == .redirection:
            redirect(command, session, refusal.text)
            return endRefusedCommand(session, replyMark: mark)
        case .refuse(let refusal): return refuseUnlessRetried(command, session, refusal)
        }
    }

    /// Locks the only key of a command, and returns whether no obstacle concerns it: the limits of its user, the ages
    /// that its gateway wants, and the guards of other keys.
    @inline(__always)
    private func needsNoVerdict(_ command: Command, _ firstKey: KeyBatch.Index, _ session: Session) -> Bool {
        let harmless: Session.Obstacles =
            session.granted.contains(command) ? [.restricted, .reportsAges] : .reportsAges
        guard session.obstacles.isSubset(of: harmless), obstacles.isSubset(of: .guarded), command.keyRange.isSingle,
            command.usesOnlyNamedKeys, !command.flags.contains(.protected),
            frame.waitStart == nil, let key = call.preparedKeys[firstKey], takeAtOnce(slot: key.slot)
        else { return false }
        let isFree = obstacles.isEmpty || obstacles == .guarded && core.pinnedKeys.isFree(key.hash)
        return isFree && !needsVerdictOnMemory(command, firstKey)
    }

    /// Returns the script that a command names; nil if it names none that exists.
    func script(of command: Command, _ arguments: Arguments) -> Script? {
        guard case .script(let naming) = command.scope else { return nil }
        return try? scriptSlot.script(arguments[1], as: naming, in: core.scripts)
    }

    /// Redirects a command of a MULTI if this node does not serve its keys. This needs no partition.
    private func placeQueued(_ command: Command, _ arguments: Arguments, _ session: Session) -> CommandPlacement {
        guard let slotMap, let refusal = routing.redirection(of: command, arguments, session, by: slotMap) else {
            return .here
        }
        noteReplyWithoutData(to: command)
        redirect(command, session, refusal.text)
        return .answered
    }

    private func refuseUnlessRetried(_ command: Command, _ session: Session, _ refusal: CommandRefusal) -> Interruption?
    {
        session.router?.retries(command, after: refusal) == true ? .elsewhere : refuse(command, session, refusal.text)
    }

    /// Runs scripts that turn out only to read. The others are refused like any write, so that their router tries again.
    @inline(never)
    private func performUnlessWriting(
        _ command: Command,
        _ arguments: Arguments,
        _ session: Session,
        _ refusal: CommandRefusal
    ) -> Interruption? {
        var interruption: Interruption?
        let hasRun = admission.runRefusingWrites(with: refusal, for: session) {
            interruption = performAdmitted(command, arguments, .none, session, replyMark: reply.mark)
        }
        return hasRun ? interruption : refuseUnlessRetried(command, session, refusal)
    }

    private func performUnlocked(_ command: Command, _ arguments: Arguments, _ session: Session) -> Interruption? {
        let mark = reply.mark
        defer { mute(session, since: mark) }
        readCounter()
        return perform(command, arguments, .none, session)
    }

    /// Runs a command, and tells the features that observe commands.
    @inline(__always)
    private func performAdmitted(
        _ command: Command,
        _ arguments: Arguments,
        _ firstKey: KeyBatch.Index,
        _ session: Session,
        replyMark mark: Int
    ) -> Interruption? {
        let obstacles = session.obstacles.union(obstacles)
        frame.waitStart = nil
        let wasAsking = obstacles.contains(.asking)
        let interruption = slotMeter.countingForSlot(command, arguments, session) {
            // Without obstacles, the admission is too short to matter.
            if !obstacles.isEmpty { readCounter() }
            let showsExpiredKeys =
                obstacles.contains(.importSource) && showExpiredKeys()
                || obstacles.contains(.refusesWrites) && standby.showExpiredKeys(to: command, of: session)
            defer { if showsExpiredKeys { restoreExpiryMode() } }
            return call.countingReads(!obstacles.contains(.repeatsReads)) {
                keyMeter.profilingKeys(of: command, arguments) { perform(command, arguments, firstKey, session) }
            }
        }
        if case .postponed = interruption { return interruption }
        if frame.wasUndone {
            frame.wasUndone = false
            session.router?.scriptNeedsOtherShards()
            return session.isRouted ? .elsewhere : .postponed(.busy)
        }
        if self.obstacles.contains(.measured) {
            logger.noteRequest(command, arguments, session)
            if !obstacles.contains(.repeatsReads) { keyMeter.sampleKeys(of: command, arguments, session) }
        }
        if obstacles.contains(.tracksReads) { tracker.rememberKeys(of: command, arguments, session) }
        if obstacles.contains(.reportsAges) {
            core.keyAges.report(command, arguments, of: session, isDone: interruption == nil, self)
        }
        // ASKING applies to the next command, which can be another ASKING.
        if wasAsking, !command.traits.contains(.beginsAsking) { session.endAsking() }
        mute(session, since: command.repliesWithPushes && session.replyMode != .forbidden ? reply.mark : mark)
        if self.obstacles.contains(.monitored) { monitors.feed(command, arguments, session) }
        return interruption
    }

    /// Adds a command to the session's transaction.
    private func queue(_ command: Command, _ arguments: Arguments, _ session: Session, replyMark: Int) -> Interruption?
    {
        logger.noteRequest(command, arguments, session)
        noteReplyWithoutData(to: command)
        _ = slotMeter.countingForSlot(command, arguments, session) {
            // An aborted transaction does not need the command, and must not be redirected because of its keys.
            if session.transaction?.isAborted == false {
                let needed =
                    isRouted
                    ? reachablePartitions(of: command, arguments, session) : partitions(of: command, arguments, session)
                session.transaction?.append(
                    command,
                    arguments,
                    session.flags(of: command),
                    needed,
                    under: frame.placement
                )
                if session.obstacles.contains(.restricted) { access.noteQueuedSelect(command, arguments, session) }
            }
            reply.append("+QUEUED\r\n")
            return nil
        }
        mute(session, since: replyMark)
        return nil
    }
}
