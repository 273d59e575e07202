// Commands that wait for keys: registers them, and runs them again when a key may serve them. Also handles messages
// from other threads, and replies that they complete (`LateReply`).
//
// Changed keys are noted while a command runs. After the command, or after the whole transaction, the clients that wait
// for these keys are served in the order in which they came, before the partitions are unlocked. A client whose command
// uses guarded keys or keys in transit is served later.

internal import ApusCluster
public import ApusCommands
internal import ApusKeyspace
public import ApusProtocol

extension Executor {
    /// Whether the running command may block. Commands of a transaction or script never do.
    public var mayWait: Bool { !isInTransaction }

    /// Completes a call: serves clients that wait for changed keys, and suspends the session if it must wait for keys or
    /// for a part of its reply.
    ///
    /// - Returns: whether its session is suspended.
    @inline(never)
    func attend(_ session: Session, since mark: Int, ticks: UInt64) -> Bool {
        if let request = call.waitRequest {
            call.waitRequest = nil
            if let slotMap, slotMap.health == .fail, !session.isRouted {
                // `cluster-allow-reads-when-down` allows the read, but the awaited write may never come.
                slotMap.errorText(.down, slot: 0, for: session.view).map { reply.error($0) }
            } else {
                let signal = session.router?.beginWait(request)
                let wait = Wait(request, call.command, call.arguments, session, ticks: ticks, signal: signal, on: self)
                suspend(session, for: .keys(wait))
            }
        }
        guard !isInTransaction else {
            call.mustHandleWaits = false  // EXEC or the script serves the waiting clients at its end.
            return false
        }
        // A long transaction must not serve keys that have expired meanwhile.
        if ticks >= core.ticks.ticks(microseconds: 1000) { refreshTime() }
        let (command, arguments) = (call.command, call.arguments)
        serveReady()
        call.restore(command, arguments)
        if let late = frame.takeLateReply() { awaitParts(of: late) }
        readCounter()
        return session.suspension != nil
    }

    /// Adds a wait to the deadlines of this worker, and to the lists of its partitions, which must be locked.
    func register(_ wait: Wait) {
        waitingRoom.add(wait)
        wait.partitions.forEach { partition in
            core.observers[partition].waits.add(wait, partition: partition)
            observersDidChange(of: partition)
        }
    }

    /// Moves the command's reply to `late`, and suspends its session until other threads have filled the gaps.
    ///
    /// - Returns: false if the session need not wait.
    @discardableResult
    func awaitParts(of late: LateReply) -> Bool {
        guard !reply.hasOverflowed else { return false }  // The connection is going to be closed.
        late.setWritten(reply.bytes(since: frame.replyStart))
        reply.rewind(to: frame.replyStart)
        // The parts can arrive early, while a script of the same transaction lets the worker handle messages.
        if late.isComplete { late.write(to: reply) } else { suspend(late.session, for: .parts(late)) }
        return !late.isComplete
    }

    // MARK: Serving

    /// Serves the clients that wait for changed keys of the locked partitions. Repeats this if the served commands
    /// change further keys.
    func serveReady() {
        var isDone = false
        while !isDone {
            isDone = true
            call.hold.set.forEach { partition in
                guard core.observers[partition].waits.hasReady else { return }
                isDone = false
                for item in core.observers[partition].waits.takeReady() { serve(item, in: partition) }
            }
        }
        call.mustHandleWaits = false
    }

    private func serve(_ item: Wait.Item, in partition: Int) {
        item.bytes.withBytes { bytes in
            let key = core.partitions.key(bytes, in: item.key.database)
            guard core.partitions.partition(ofSlot: key.slot) == partition else { return }
            let keyspace = call.keyspace(of: key)
            let type = { keyspace.lookUpKey(key, in: item.key.database)?.type }
            var (index, present, signalCounts) = (0, type(), SignalCounts())
            while let wait = core.observers[partition].waits.wait(at: index, for: item.key, isGone: present == nil) {
                if present == wait.type || wait.alsoOnDeletion, !isMisplaced(wait),
                    wait.onlySignals
                        ? signal(wait, of: key, item.key, &signalCounts)
                        : tryAgain(wait, item, in: partition, isGone: present != wait.type)
                {
                    present = type()
                } else {
                    index += 1
                }
            }
        }
    }

