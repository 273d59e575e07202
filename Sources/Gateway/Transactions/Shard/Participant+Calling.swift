// Runs the calls of a script across shards: locks their keys, and keeps their changes as drafts.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol

extension Participant {
    private static let batchByteLimit = 4 << 20

    func take(_ step: TentativeStep) throws(StepError) -> StepAnswer {
        switch step.action {
        case .call(let call): return try perform(call, step)
        case .vote(let participant, let homeSlot): return try vote(as: participant, homeSlot: homeSlot, step)
        case .decide(let term, let participants): return try decide(in: term, for: participants, step)
        case .renew(let busyText):
            table.renew(step.id, until: shard.now + Int64(step.timeoutMilliseconds), busyText: busyText, at: shard.now)
            return .done
        case .run(let call): return try runWithoutKeys(call, step)
        case .source(let item):
            let statement = try shard.find([item], for: session)[0]
            guard let source = shard.source(for: statement.command, statement.words.arguments) else { return .done }
            shard.reply.array(1)
            source.withBytes(shard.reply.bulk)
            return .done
        }
    }

    /// Frees the drafts. The locks are the transaction table's.
    func closeAttempt() {
        guard let open = openAttempt.take() else { return }
        if shard.hasLocked(open.partitions) {
            open.drafts.free()
        } else {
            table.freeLater(open.drafts, in: open.partitions)
        }
    }

    /// Throws if this node has given up the attempt, or lacks some of its calls.
    func requireAttempt(of step: TentativeStep) throws(StepError) -> OpenAttempt {
        guard let open = openAttempt, open.id == step.id, open.callCount == step.callCount else {
            throw .answer(.unknown)
        }
        return open
    }

    private func perform(_ call: TentativeCall, _ step: TentativeStep) throws(StepError) -> StepAnswer {
        if step.callCount == 0, openAttempt?.id != step.id {
            closeAttempt()
            openAttempt = OpenAttempt(step.id)
        }
        let open = try requireAttempt(of: step)
        let work = try firstWork(of: call, sourceSlots: open.drafts.sourceSlots)
        let changes = try shard.find(call.changes, for: session)
        guard call.lookups.isEmpty || shard.mayReadAllKeys(session) else {
            return .refused("ERR BY and GET options of SORT denied due to insufficient ACL permissions.")
        }
        let map = try admit(work, adding: changes.isEmpty ? [] : .write)
        // The next attempt has a time after the pause.
        if hasMetPause, work.statements.contains(where: { $0.command.traits.contains(.usesClock) }) { return .unknown }
        if call.options.contains(.needsMemory), shard.isOutOfMemory { return .outOfMemory }
        if call.options.contains(.needsMemory), let full = shard.fullDatabase(among: work.statements, for: session) {
            return map.supports(.databaseLimits) ? .fullDatabase(full.database, limit: full.byteCount) : .outOfMemory
        }
        try checkCursor(of: work, by: map)
        try checkWatches(of: call.subtransaction)
        try hold(work, for: open, step, under: map, waits: call.options.contains(.waits))

        var outcome = Result<CallResult, StepError>.failure(.answer(.unknown))
        let hasCopies = call.options.contains(.hasCopies)
        let context = CallContext(call, step)
        shard.withContext(context) {
            let messages = shard.withDrafts(
                open.drafts,
                of: work.keys + open.companions(in: work.locks.wholeSlots, shard),
                foreignKeys: hasCopies ? Set(call.subtransaction.transfers.map(\.key)) : [],
                takeEffect: { open.record($1, in: $0, for: call.readers) },
                { outcome = Result { () throws(StepError) in try run(work, changes, of: call, step.id) } }
            )
            open.record(messages ?? [])
        }
        // The intent must name the companions that the call has changed.
        _ = open.companions(in: work.locks.wholeSlots, shard)
        table.note(byteCount: open.byteCount, of: open.id)
        guard open.byteCount <= shard.scriptByteLimit || !call.options.contains(.isLimited) else {
            return .refused(
                "ERR The changes of a script across shards exceed 'script-memory-limit'. Nothing has changed"
            )
        }
        var result = try outcome.get()
        for name in context.patternValues?.missing ?? [] {
            result.lookups.append(
                PatternLookup(key: KeyName(name.key, in: work.statements[0].database), field: name.field)
            )
        }
        (result.hasChanges, result.hasMessages) = (open.hasChanges, open.hasMessages)
        open.callCount += 1
        return .ran(result)
    }

