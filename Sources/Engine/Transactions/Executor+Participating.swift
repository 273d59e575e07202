// The steps of a participant: reserve, finish and abort.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusPersistence
internal import ApusProtocol
internal import ApusTransactions

/// The keys of a transaction that only reads, between `reserve` and `finish`.
final class Observation {
    let id: TransactionID
    let work: ShardWork
    let watch: Watch
    let map: SlotMap

    init(_ id: TransactionID, _ work: ShardWork, _ watch: Watch, _ map: SlotMap) {
        (self.id, self.work, self.watch, self.map) = (id, work, watch, map)
    }
}

extension Executor {
    // MARK: Reserve

    func reserve(_ request: Step.Reserve, _ session: Session) throws(Setback) -> Answer {
        endObservation(of: session)
        let work = try ShardWork(request.share, isHome: request.isHome, session, on: self)
        let map = try admit(work, session, writes: request.mode == .promise)
        try refuseIfFull(work)
        // These look-ups remove expired keys, which the reservation would keep.
        try checkWatches(of: request.share, session)
        let loans = request.isHome ? [] : request.share.loans
        var vote = Answer.Vote()
        for loan in loans {
            let byteCount = withEntry(loan.key) { $1.memoryUsage(of: $0) }
            if loan.need == .value { vote.byteCount += byteCount ?? 0 }
        }
        guard vote.byteCount <= request.copyByteLimit else { return .tooLarge }
        if request.mode == .observe {
            try observe(work, as: request.id, under: map, session)
        } else {
            try hold(work, for: request, under: map, session)
        }
        vote.loans = loans.map(fill)
        vote.isOutOfMemory = !loans.isEmpty && isOutOfMemory
        for key in request.share.isWatched ? session.watchedKeys : [] {
            let expiry = withEntry(KeyName(key.bytes, in: key.database)) { entry, _ in entry.expiry ?? .max }
            vote.validUntil = min(vote.validUntil, expiry ?? .max)
        }
        return .vote(vote)
    }

    private func hold(_ work: ShardWork, for request: Step.Reserve, under map: SlotMap, _ session: Session)
        throws(Setback)
    {
        let intent = Intent(request, keys: work.keys, time: call.now, version: session.version)
        let isLogged = request.mode == .promise
        let reservation = Reservation(
            intent,
            work.footprint,
            heldUnder: isLogged ? nil : map,
            at: now,
            patience: request.patience
        )
        switch core.ledger.reserve(reservation, for: session.waiter, waits: request.waits) {
        case .admitted: break
        case .blocked: throw request.waits ? .wait(.conditions) : .answer(.conflict)
        case .closed: throw .later("its slot is moving")
        }
        session.gateway.attempt = request.id
        if isLogged { log(.intent(intent)) }
        confirmConditions()
    }

    private func observe(_ work: ShardWork, as id: TransactionID, under map: SlotMap, _ session: Session)
        throws(Setback)
    {
        try waitForReservations(of: work, session)
        let items = work.keys.map { name in
            Watch.Item(
                key: Watch.WatchedKey(database: name.database, bytes: name.bytes),
                partition: core.partitions.partition(ofSlot: name.slot),
                wasThere: withEntry(name) { _, _ in } != nil
            )
        }
        let watch = Watch(items: items)
        register(watch)
        session.gateway.observation = Observation(id, work, watch, map)
    }

    func endObservation(of session: Session) {
        if let observation = session.gateway.observation.take() { unlist(.watch(observation.watch)) }
    }

    func waitForReservations(of work: ShardWork, _ session: Session, waits: Bool = true) throws(Setback) {
        guard obstacles.contains(.reserved),
            !core.ledger.admit(work.footprint, for: session.waiter, waits: waits, at: now)
        else { return }
        throw waits ? .wait(.conditions) : .answer(.conflict)
    }

    private func fill(_ loan: Loan) -> Loan {
        var loan = loan
        loan.content =
            withEntry(loan.key) { entry, keyspace -> KeyContent? in
                switch loan.need {
                case .value: return content(of: entry, in: keyspace)
                case .listToFill where entry.type == .list, .setToFill where entry.type == .set: return nil
                default: return KeyContent(payload: [], expiry: entry.expiry)
                }
            } ?? nil
        return loan
    }