    /// Runs a waiting command again. Returns whether this attempt has served it.
    private func tryAgain(_ wait: Wait, _ item: Wait.Item, in partition: Int, isGone: Bool) -> Bool {
        let former = (call.database, call.notesAccess)
        defer { (call.database, call.notesAccess) = former }
        call.database = wait.database
        // On a replica, only the primary's commands may take elements.
        if isFollowing, wait.command.flags.contains(.write) { return false }
        if admission.areKeysInUse(wait.command, wait.arguments) {
            core.observers[partition].waits.putOff(item)
            return false
        }
        guard wait.beginTrying() else { return false }
        call.notesAccess = wait.notesAccess
        return tracker.retrying(for: wait.session) { runAgain(wait, isGone: isGone) }
    }

    /// Runs the command of a wait that this thread has claimed. Returns whether it has got its reply.
    private func runAgain(_ wait: Wait, isGone: Bool) -> Bool {
        let start = core.ticks.now()
        let bytes = writingApart(version: wait.version) { () -> [UInt8]? in
            if isGone, followsRedis70 { return Array("-UNBLOCKED the stream key no longer exists\r\n".utf8) }
            apply(wait.command, wait.arguments, .none)
            return reply.hasOverflowed ? nil : reply.unsent.array
        }
        let ticks = core.ticks.now().since(start)

        if let request = call.waitRequest {
            call.waitRequest = nil
            wait.endTrying(isServed: false)
            let time = request.retryTime.map(steadyTime)
            post(.perform { $0.setRetryTime(time, of: wait) }, to: wait.session.worker)
            return false
        }
        wait.endTrying(isServed: true)
        post(.served(wait, reply: bytes, ticks: ticks), to: wait.session.worker)
        if wait.tracksKeys {
            tracker.rememberKeys(of: wait.command, wait.arguments, in: wait.database, for: wait.session.sessionAddress)
        }
        unlist(.wait(wait))
        return true
    }

    /// Runs `body`, which writes the reply of a suspended session, with a separate buffer. So the output limits of that
    /// session and of a running one do not affect each other.
    private func writingApart<Result>(version: UInt8, _ body: () -> Result) -> Result {
        waitingRoom.setAside(reply)
        defer { waitingRoom.restore(reply) }
        (reply.version, reply.hasNewError, reply.limit) = (version, false, settings.outputByteLimit)
        return body()
    }

    // MARK: On the client's worker

    /// Handles a message from another thread.
    public func handle(_ message: Message) {
        switch message {
        case .served(let wait, let bytes, let ticks):
            if bytes == nil { wait.session.obstacles.insert(.killed) }
            if isWaiting(wait) { finish(wait, ticks: ticks) { reply in bytes?.withBytes { reply.append($0) } } }
        case .answer(let ticket, let part): fill(ticket, with: part)
        case .publish(let delivery): broker.deliver(delivery)
        case .perform(let body), .performWithoutKeys(let body): body(self)
        case .deliver: preconditionFailure("the worker must deliver bytes for a connection")
        }
    }

    /// Whether the session of `wait` still exists, and its last command still waits.
    private func isWaiting(_ wait: Wait) -> Bool {
        if case .keys(let present) = wait.session.suspension { present === wait } else { false }
    }

    /// Completes a wait that was served or ended, with the reply that `write` writes.
    private func finish(_ wait: Wait, ticks: UInt64, _ write: (ReplyBuffer) -> Void) {
        let session = wait.session
        waitingRoom.remove(wait)
        let total = wait.ticks &+ ticks
        session.commandCount &+= 1
        meter.countCall(of: wait.command.index, from: source(of: session), ticks: total)
        if total >= settings.slowTicks { logger.noteSlow(wait.command, wait.arguments, total, session) }
        writingApart(version: session.version) {
            write(reply)
            countFailure(of: wait.command, since: 0, for: session)
            logger.noteReply(wait.command, wait.arguments, session, byteCount: reply.count)
            slotMeter.countForSlot(wait.command, wait.arguments, ticks: total, sentByteCount: reply.count)
            resume(session)
        }
    }

    /// Ends the waits that have timed out, and runs the commands again whose retry time has come.
    public func handleDueWaits() {
        while let wait = waitingRoom.due(at: now) {
            if let end = wait.end, end <= now {
                if wait.tryEnd() {
                    unlist(.wait(wait))
                    finish(wait, ticks: 0) { $0.nullArray() }
                } else {
                    // Another thread has served the command, and its message with the reply will arrive.
                    waitingRoom.cancelDeadline(of: wait)
                }
                continue
            }
            // The command does not run directly: if several clients wait for the same keys, the first one must be
            // served first.
            var nextTime: Int64?
            frame.signalCount = wait.signalCount
            defer { frame.signalCount = 1 }
            let isDone = tryWithPartitions(wait.partitions) {
                guard !isHeldBack(wait.command.flags) else {
                    nextTime = now + 10  // The end of a pause does not retry blocked commands.
                    return
                }
                for item in wait.items { core.observers[item.partition].waits.makeReady(item) }
            }
            setRetryTime(isDone ? nextTime : now + 1, of: wait)
        }
    }

