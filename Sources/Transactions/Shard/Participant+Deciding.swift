// The steps of a home: decide, resolve and forget.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

extension Participant {
    func decide(_ request: Step.Decide) throws(StepError) -> StepAnswer {
        let work = try ShardWork(request.subtransaction, isHome: true, session, shard)
        let map = try admit(work, logs: request.term != nil, isOtherFull: request.isOutOfMemory)
        // The partitions stay locked, so no one can use the keys before the commands do.
        if table.isActive, table.release(request.id, at: shard.now) { shard.keysDidBecomeFree() }
        try waitForLocks(of: work, waits: request.waits)
        try checkWatches(of: request.subtransaction)
        guard shard.unixTime <= request.validUntil else { return .brokenWatch }
        let exported = request.subtransaction.exports.reduce(0) { sum, name in
            sum + (shard.withEntry(name) { $1.memoryUsage(of: $0) } ?? 0)
        }
        guard exported <= request.copyByteLimit else { return .tooLarge }

        let foreignKeys =
            request.subtransaction.transfers.isEmpty ? nil : ForeignKeys(request, ownKeys: work.keys, shard)
        defer { foreignKeys?.removeCopies() }
        try foreignKeys?.placeCopies()
        if let term = request.term,
            let refusal = table.beginDecision(request.id, in: term, under: map, at: shard.now)
        {
            return refusal
        }
        let time = shard.unixTime
        shard.run(work.statements, for: session) { next in
            if let next { foreignKeys?.commandIndex = request.subtransaction.commands[next].index }
        }
        let writeSets = foreignKeys?.writeSets ?? request.participants.map(CommitDecision.WriteSet.init)
        let decision = CommitDecision(
            request.id,
            homeSlot: request.term?.homeSlot ?? 0,
            time: time,
            writeSets: writeSets
        )
        guard request.term != nil else { return .decided(decision) }
        log(.decision(decision))
        shard.recordChanges()
        table.keep(decision, at: shard.now)
        return .decided(decision)
    }

    func resolve(_ id: TransactionID, homeSlot: Int) throws(StepError) -> StepAnswer {
        let route = try requirePrimary().route(homeSlot, .write) { KeyPresence(distinctCount: 1, missingCount: 0) }
        return table.resolve(id, ownsHomeSlot: route == .here)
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
