// A shard's part in a run of a pipeline. Its intent is an ordinary one, so `commit` and `Recovery` need no case for it.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

extension Participant {
    func take(_ step: RunStep) throws(StepError) -> StepAnswer {
        do {
            switch step {
            case .prepare(let request): return try prepare(run: request)
            case .shorten(let id, let end, let participant): return try shorten(id, to: end, as: participant)
            case .decide(let id, let term, let participants, let end):
                return try decide(run: id, in: term, for: participants, end: end)
            }
        } catch {
            // Other shards hold locks meanwhile. The commands can as well wait one by one, without locks.
            guard case .wait(let reason) = error, reason != .busy && reason != .disk || hasWaitedLong else {
                throw error
            }
            throw .later("it cannot run commands at once")
        }
    }

    private func prepare(run request: Step.Prepare) throws(StepError) -> StepAnswer {
        endReadSet()
        var work = try work(of: request.subtransaction.commands)
        try lock(work.partitions)
        var budget = RunBudget(shard, beside: table.runUsage)
        let cut = firstCut(of: work, within: &budget, under: try requirePrimary())
        if let cut { work = try self.work(of: work.subtransaction.commands.before(cut.end)) }
        // The home must be able to decide even without commands of its own.
        guard !work.statements.isEmpty || request.isHome else { return .prepared(upTo: cut) }
        let map = try admit(work, adding: .write)
        var intent = Intent(request, keys: work.keys, time: shard.unixTime, version: session.version)
        intent.shorten(to: work, as: request.participant)
        var prepared = run(
            intent,
            work,
            heldUnder: request.isHome ? map : nil,
            timeoutMilliseconds: request.timeoutMilliseconds
        )
        prepared.growthByteCount = budget.growthByteCount
        try require(table.prepare(prepared, for: session.sessionAddress, waits: false), waits: false)
        attempt = request.id
        // The home logs a record without effect, so that its vote proves that its replicas and its disk answer.
        if request.isHome { log(.release(request.id)) } else { log(intent: intent) }
        shard.confirmConditions()
        return .prepared(upTo: cut)
    }

    private func shorten(_ id: TransactionID, to end: Int, as participant: ParticipantID) throws(StepError)
        -> StepAnswer
    {
        guard let prepared = table.prepared(id), prepared.isRun, prepared.heldUnder == nil else { return .unknown }
        var intent = prepared.intent
        guard case let commands = intent.commands.before(end), !commands.isEmpty else { return try abort(id) }
        try lock(prepared.locks.partitions(of: shard.partitions))
        try requireLog()
        let work = try work(of: commands)
        intent.shorten(to: work, as: participant)
        var shorter = run(intent, work, heldUnder: nil, timeoutMilliseconds: Int(max(0, prepared.dueTime - shard.now)))
        (shorter.start, shorter.growthByteCount) = (prepared.start, prepared.growthByteCount)
        guard table.shorten(to: shorter, at: shard.now) else { return .unknown }
        // A later record of the same attempt replaces the earlier one.
        log(.intent(intent))
        shard.keysDidBecomeFree()
        return .done
    }

    private func decide(run id: TransactionID, in term: HomeTerm, for participants: [ParticipantID], end: Int)
        throws(StepError) -> StepAnswer
    {
        guard let prepared = table.prepared(id), prepared.isRun else { return .unknown }
        let statements = try shard.find(prepared.intent.commands.before(end), for: session)
        // A snapshot must not begin between the decision and its entry in the table, so one partition is the least.
        let partitions = prepared.locks.partitions(of: shard.partitions)
        let map = try admit(ShardWork(locking: partitions.isEmpty ? .only(0) : partitions), adding: .write)
        if let reason = shard.postponement(ofAdmitted: statements, writes: true) { throw .wait(reason) }
        guard table.prepared(id)?.heldUnder === map else { return .unknown }
        if let refusal = table.beginDecision(id, in: term, under: map, at: shard.now) { return refusal }
        table.release(id, at: shard.now)
        shard.keysDidBecomeFree()
        let time = shard.unixTime
        shard.holdMessagesOfCommit()
        shard.run(statements, for: session)
        let decision = CommitDecision(
            id,
            homeSlot: term.homeSlot,
            time: time,
            writeSets: participants.map(CommitDecision.WriteSet.init)
        )
        keep(decision)
        return .decided(decision)
    }

    private func work(of commands: [ShardCommand]) throws(StepError) -> ShardWork {
        try ShardWork(Subtransaction(commands: commands), isHome: false, session, shard)
    }

    private func run(_ intent: Intent, _ work: ShardWork, heldUnder map: SlotMap?, timeoutMilliseconds: Int)
        -> PreparedTransaction
    {
        var prepared = PreparedTransaction(
            intent,
            work.locks,
            heldUnder: map,
            at: shard.now,
            timeoutMilliseconds: timeoutMilliseconds
        )
        prepared.isRun = true
        prepared.byteCount = intent.commands.reduce(0) { $0 + RunBudget.byteCount(of: $1.words) }
        return prepared
    }

    /// Returns the first command that cannot be a part of the run. The partitions of all keys must be locked.
    private func firstCut(of work: ShardWork, within budget: inout RunBudget, under map: SlotMap) -> RunCut? {
        /// The end of each command's keys in the lock set.
        var keyEnds: [Int] = []
        keyEnds.reserveCapacity(work.statements.count)
        for statement in work.statements {
            let (command, arguments) = (statement.command, statement.words.arguments)
            guard command.fitsRun, case .none = shard.reach(of: command, arguments) else { break }
            var keys = (keyEnds.last ?? 0)..<(keyEnds.last ?? 0)
            command.forEachKey(in: arguments) { _ in keys = keys.lowerBound..<keys.upperBound + 1 }
            // One server would serve a blocked client before this command can take or see an earlier command's element.
            let overtakes =
                !command.flags.contains(.denyoom) && shard.hasWaitingClients(statement)
                && work.locks.hashes[..<keys.lowerBound].contains(where: work.locks.hashes[keys].contains)
            guard !overtakes, work.locks.keySlots[keys].allSatisfy(map.servesHere),
                budget.take(statement.words, on: work.locks.hashes[keys], shard.estimate(statement))
            else { break }
            keyEnds.append(keys.upperBound)
        }
        let obstacle = table.firstObstacle(toRunOn: work.locks, keyCount: keyEnds.last ?? 0, at: shard.now)
        let count = obstacle.flatMap { obstacle in keyEnds.firstIndex { $0 > obstacle.index } } ?? keyEnds.count
        guard count < work.statements.count else { return nil }
        return RunCut(end: work.subtransaction.commands[count].index, reason: obstacle?.reason ?? .unfit)
    }
}

extension [ShardCommand] {
    func before(_ end: Int) -> Self { last?.index ?? -1 < end ? self : Array(prefix { $0.index < end }) }
}
