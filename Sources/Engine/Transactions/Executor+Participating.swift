// The steps of a participant: reserve, commit and abort.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol
internal import ApusTransactions

/// The keys of a transaction that only reads, between `prepare` and `commit`.
final class ReadSet {
    let id: TransactionID
    let work: ShardWork
    let watch: Watch
    let map: SlotMap

    init(_ id: TransactionID, _ work: ShardWork, _ watch: Watch, _ map: SlotMap) {
        (self.id, self.work, self.watch, self.map) = (id, work, watch, map)
    }
}

extension Executor {
    // MARK: Prepare

    func prepare(_ request: Step.Prepare, _ session: Session) throws(StepError) -> StepAnswer {
        endReadSet(of: session)
        let work = try ShardWork(request.subtransaction, isHome: request.isHome, session, on: self)
        let map = try admit(work, session, writes: request.mode == .durable)
        try refuseIfFull(work)
        // These look-ups remove expired keys, which the prepared transaction would keep.
        try checkWatches(of: request.subtransaction, session)
        let transfers = request.isHome ? [] : request.subtransaction.transfers
        var vote = StepAnswer.Vote()
        for transfer in transfers {
            let byteCount = withEntry(transfer.key) { $1.memoryUsage(of: $0) }
            if transfer.need == .value { vote.byteCount += byteCount ?? 0 }
        }
        guard vote.byteCount <= request.copyByteLimit else { return .tooLarge }
        if request.mode == .optimistic {
            try beginReadSet(work, as: request.id, under: map, session)
        } else {
            try hold(work, for: request, under: map, session)
        }
        vote.transfers = transfers.map(fill)
        vote.isOutOfMemory = !transfers.isEmpty && isOutOfMemory
        for key in request.subtransaction.isWatched ? session.watchedKeys : [] {
            let expiry = withEntry(KeyName(key.bytes, in: key.database)) { entry, _ in entry.expiry ?? .max }
            vote.validUntil = min(vote.validUntil, expiry ?? .max)
        }
        return .vote(vote)
    }

    private func hold(_ work: ShardWork, for request: Step.Prepare, under map: SlotMap, _ session: Session)
        throws(StepError)
    {
        let intent = Intent(request, keys: work.keys, time: call.now, version: session.version)
        let isLogged = request.mode == .durable
        let prepared = PreparedTransaction(
            intent,
            work.locks,
            heldUnder: isLogged ? nil : map,
            at: now,
            timeoutMilliseconds: request.timeoutMilliseconds
        )
        switch core.transactions.prepare(prepared, for: session.waiter, waits: request.waits) {
        case .admitted: break
        case .blocked: throw request.waits ? .wait(.conditions) : .answer(.conflict)
        case .closed: throw .later("its slot is moving")
        }
        session.gateway.attempt = request.id
        if isLogged { log(.intent(intent)) }
        confirmConditions()
    }

    private func beginReadSet(_ work: ShardWork, as id: TransactionID, under map: SlotMap, _ session: Session)
        throws(StepError)
    {
        try waitForLocks(of: work, session)
        let items = work.keys.map { name in
            Watch.Item(
                key: Watch.WatchedKey(database: name.database, bytes: name.bytes),
                partition: core.partitions.partition(ofSlot: name.slot),
                wasThere: withEntry(name) { _, _ in } != nil
            )
        }
        let watch = Watch(items: items)
        register(watch)
        session.gateway.readSet = ReadSet(id, work, watch, map)
    }

    func endReadSet(of session: Session) {
        if let readSet = session.gateway.readSet.take() { unlist(.watch(readSet.watch)) }
    }

    func waitForLocks(of work: ShardWork, _ session: Session, waits: Bool = true) throws(StepError) {
        guard obstacles.contains(.reserved),
            !core.transactions.admit(work.locks, for: session.waiter, waits: waits, at: now)
        else { return }
        throw waits ? .wait(.conditions) : .answer(.conflict)
    }

    private func fill(_ transfer: KeyTransfer) -> KeyTransfer {
        var transfer = transfer
        transfer.content =
            withEntry(transfer.key) { entry, keyspace -> KeyContent? in
                switch transfer.need {
                case .value: return content(of: entry, in: keyspace)
                case .listToFill where entry.type == .list, .setToFill where entry.type == .set: return nil
                default: return KeyContent(payload: [], expiry: entry.expiry)
                }
            } ?? nil
        return transfer
    }

    // MARK: Commit

