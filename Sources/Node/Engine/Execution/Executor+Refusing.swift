// Writes the replies that refuse a request, and removes those that the client does not want.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

extension Executor {
    // MARK: Omitted replies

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
        meter.countRefusal(of: command.index, from: source(of: session))
        noteReplyWithoutData(to: command)
        if isReplaying, !command.runsTransaction { logger.noteFailedChange((name: command.name, reply: "-" + text)) }
        if session.replyMode == .forbidden {
            session.lastCommand = command
            host.log("== CRITICAL == This master is sending an error to its replica: '\(text)'", isWarning: true)
        }
        guard command.runsTransaction else { return refuse(session, text) }
        endTransaction(session)
        return refuse(session, Self.abortText + text)
    }

    private func refuse(_ session: Session, _ text: String) -> Interruption? { refuse(session) { $0.error(text) } }

    func refuse(_ session: Session, _ writeError: (ReplyBuffer) -> Void) -> Interruption? {
        settle()
        session.transaction?.isAborted = true
        let mark = reply.mark
        session.beginSkip()
        writeError(reply)
        countError(since: mark)
        readCounter()
        return endRefusedCommand(session, replyMark: mark)
    }

    /// ASKING, CLIENT CACHING and CLIENT REPLY also apply to a command that does not run.
    func endRefusedCommand(_ session: Session, replyMark: Int) -> Interruption? {
        session.endAsking()
        tracker.endCaching(session)
        mute(session, since: replyMark)
        return nil
    }

    /// Replies to a command whose keys this node does not serve.
    func redirect(_ command: Command, _ session: Session, _ refusal: String) {
        // The look-up may have removed an expired key that clients wait for.
        if call.mustHandleWaits { serveReady() }
        if command.runsTransaction { endTransaction(session) } else { session.transaction?.isAborted = true }
        meter.countRefusal(of: command.index, from: source(of: session))
        let mark = reply.mark
        reply.error(refusal)
        countError(since: mark)
    }

    /// Replies to bytes that are not a request.
    func refuse(_ error: ProtocolError, _ session: Session) -> Interruption {
        reply.error(error.text)
        countError(since: reply.mark - error.text.utf8.count - 3)
        host.log("\(error.text) from client: \(session.address)", isWarning: false)
        return .closes
    }

    /// Refuses a request whose first word names no command. But the session's router may know it, and a replayed
    /// request runs if the command table knows its recorded name.
    func refuseUnknown(_ arguments: Arguments, _ session: Session) -> Interruption? {
        if !session.obstacles.isDisjoint(with: [.killed, .closing]) { return .closes }
        if case .handled(let interruption) = session.router?.handle(unknown: arguments) { return interruption }
        if let command = core.table.command(recordedAs: arguments),
            isReplaying || session.isApplier || session.router?.exempts(command) == true,
            command.arity.allows(arguments.count)
        {
            return executeWithObstacles(command, arguments, .none, session)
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
        return refuse(session) { reply in
            let mark = reply.mark
            text.withBytes { reply.error("ERR unknown command ", quoting: $0) }
            guard isReplaying else { return }
            let name = arguments[0][0..<min(arguments[0].count, 64)].array.filter { (0x21...0x7E).contains($0) }
            logger.noteFailedChange((name: name.text.lowercased(), reply: reply.bytes(since: mark).text))
        }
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
    /// Ends the effect of ASKING, which applies to one command, or to the transaction that this command begins.
    func endAsking() { if transaction == nil { obstacles.remove(.asking) } }

    /// Whether the command is MIGRATE, or one that MIGRATE sends.
    func movesKeys(with command: Command) -> Bool {
        command.flags.contains(.asking) || command.traits.contains(.migratesKeys)
            || command.traits.contains(.completesMove) && obstacles.contains(.asking) && transaction == nil
    }

    /// Notes that the command after CLIENT REPLY SKIP begins.
    func beginSkip() { if replyMode == .skipNext { replyMode = .skipping } }

    /// Returns whether the client does not want the reply to its last command, and ends the effect of a SKIP.
    func omitsReply() -> Bool {
        // SKIP applies to the command after it.
        guard replyMode == .skipping else { return replyMode == .off }
        replyMode = .on
        obstacles.remove(.repliesOff)
        return true
    }
}