    /// Makes a wait of this worker run again at `time`.
    func setRetryTime(_ time: Int64?, of wait: Wait) {
        guard time != wait.retryTime, isWaiting(wait) else { return }
        waitingRoom.setRetryTime(time, of: wait)
    }

    /// The first deadline of this worker's waits, in steady milliseconds; `Int64.max` for none.
    public var firstDeadline: Int64 { waitingRoom.firstDeadline }
    public var deadlineCount: Int { waitingRoom.deadlineCount }

    /// Ends a session's wait for keys with the reply that `write` writes. Returns false if the session does not wait,
    /// or was just served.
    public func unblock(_ session: Session, _ write: (ReplyBuffer) -> Void) -> Bool {
        guard case .keys(let wait) = session.suspension, wait.tryEnd() else { return false }
        unlist(.wait(wait))
        finish(wait, ticks: 0, write)
        return true
    }

    /// Ends a session's blocked write command with an error, because this node has become a replica or a standby. A
    /// client that follows redirections is sent to the primary, as for a new command.
    public func endWrite(of session: Session) {
        guard case .keys(let wait) = session.suspension else { return }
        confirmConditions()
        // A client of the gateway goes on waiting on the next primary, unless its whole cluster refuses writes.
        guard !wait.onlySignals || adopted.standby.isOn else { return }
        if let redirection = adopted.redirectionToPrimary(of: wait.command, session) {
            _ = unblock(session) { $0.error(redirection) }
        } else if wait.command.flags.contains(.write) {
            _ = unblock(session) { $0.error(Self.roleChangeText) }
        }
    }

    /// The error for a blocked client when this node becomes a replica.
    public static let roleChangeText =
        "UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)"

    func isMisplaced(_ wait: Wait) -> Bool { wait.databaseSlot != placement.slot(ofDatabase: wait.database) }

    /// Ends the wait of a session for keys that this node does not serve any more.
    public func redirectWait(of session: Session) {
        guard let slotMap, case .keys(let wait) = session.suspension, let first = wait.items.first else { return }
        guard !wait.onlySignals else { return signalIfMoved(wait, by: slotMap) }
        guard !isMisplaced(wait) else {
            _ = unblock(session) { $0.error("UNBLOCKED the placement of the database has changed") }
            return
        }
        let slot = first.bytes.withBytes { placement.slot(of: $0, in: wait.database) }
        guard !slotMap.waitsForHandOver(slot) else { return }
        guard allowsCrossSlot || hasOnlyKeys(of: slot, wait.command, wait.arguments, in: wait.database) else {
            _ = unblock(session) { $0.error(SlotMap.crossSlotError) }
            return
        }
        var traits: RequestTraits = .asking
        if wait.command.flags.contains(.write) { traits.insert(.write) }
        if session.isReadOnly { traits.insert(.readOnlyClient) }
        // A migrating slot is still served. While the cluster is down, the awaited write may never come.
        let isDown = slotMap.health == .fail && !slotMap.refusesAsReadOnly(traits)
        let route = isDown ? .down : slotMap.route(slot, traits) { KeyPresence(distinctCount: 1, missingCount: 0) }
        guard let refusal = slotMap.errorText(route, slot: slot, for: session.view) else { return }
        _ = unblock(session) { $0.error(refusal) }
    }

    // MARK: Late replies

    /// Leaves a gap in the reply for a part that another thread writes.
    func leaveGap() -> Ticket {
        call.mustHandleWaits = true
        return frame.leaveGap(at: reply.mark)
    }

    private func fill(_ ticket: Ticket, with part: [UInt8]) {
        let (session, late) = (ticket.reply.session, ticket.reply)
        guard late.fill(ticket.gap, with: part) else { return }
        if let rest = late.rest { return continueTransaction(rest, after: late) }
        guard case .parts(let present) = session.suspension, present === late else { return }
        writingApart(version: session.version) {
            late.write(to: reply)
            if let command = session.lastCommand { countFailure(of: command, since: 0) }
            resume(session)
        }
    }
}

extension Call {
    /// Leaves a gap in the reply for a part that another thread writes and sends with the ticket as `Message.answer`.
    ///
    /// - Parameter pausesTransaction: whether the next command of a transaction must wait for this part, because it
    ///   must see the effect of this command. A script always waits.
    public func leaveGap(pausesTransaction: Bool = false) -> Ticket {
        if pausesTransaction { executor.frame.requestPause() }
        return executor.leaveGap()
    }
}