    func commit(_ request: Step.Commit, _ session: Session) throws(StepError) -> StepAnswer {
        if let readSet = session.gateway.readSet, readSet.id == request.id {
            return try commit(readSet, session)
        }
        let participant = request.writeSet.participant
        let prepared = core.transactions.prepared(request.id).flatMap {
            $0.intent.participant == participant ? $0 : nil
        }
        // With the partition of the participant, no one finds an intent gone whose changes are not in the log yet.
        var partitions = prepared?.locks.partitions(of: core.partitions) ?? .none
        partitions.insert(core.partitions.partition(ofSlot: participant.slot))
        try lock(partitions, session)
        let map = try requirePrimary()
        guard let prepared else {
            // The former primary or the file may have brought the intent meanwhile.
            if core.transactions.prepared(request.id)?.intent.participant == participant { throw .wait(.busy) }
            return try answerWithoutIntent(request, by: map)
        }
        try waitForPause(of: prepared.heldUnder == nil ? .write : .readonly)
        let commands = try find(prepared.intent.commands, session)
        let changes = try find(request.writeSet.changes, session)
        // Only a command on the whole shard can meet keys that a long command has borrowed since.
        if obstacles.contains(.inTransit),
            commands.contains(where: { touchesTransit($0.command, $0.item.words.arguments) })
        {
            throw .wait(.busy)
        }
        guard core.transactions.release(request.id, at: now) else { return try answerWithoutIntent(request, by: map) }
        resumeDeferred()
        guard prepared.heldUnder ?? map === map else { return .unknown }
        if prepared.heldUnder == nil { log(.release(request.id)) }
        let start = reply.mark
        reply.version = prepared.intent.version
        // Another node's clock must not make keys expire that were there at `prepare`, or are by the own clock.
        at(time: min(max(request.time, prepared.intent.time), call.now)) {
            run(commands, between: changes[...], session)
        }
        reply.version = session.version
        if !request.isForClient, !reply.hasOverflowed {
            core.transactions.keep(replies: reply.bytes(since: start).array, of: request.id, participant, at: now)
            reply.rewind(to: start)
        }
        return .done
    }

    private func commit(_ readSet: ReadSet, _ session: Session) throws(StepError) -> StepAnswer {
        try lock(readSet.work.partitions, session)
        if obstacleToSteps == nil, slotMap === readSet.map {
            _ = try admit(readSet.work, session, writes: false)
            try waitForLocks(of: readSet.work, session)
        }
        let isIntact =
            obstacleToSteps == nil && slotMap === readSet.map && !readSet.watch.isBroken
            && !hasExpired(readSet.watch)
        endReadSet(of: session)
        guard isIntact else { return .unknown }
        runSubtransaction(readSet.work.commands, session) { _ in }
        return .done
    }

    private func answerWithoutIntent(_ request: Step.Commit, by map: SlotMap) throws(StepError) -> StepAnswer {
        if let replies = core.transactions.keptReplies(of: request.id, request.writeSet.participant),
            request.isForClient
        {
            replies.withBytes(reply.append)
            return .done
        }
        let traits: RequestTraits = request.isAsking ? [.write, .asking] : .write
        switch map.route(
            request.writeSet.participant.slot,
            traits,
            presence: { KeyPresence(distinctCount: 1, missingCount: 1) }
        )
        {
        case .here: return .unknown
        case .ask(let target): if let member = map.member(target) { return .departed([], to: member.id) }
        default: break
        }
        throw .later("its slot is moving")
    }

    /// Runs the commands of an intent, and applies the home's changes where their commands stand among them.
    private func run(_ commands: [ShardWork.Item], between changes: ArraySlice<ShardWork.Item>, _ session: Session) {
        var changes = changes
        runSubtransaction(commands, session) { next in
            while let (command, change) = changes.first, change.index < next?.index ?? .max {
                changes.removeFirst()
                apply(change, as: command)
            }
        }
    }

    private func apply(_ change: ShardCommand, as command: Command) {
        let mark = reply.mark
        call.database = change.database
        frame.beginChange(isQuiet: change.isQuiet)
        apply(command, change.words.arguments, .none)
        frame.endChange()
        if reply.firstByte(since: mark) == UInt8(ascii: "-") {
            host.log(
                "== CRITICAL == The change '\(command.name)' of a transaction across shards has failed",
                isWarning: true
            )
        }
        reply.rewind(to: mark)
        reply.hasNewError = false
    }

    private func at(time: Int64, _ body: () -> Void) {
        let (former, keyspaces) = (call.now, call.keyspaces.map { ($0, $0.now) })
        call.now = time
        for (keyspace, _) in keyspaces { keyspace.now = time }
        body()
        call.now = former
        for (keyspace, now) in keyspaces { keyspace.now = now }
    }

    // MARK: Abort

    func abort(_ id: TransactionID, _ session: Session) throws(StepError) -> StepAnswer {
        if session.gateway.readSet?.id == id { endReadSet(of: session) }
        guard let prepared = core.transactions.prepared(id) else { return .unknown }
        try lock(prepared.locks.partitions(of: core.partitions), session)
        if prepared.heldUnder == nil { try requireLog() }
        guard core.transactions.release(id, at: now) else { return .unknown }
        if prepared.heldUnder == nil { log(.release(id)) }
        resumeDeferred()
        return .done
    }

    /// Throws if no record may be logged now. Waiting would hold up the remote session's reads.
    func requireLog() throws(StepError) {
        try requirePrimary()
        if isHeldBack(.write) { throw .later("its writes are paused") }
    }
}
