// Checks that can keep a command from running, and the replies that refuse it. Most commands skip these checks.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension Executor {
    /// Runs, queues, postpones or refuses a command on the slow path, for example because an obstacle is set.
    @inline(never)
    func executeWithObstacles(
        _ command: Command,
        _ arguments: Arguments,
        _ firstKey: KeyBatch.Index,
        _ session: Session,
        _ obstacles: Session.Obstacles
    ) -> Interruption? {
        if obstacles.contains(.killed) || obstacles.contains(.closing) { return .closes }
        settle()
        let mark = reply.mark
        useSkip(session)
        if command.lacksSubcommand(for: arguments) {
            return refuse(session) { Call.refuseSubcommand(in: arguments, of: command, $0) }
        }
        if let refusal = refusal(of: command, session, obstacles) { return refuse(command, session, refusal) }
        if obstacles.contains(.restricted),
            let refusal = access.accessRefusal(of: command, arguments, session, in: .toplevel)
        {
            return refuse(command, session, refusal)
        }
        if case .script(let naming) = command.scope {
            session.script = try? scriptSlot.script(arguments[1], as: naming, in: core.scripts)
        }
        if obstacles.contains(.besideScript), let hindrance = hindrance(for: command, arguments, session) {
            return execute(command, arguments, session, despite: hindrance)
        }

        let isQueued = obstacles.contains(.transaction) && !command.flags.contains(.transactional)
        // The node that runs the transaction makes the other checks at EXEC.
        if isQueued, session.gateway.role != .none { return queue(command, arguments, session, replyMark: mark) }
        if isQueued {
            if let slotMap, let refusal = routing.redirection(of: command, arguments, session, by: slotMap)?.text {
                noteReplyWithoutData(to: command)
                redirect(command, session, refusal)
                mute(session, since: mark)
                return nil
            }
        } else if gate.mustTake {
            switch take(command, arguments, firstKey, session) {
            case .taken: break
            case .busy: return .postponed(.busy)
            case .elsewhere: return .elsewhere
            case .refused: return endRefusedCommand(session, replyMark: mark)
            }
        }
        if asksForScript(command, session) { return .elsewhere }
        if isShortOfMemory {
            guard makeRoom(for: command, session) else { return refuseForMemory(command, session) }
            switch retake(command, arguments, session) {
            case .taken: break
            case .busy: return .postponed(.busy)
            case .elsewhere: return .elsewhere
            case .refused: return endRefusedCommand(session, replyMark: mark)
            }
        }
        switch adopted.verdict(on: command, of: session, at: now, followsRedis70: followsRedis70) {
        case .run: break
        case .refuse(let text):
            return defers(command, session, refusedWith: text) ? .elsewhere : refuse(command, session, text)
        case .postpone(let reason): return .postponed(reason)
        case .redirect(let text):
            redirect(command, session, text)
            return endRefusedCommand(session, replyMark: mark)
        }
        if self.obstacles.contains(.congested), broker.waitsForSubscribers(command, session) {
            return .postponed(.busy)
        }
        if isQueued { return queue(command, arguments, session, replyMark: mark) }
        if self.obstacles.contains(.inTransit), waitsForTransit(command, arguments, session) {
            core.workspaces.noteWaitingCommand()
            // A command that pauses long commands must renew the pause until it runs.
            return .postponed(core.workspaces.arePaused(at: now) ? .busy : .conditions)
        }
        if self.obstacles.contains(.reserved), let reason = postponementForLocks(command, arguments, session) {
            return .postponed(reason)
        }
        if self.obstacles.contains(.inSnapshot), waitsForSnapshot(command, arguments, session) {
            return .postponed(.busy)
        }

        let wasAsking = obstacles.contains(.asking)
        let interruption = slotMeter.countingForSlot(command, arguments, session) {
            // Without obstacles, the checks above are too short to matter.
            if !obstacles.isEmpty { readCounter() }
            let showsExpiredKeys = obstacles.contains(.importSource) && showExpiredKeys()
            defer { if showsExpiredKeys { restoreExpiryMode() } }
            return keyMeter.profilingKeys(of: command, arguments) { perform(command, arguments, firstKey, session) }
        }
        if case .postponed = interruption { return interruption }
        if self.obstacles.contains(.measured) {
            logger.noteRequest(command, arguments, session)
            keyMeter.sampleKeys(of: command, arguments, session)
        }
        if obstacles.contains(.tracksReads) { tracker.rememberKeys(of: command, arguments, session) }
        // ASKING applies to the next command, which can be another ASKING.
        if wasAsking, !command.traits.contains(.beginsAsking) { endAsking(session) }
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
                    isForGateway
                    ? reachablePartitions(of: command, arguments, session) : partitions(of: command, arguments, session)
                session.transaction?.append(command, arguments, session.flags(of: command), needed)
                if session.obstacles.contains(.restricted) { access.noteQueuedSelect(command, arguments, session) }
            }
            reply.append("+QUEUED\r\n")
            return nil
        }
        mute(session, since: replyMark)
        return nil
    }

    private func refusal(of command: Command, _ session: Session, _ obstacles: Session.Obstacles) -> String? {
        if command.flags.contains(.protected), !session.mayDebug {
            return """
                ERR \(command.containerName.uppercased()) command not allowed. If the enable-debug-command option is set to \
                "local", you can run it from a local connection, otherwise you need to set this option in the \
                configuration file, and then restart the server.
                """
        }
        if obstacles.contains(.unauthenticated), !command.flags.contains(.noAuth) {
            return "NOAUTH Authentication required."
        }
        if obstacles.contains(.onlyListens), !command.flags.isDisjoint(with: [.write, .readonly, .mayReplicate]) {
            return "ERR Replica can't interact with the keyspace"
        }
        // A forwarded command does not get as far as the verdict of this node.
        if obstacles.contains(.onlySubscribes), session.gateway.role == .client, !command.isForSubscribers {
            return ConditionView.refusalOfSubscriber(command)
        }
        if obstacles.contains(.transaction), command.flags.contains(.noMulti) {
            return
                "ERR Command \(followsRedis70 || followsRedis88 ? "" : "'\(command.name)' ")not allowed inside a transaction"
        }
        return nil
    }

    /// Ends the effect of ASKING, which applies to one command, or to the transaction that this command begins.
    private func endAsking(_ session: Session) {
        if session.transaction == nil { session.obstacles.remove(.asking) }
    }

    // MARK: Omitted replies

    /// Notes that the command after CLIENT REPLY SKIP begins.
    private func useSkip(_ session: Session) {
        if session.replyMode == .skipNext { session.replyMode = .skipping }
    }

    /// Removes the reply that was written since `mark`, if the client has sent CLIENT REPLY OFF or SKIP. If the reply
    /// comes later, this function is called again then.
    func mute(_ session: Session, since mark: Int) {
        guard session.suspension == nil else { return }
        if session.omitsReply() { reply.rewind(to: mark) }
        if session.replyMode == .forbidden, reply.mark > mark { disconnectReplica(session) }
    }

    /// The reply stays in the buffer. When the worker finds it there, it discards it and closes the connection.
    private func disconnectReplica(_ session: Session) {
        let name = session.lastCommand?.name ?? "<unknown>"
        host.log(
            "Replica generated a reply to command '\(name)', disconnecting it: \(session.address)",
            isWarning: true
        )
        session.obstacles.insert(.killed)
    }

    // MARK: Refusals

    @inline(never)
    func refuseCount(of command: Command, _ session: Session) -> Interruption? {
        let text = "wrong number of arguments for '\(command.name)' command"
        return refuse(command, session, command.runsTransaction ? text : "ERR " + text)
    }

    /// Replies with an error instead of running the command. In a transaction, EXEC will also fail. If the command is
    /// EXEC itself, the transaction ends.
    func refuse(_ command: Command, _ session: Session, _ text: String) -> Interruption? {
        meter.countRefusal(of: command.index)
        noteReplyWithoutData(to: command)
        if session.replyMode == .forbidden {
            session.lastCommand = command
            host.log("== CRITICAL == This master is sending an error to its replica: '\(text)'", isWarning: true)
        }
        guard command.runsTransaction else { return refuse(session, text) }
        endTransaction(session)
        return refuse(session, "EXECABORT Transaction discarded because of: " + text)
    }

    private func refuse(_ session: Session, _ text: String) -> Interruption? { refuse(session) { $0.error(text) } }

    private func refuse(_ session: Session, _ writeError: (ReplyBuffer) -> Void) -> Interruption? {
        settle()
        session.transaction?.isAborted = true
        let mark = reply.mark
        useSkip(session)
        writeError(reply)
        countError(since: mark)
        readCounter()
        return endRefusedCommand(session, replyMark: mark)
    }

    /// ASKING, CLIENT CACHING and CLIENT REPLY also apply to a command that does not run.
    private func endRefusedCommand(_ session: Session, replyMark: Int) -> Interruption? {
        endAsking(session)
        tracker.endCaching(session)
        mute(session, since: replyMark)
        return nil
    }

    /// Replies to bytes that are not a request.
    func refuse(_ error: ProtocolError, _ session: Session) -> Interruption {
        reply.error(error.text)
        countError(since: reply.mark - error.text.utf8.count - 3)
        host.log("\(error.text) from client: \(session.address)", isWarning: false)
        return .closes
    }

    /// Refuses a request whose first word names no command. But a remote session's step of a transaction runs, and so
    /// does a replayed request if the command table knows its recorded name.
    func refuseUnknown(_ arguments: Arguments, _ session: Session) -> Interruption? {
        if !session.obstacles.isDisjoint(with: [.killed, .closing]) { return .closes }
        if session.gateway.role == .remote, let interruption = runStep(arguments, session) { return interruption }
        if isReplaying || session.gateway.role == .remote, let command = core.table.command(recordedAs: arguments),
            isReplaying || session.isForwardingTransaction(with: command), command.arity.allows(arguments.count)
        {
            return executeWithObstacles(command, arguments, .none, session, session.obstacles.union(obstacles))
        }
        if arguments[0].isWord("POST") || arguments[0].isWord("Host:") {
            // A web page could make a browser send commands in the body of an HTTP request.
            host.log(
                "Possible SECURITY ATTACK detected. It looks like somebody is sending POST or Host: commands to Redis. "
                    + "Connection from \(session.address) aborted.",
                isWarning: true
            )
            session.obstacles.insert(.killed)
            return .closes
        }
        if session.replyMode == .forbidden { session.lastCommand = nil }
        // As in Redis, about 128 bytes of the arguments are shown.
        func quoted(_ word: Bytes, limit: Int) -> [UInt8] {
            [UInt8(ascii: "'")] + word[0..<min(word.count, limit)].array.prefix { $0 != 0 } + [UInt8(ascii: "'")]
        }
        var shown: [UInt8] = []
        for index in 1..<max(1, arguments.count) where shown.count < 128 {
            shown += quoted(arguments[index], limit: 128 - shown.count) + [UInt8(ascii: " ")]
        }
        let introduction = shown.isEmpty && followsRedis88 ? "" : ", with args beginning with: "
        let text = quoted(arguments[0], limit: 128) + introduction.utf8 + shown
        return refuse(session) { reply in text.withBytes { reply.error("ERR unknown command ", quoting: $0) } }
    }
}

extension Command {
    /// Whether `arguments` name an unknown subcommand. The command table then returns the container, such as CLIENT.
    @inline(__always)
    func lacksSubcommand(for arguments: Arguments) -> Bool {
        arguments.count > 1 && !subcommands.isEmpty && subcommands.contains { !$0.isHidden }
    }
}

extension Session {
    /// Returns whether the client does not want the reply to its last command, and ends the effect of a SKIP.
    func omitsReply() -> Bool {
        // SKIP applies to the command after it.
        guard replyMode == .skipping else { return replyMode == .off }
        replyMode = .on
        obstacles.remove(.repliesOff)
        return true
    }
}