    /// Cuts a batch after the command with which it has read or thawed too much for one step.
    private func firstWork(of call: TentativeCall, sourceSlots: Set<Int>) throws(StepError) -> ShardWork {
        let work = try ShardWork(call, session, shard, sourceSlots: sourceSlots)
        // `admit` tells why the partitions are not free.
        guard call.options.contains(.isBatch), shard.lock(work.partitions, for: session) else { return work }
        var byteCount = 0
        let last = work.statements.dropLast().firstIndex {
            let estimate = shard.estimate($0)
            byteCount += (estimate.valueByteCount ?? 0) + estimate.repeatedGrowthByteCount
            return byteCount > Self.batchByteLimit
        }
        guard let last else { return work }
        var shorter = call
        shorter.subtransaction.commands.removeSubrange((last + 1)...)
        return try ShardWork(shorter, session, shard, sourceSlots: sourceSlots)
    }

    private func hold(_ work: ShardWork, for open: OpenAttempt, _ step: TentativeStep, under map: SlotMap, waits: Bool)
        throws(StepError)
    {
        if open.callCount == 0 {
            var prepared = PreparedTransaction(
                // The vote replaces this empty intent.
                Intent(of: open, as: ParticipantID(part: 0, slot: 0), homeSlot: 0, time: 0),
                work.locks,
                heldUnder: map,
                at: shard.now,
                timeoutMilliseconds: step.timeoutMilliseconds
            )
            prepared.isTentative = true
            try require(table.prepare(prepared, for: session.sessionAddress, waits: waits), waits: waits)
            attempt = step.id
            shard.confirmConditions()
        } else {
            try extendLocks(by: open.lacking(work.locks), step, under: map)
        }
        let time = step.time / 1000
        let isConsistent = open.didLock(work, at: time, shard)
        if open.coversShard { table.delayExpiry(from: time, for: step.id) }
        // The next attempt takes its time after it has locked the key.
        guard isConsistent || waits else { throw .answer(.conflict) }
    }

    /// Throws unless the attempt has kept its locks all the time, and gets the added ones.
    func extendLocks(by added: LockSet, _ step: TentativeStep, under map: SlotMap) throws(StepError) {
        let dueTime = shard.now + Int64(step.timeoutMilliseconds)
        guard let result = table.extend(step.id, by: added, under: map, until: dueTime, at: shard.now) else {
            throw .answer(.unknown)
        }
        try require(result, waits: false)
    }

