// The steps of a home: decide, resolve and forget.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusTransactions

extension Executor {
    func decide(_ request: Step.Decide, _ session: Session) throws(StepError) -> StepAnswer {
        let work = try ShardWork(request.subtransaction, isHome: true, session, on: self)
        let writes = request.term != nil || work.commands.contains { $0.command.mayChangeAnything }
        let map = try admit(work, session, writes: writes)
        // The partitions stay locked, so no one can use the keys before the commands do.
        if obstacles.contains(.reserved), core.transactions.release(request.id, at: now) { resumeDeferred() }
        try waitForLocks(of: work, session, waits: request.waits)
        try checkWatches(of: request.subtransaction, session)
        guard call.now <= request.validUntil else { return .brokenWatch }
        try refuseIfFull(work, isOtherFull: request.isOutOfMemory)
        let exported = request.subtransaction.exports.reduce(0) { sum, name in
            sum + (withEntry(name) { $1.memoryUsage(of: $0) } ?? 0)
        }
        guard exported <= request.copyByteLimit else { return .tooLarge }

        let foreignKeys = request.subtransaction.transfers.isEmpty ? nil : ForeignKeys(request, ownKeys: work.keys)
        defer { foreignKeys.map(removeCopies) }
        if let foreignKeys { try placeCopies(of: foreignKeys) }
        if let term = request.term,
            let refusal = core.transactions.beginDecision(request.id, in: term, under: map, at: now)
        {
            return refusal
        }
        let time = call.now
        runSubtransaction(work.commands, session) { next in
            guard let foreignKeys, let next else { return }
            // The changes of the copies are found among the effects.
            (foreignKeys.commandIndex, call.isObserved) = (next.index, true)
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
        recordEffects()
        core.transactions.keep(decision, at: now)
        return .decided(decision)
    }

    func resolve(_ id: TransactionID, homeSlot: Int) throws(StepError) -> StepAnswer {
        let route = try requirePrimary().route(homeSlot, .write) { KeyPresence(distinctCount: 1, missingCount: 0) }
        return core.transactions.resolve(id, ownsHomeSlot: route == .here)
    }

    func forget(_ id: TransactionID, _ session: Session) throws(StepError) -> StepAnswer {
        // A pause begins with all partitions locked.
        try lock(.only(Int(id.number % UInt64(core.partitions.count))), session)
        try requireLog()
        guard core.transactions.forget(id) else { return .unknown }
        log(.forget(id))
        return .done
    }
}
