// The steps of a home: decide, resolve and forget.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusTransactions

extension Executor {
    func decide(_ request: Step.Decide, _ session: Session) throws(Setback) -> Answer {
        let work = try ShardWork(request.share, isHome: true, session, on: self)
        let writes = request.term != nil || work.commands.contains { $0.command.mayChangeAnything }
        let map = try admit(work, session, writes: writes)
        // The partitions stay locked, so no one can use the keys before the commands do.
        if obstacles.contains(.reserved), core.ledger.release(request.id, at: now) { resumeDeferred() }
        try waitForReservations(of: work, session, waits: request.waits)
        try checkWatches(of: request.share, session)
        guard call.now <= request.validUntil else { return .brokenWatch }
        try refuseIfFull(work, isOtherFull: request.isOutOfMemory)
        let exported = request.share.exports.reduce(0) { sum, name in
            sum + (withEntry(name) { $1.memoryUsage(of: $0) } ?? 0)
        }
        guard exported <= request.copyByteLimit else { return .tooLarge }

        let borrowing = request.share.loans.isEmpty ? nil : Borrowing(request, ownKeys: work.keys)
        defer { borrowing.map(removeCopies) }
        if let borrowing { try placeCopies(of: borrowing) }
        if let term = request.term, let refusal = core.ledger.beginDecision(request.id, in: term, under: map, at: now) {
            return refusal
        }
        let time = call.now
        runShare(work.commands, session) { next in
            guard let borrowing, let next else { return }
            // The changes of the copies are found among the effects.
            (borrowing.commandIndex, call.isObserved) = (next.index, true)
        }
        let orders = borrowing?.orders ?? request.seats.map(Decision.Order.init)
        let decision = Decision(request.id, homeSlot: request.term?.homeSlot ?? 0, time: time, orders: orders)
        guard request.term != nil else { return .decided(decision) }
        log(.decision(decision))
        recordEffects()
        core.ledger.keep(decision, at: now)
        return .decided(decision)
    }

    func resolve(_ id: TransactionID, homeSlot: Int) throws(Setback) -> Answer {
        let route = try requirePrimary().route(homeSlot, .write) { KeyPresence(distinctCount: 1, missingCount: 0) }
        return core.ledger.resolve(id, ownsHomeSlot: route == .here)
    }

    func forget(_ id: TransactionID, _ session: Session) throws(Setback) -> Answer {
        // A pause begins with all partitions locked.
        try lock(.only(Int(id.number % UInt64(core.partitions.count))), session)
        try requireLog()
        guard core.ledger.forget(id) else { return .unknown }
        log(.forget(id))
        return .done
    }
}