    /// The drafts of all keys are in place.
    private func run(_ work: ShardWork, _ changes: [Statement], of call: TentativeCall, _ id: TransactionID)
        throws(StepError) -> CallResult
    {
        var result = CallResult()
        let (subtransaction, hasCopies) = (call.subtransaction, call.options.contains(.hasCopies))
        if work.keys.contains(where: shard.hasExpired) {
            let mark = shard.reply.mark
            shard.run([], for: session) { _ in work.keys.forEach(removeIfExpired) }
            shard.reply.rewind(to: mark)
        }
        try requirePortable(subtransaction.exports)
        if !hasCopies, !subtransaction.transfers.isEmpty {
            try requirePortable(subtransaction.transfers.map(\.key))
            result.copies.byteCount = byteCount(of: subtransaction.transfers.filter { $0.need == .value }.map(\.key))
            // Otherwise the entry node tries this shard as the place of the command.
            if result.copies.byteCount <= call.copyByteLimit {
                result.copies.transfers = subtransaction.transfers.map(fill)
            }
        }
        guard byteCount(of: subtransaction.exports) <= call.copyByteLimit else { throw .answer(.tooLarge) }
        for var lookup in call.options.contains(.sorts) ? [] : call.lookups {
            lookup.value = shard.value(of: lookup.name, in: lookup.key.database)
            result.lookups.append(lookup)
        }
        let foreignKeys = hasCopies ? ForeignKeys(subtransaction.transfers, of: id, shard) : nil
        defer { foreignKeys?.removeCopies() }
        try foreignKeys?.placeCopies()
        var (mark, mayHaveExpired) = (shard.reply.mark, false)
        shard.run(work.statements, for: session) { next in
            if let next, next > 0, call.options.contains(.isBatch) {
                dropReply(since: mark)
                mayHaveExpired = mayHaveExpired || work.statements[next - 1].command.traits.contains(.usesClock)
                if mayHaveExpired {
                    work.statements[next].keys(of: shard.partitions.databaseCount).forEach(removeIfExpired)
                }
            }
            mark = shard.reply.mark
            guard next == nil else { return }
            for (item, change) in zip(call.changes, changes) { shard.apply(change, isQuiet: item.isQuiet) }
        }
        result.writeSets = foreignKeys?.writeSets ?? []
        return result
    }

    private func dropReply(since mark: Int) {
        guard !shard.reply.hasOverflowed, !shard.reply.bytes(since: mark).isError else { return }
        shard.reply.rewind(to: mark)
        shard.reply.null()
    }

    /// A lock keeps its key alive, also if an earlier call has given it an expiry in the past.
    private func removeIfExpired(_ key: KeyName) {
        guard shard.hasExpired(key), case let words = ShardCommand(removing: key).words,
            let removal = shard.command(recordedAs: words.arguments)
        else { return }
        shard.apply(Statement(removal, words, in: key.database), isQuiet: true)
    }

    /// Throws if a SCAN has finished this node's part of a slot that moves key by key.
    private func checkCursor(of work: ShardWork, by map: SlotMap) throws(StepError) {
        guard let scan = work.statements.first, scan.command.routing == .cursor else { return }
        let cursor = PortableCursor(
            scan.words.arguments[scan.command.cursorPosition],
            databaseSlot: shard.placement.slot(ofDatabase: scan.database)
        )
        guard cursor.isAtTarget, let target = map.migrationTarget(of: cursor.slot).flatMap(map.member) else { return }
        throw .answer(.departed([], to: target.id))
    }

    private func runWithoutKeys(_ call: TentativeCall, _ step: TentativeStep) throws(StepError) -> StepAnswer {
        let work = try ShardWork(call.subtransaction, isHome: false, session, shard)
        guard work.locks.isEmpty || !work.flags.contains(.write) else {
            return .refused("ERR A script across shards cannot undo this command")
        }
        // A probe asks whether this node would take a write.
        if !call.subtransaction.checks.isEmpty { try requirePrimary() }
        switch shard.admit(work.part(adding: []), in: work.partitions, for: session, isOtherFull: false, confirm: {}) {
        case .run, .runUnlocked: break
        case .postpone(let reason): throw .wait(reason)
        case .refuse(let refusal): throw .refused(refusal)
        }
        shard.withContext(CallContext(call, step)) { shard.run(work.statements, for: session) }
        return .done
    }
}

extension CallContext {
    fileprivate init(_ call: TentativeCall, _ step: TentativeStep) {
        let options = call.options
        self.init(
            time: step.time,
            version: options.contains(.usesRESP3) ? 3 : 2,
            isInScript: options.contains(.isInScript)
        )
        mayAskShards = options.contains(.mayAskShards)
        guard options.contains(.sorts) else { return }
        patternValues = PatternValues(Dictionary(call.lookups.map { ($0.name, $0.value) }) { first, _ in first })
    }
}