    // MARK: Finish

    func finish(_ request: Step.Finish, _ session: Session) throws(Setback) -> Answer {
        if let observation = session.gateway.observation, observation.id == request.id {
            return try finish(observation, session)
        }
        let seat = request.order.seat
        let reservation = core.ledger.reservation(request.id).flatMap { $0.intent.seat == seat ? $0 : nil }
        // With the partition of the seat, no one finds an intent gone whose changes are not in the log yet.
        var partitions = reservation?.footprint.partitions(of: core.partitions) ?? .none
        partitions.insert(core.partitions.partition(ofSlot: seat.slot))
        try lock(partitions, session)
        let map = try requirePrimary()
        guard let reservation else {
            // The former primary or the file may have brought the intent meanwhile.
            if core.ledger.reservation(request.id)?.intent.seat == seat { throw .wait(.busy) }
            return try answerWithoutIntent(request, by: map)
        }
        try waitForPause(of: reservation.heldUnder == nil ? .write : .readonly)
        let commands = try find(reservation.intent.commands, session)
        let changes = try find(request.order.changes, session)
        // Only a command on the whole shard can meet keys that a long command has borrowed since.
        if obstacles.contains(.inTransit),
            commands.contains(where: { touchesTransit($0.command, $0.item.words.arguments) })
        {
            throw .wait(.busy)
        }
        guard core.ledger.release(request.id, at: now) else { return try answerWithoutIntent(request, by: map) }
        resumeDeferred()
        guard reservation.heldUnder ?? map === map else { return .unknown }
        if reservation.heldUnder == nil { log(.release(request.id)) }
        let start = reply.mark
        reply.version = reservation.intent.version
        // Another node's clock must not make keys expire that were there at `reserve`, or are by the own clock.
        at(time: min(max(request.time, reservation.intent.time), call.now)) {
            run(commands, between: changes[...], session)
        }
        reply.version = session.version
        if !request.isForClient, !reply.hasOverflowed {
            core.ledger.keep(replies: reply.bytes(since: start).array, of: request.id, seat, at: now)
            reply.rewind(to: start)
        }
        return .done
    }

    private func finish(_ observation: Observation, _ session: Session) throws(Setback) -> Answer {
        try lock(observation.work.partitions, session)
        if obstacleToSteps == nil, slotMap === observation.map {
            _ = try admit(observation.work, session, writes: false)
            try waitForReservations(of: observation.work, session)
        }
        let isIntact =
            obstacleToSteps == nil && slotMap === observation.map && !observation.watch.isBroken
            && !hasExpired(observation.watch)
        endObservation(of: session)
        guard isIntact else { return .unknown }
        runShare(observation.work.commands, session) { _ in }
        return .done
    }

    private func answerWithoutIntent(_ request: Step.Finish, by map: SlotMap) throws(Setback) -> Answer {
        if let replies = core.ledger.keptReplies(of: request.id, request.order.seat), request.isForClient {
            replies.withBytes(reply.append)
            return .done
        }
        let traits: RequestTraits = request.isAsking ? [.write, .asking] : .write
        switch map.route(request.order.seat.slot, traits, presence: { KeyPresence(distinctCount: 1, missingCount: 1) })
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
        runShare(commands, session) { next in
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

    func abort(_ id: TransactionID, _ session: Session) throws(Setback) -> Answer {
        if session.gateway.observation?.id == id { endObservation(of: session) }
        guard let reservation = core.ledger.reservation(id) else { return .unknown }
        try lock(reservation.footprint.partitions(of: core.partitions), session)
        if reservation.heldUnder == nil { try requireLog() }
        guard core.ledger.release(id, at: now) else { return .unknown }
        if reservation.heldUnder == nil { log(.release(id)) }
        resumeDeferred()
        return .done
    }

    /// Throws if no record may be logged now. Waiting would hold up the remote session's reads.
    func requireLog() throws(Setback) {
        try requirePrimary()
        if isHeldBack(.write) { throw .later("its writes are paused") }
    }
}
