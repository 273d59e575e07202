// The steps of a home: decide, resolve and forget.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

extension Participant {
    func decide(_ request: Step.Decide) throws(StepError) -> StepAnswer {
        let work = try ShardWork(request.subtransaction, isHome: true, session, shard)
        var flags: CommandFlags = request.term == nil ? [] : .write
        // One server would refuse the whole, and not only the script.
        if request.options.contains(.needsMemory), work.flags.isSuperset(of: [.runsScript, .mayReplicate]) {
            flags.insert(.denyoom)
        }
        let map = try admit(work, adding: flags, isOtherFull: request.isOutOfMemory)
        let isOutOfMemory = request.isOutOfMemory || shard.isOutOfMemory
        // The partitions stay locked, so no one can use the keys before the commands do.
        if table.isActive, table.release(request.id, at: shard.now) { shard.keysDidBecomeFree() }
        try waitForLocks(of: work, waits: request.waits)
        try checkWatches(of: request.subtransaction)
        guard shard.unixTime <= request.validUntil else { return .brokenWatch }
        try requirePortable(request.subtransaction.exports)
        guard byteCount(of: request.subtransaction.exports) <= request.copyByteLimit else { return .tooLarge }

        let foreignKeys =
            request.subtransaction.transfers.isEmpty
            ? nil
            : ForeignKeys(
                request.subtransaction.transfers,
                of: request.id,
                participants: request.participants,
                ownKeys: work.keys,
                shard
            )
        defer { foreignKeys?.removeCopies() }
        try foreignKeys?.placeCopies()
        if let term = request.term,
            let refusal = table.beginDecision(request.id, in: term, under: map, at: shard.now)
        {
            return refusal
        }
        let time = shard.unixTime
        if request.term != nil { shard.holdMessagesOfCommit() }
        try run(work, for: request, on: foreignKeys, isOutOfMemory: isOutOfMemory)
        let writeSets = foreignKeys?.writeSets ?? request.participants.map(CommitDecision.WriteSet.init)
        let decision = CommitDecision(
            request.id,
            homeSlot: request.term?.homeSlot ?? 0,
            time: time,
            writeSets: writeSets
        )
        if request.term != nil { keep(decision) }
        return .decided(decision)
    }

    /// Logs a decision together with the changes of the home.
    func keep(_ decision: CommitDecision) {
        log(.decision(decision))
        shard.recordChanges()
        table.keep(decision, at: shard.now)
    }

    /// Throws only for a request without a term, which binds no participant.
    private func run(_ work: ShardWork, for request: Step.Decide, on foreignKeys: ForeignKeys?, isOutOfMemory: Bool)
        throws(StepError)
    {
        func runCommands() {
            shard.run(work.statements, for: session) { next in
                if let next { foreignKeys?.commandIndex = request.subtransaction.commands[next].index }
            }
        }
        let refusal =
            request.options.contains(.forbidsWrites)
            ? CommandRefusal(.wrongContext, "ERR Another shard refuses writes") : shard.refusalOfWrites(for: session)
        guard let refusal, request.term == nil else {
            return shard.withFixedLimits(for: session, isOutOfMemory: isOutOfMemory, runCommands)
        }
        guard !work.flags.contains(.write), shard.runRefusingWrites(with: refusal, for: session, runCommands) else {
            throw .refused(refusal)
        }
    }

    func resolve(_ id: TransactionID, homeSlot: Int) throws(StepError) -> StepAnswer {
        let route = try requirePrimary().route(homeSlot, .write) { KeyPresence(distinctCount: 1, missingCount: 0) }
        let answer = table.resolve(id, ownsHomeSlot: route == .here)
        if case .decided = answer { try requireDisk() }
        return answer
    }

    func forget(_ id: TransactionID) throws(StepError) -> StepAnswer {
        // A pause begins with all partitions locked.
        try lock(.only(Int(id.number % UInt64(shard.partitions.count))))
        try requireLog()
        guard table.forget(id) else { return .unknown }
        log(.forget(id))
        return .done
    }
}
