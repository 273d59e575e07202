// Runs and records the work of a request that is no command.

internal import ApusCommands
internal import ApusKeyspace
package import ApusProtocol

extension ShardAccess {
    /// Treats `body` like the body of EXEC: records its changes together, and serves the clients that wait for them.
    ///
    /// - Parameter body: writes the reply, or changes nothing and returns why the request must be tried again.
    package func perform(_ request: Arguments, for session: Session, _ body: () -> Postponement?) -> Interruption? {
        executor.settle()
        let mark = reply.mark
        executor.frame.beginReply(at: mark)
        let postponement = executor.call.countingReads(!session.obstacles.contains(.repeatsReads), body)
        if executor.frame.isInBatch { executor.standby.endBatch() }
        executor.call.restore(TransactionCommands.exec, request)
        if let postponement {
            assert(executor.frame.commitMessages == nil, "a step that has begun to commit does not wait")
            reply.rewind(to: mark)
            // A look-up may have removed an expired key that clients wait for.
            if executor.call.mustHandleWaits { executor.serveReady() }
            return .postponed(postponement)
        }
        executor.recordEffects()
        if executor.frame.commitMessages != nil { executor.broker.concludeCommit() }
        session.lastCommand = TransactionCommands.exec
        if executor.attend(session, since: mark, ticks: 0) { return .suspended }
        return session.obstacles.contains(.killed) ? .closes : nil
    }

    /// Lets `body` run commands between those of a file, with all partitions. Keys expire meanwhile, as on a primary.
    package func replay(as session: Session, _ body: () -> Void) {
        executor.origin = .file
        executor.begin(session)
        executor.withPartitions(partitions.all) {
            for keyspace in executor.call.keyspaces { keyspace.lazyExpiry = .remove }
            body()
            if executor.frame.isInBatch { executor.standby.endBatch() }
            executor.applyExpiryMode()
        }
        executor.end()
        executor.origin = .client
        reply.clear()
    }

    /// Holds the messages and key events of the rest of `perform` until its changes are safe.
    package func holdMessagesOfCommit(isRecovering: Bool = false) {
        assert(executor.frame.commitMessages == nil)
        (executor.frame.commitMessages, executor.frame.isRecoveringCommit) = ([], isRecovering)
    }

    /// Whether the commit so far has no message or event, and would make the same changes if it had to run again.
    package var isCommitRepeatable: Bool {
        executor.frame.commitMessages?.isEmpty == true && executor.call.effects?.areRepeatable == true
    }

    /// Makes the reply wait for the write quorum.
    package func noteUseOfData() { executor.frame.dataUse = .certain }

    /// Whether a step of this run has used keys of a cache.
    package var hasUsedCaches: Bool { executor.frame.cacheUse.hasUsedCaches }

    /// Lets a reply that waits for the write quorum wait for the changes of caches, too.
    package func noteUseOfCaches() { executor.frame.cacheUse.note([.data, .caches]) }

    /// Runs admitted commands as one transaction, and writes their replies as one array.
    ///
    /// - Parameter before: called with the index of each command before it runs, and with nil after the last.
    package func run(_ statements: [Statement], for session: Session, before: (Int?) -> Void = { _ in }) {
        func select(_ database: Int) {
            executor.call.database = database
            session.database = database
        }
        let database = session.database
        executor.frame.enterTransaction()
        reply.array(statements.count)
        for (index, statement) in statements.enumerated() {
            before(index)
            // An overlay finds the changes of its keys among the effects.
            if executor.frame.overlay != nil { executor.call.isObserved = true }
            select(statement.database)
            executor.performInside(statement.command, statement.words.arguments, session)
            _ = executor.frame.takePauseRequest()
        }
        before(nil)
        if executor.frame.isInBatch { executor.standby.concludeBatch() }
        executor.frame.leaveTransaction()
        select(database)
    }

    /// Lets the scripts of `body` see the present state of the node, and that of the memory at their admission.
    package func withFixedLimits(for session: Session, isOutOfMemory: Bool, _ body: () -> Void) {
        executor.admission.withFixedLimits(for: session, isOutOfMemory: isOutOfMemory, body)
    }

    /// Returns false, and leaves no trace, if a script of `body` tries to write.
    package func runRefusingWrites(with refusal: CommandRefusal, for session: Session, _ body: () -> Void) -> Bool {
        executor.admission.runRefusingWrites(with: refusal, for: session, body)
    }

    /// Applies a change that another node has recorded, within `run`. It has no reply.
    ///
    /// - Parameter isQuiet: whether that node has published its events.
    package func apply(_ change: Statement, isQuiet: Bool) {
        assert(executor.isInTransaction)
        let mark = reply.mark
        executor.call.database = change.database
        executor.frame.tentative?.protectKeys(of: change.command, change.words.arguments)
        executor.frame.beginChange(isQuiet: isQuiet)
        executor.apply(change.command, change.words.arguments, .none)
        executor.frame.endChange()
        if reply.firstByte(since: mark) == UInt8(ascii: "-") {
            if executor.frame.isInBatch {
                executor.logger.noteFailedChange((name: change.command.name, reply: reply.bytes(since: mark).text))
            }
            executor.report(
                "== CRITICAL == The change '\(change.command.name)' of a transaction across shards has failed"
            )
        }
        reply.rewind(to: mark)
        reply.hasNewError = false
    }

    /// Lets the commands of `body` see another Unix time.
    package func withTime(_ time: Int64, _ body: () -> Void) {
        let call = executor.call
        let (former, keyspaces) = (call.now, call.keyspaces.map { ($0, $0.now) })
        call.now = time
        for (keyspace, _) in keyspaces { keyspace.now = time }
        body()
        call.now = former
        for (keyspace, now) in keyspaces { keyspace.now = now }
    }

    package func beginOverlay(_ overlay: any KeyOverlay) {
        assert(executor.frame.overlay == nil)
        executor.frame.overlay = overlay
        if executor.call.effects == nil {
            executor.call.effects = Effects(substitutes: executor.core.table.substitutes)
        }
    }

    package func endOverlay() {
        executor.frame.overlay = nil
        if executor.recorder == nil, executor.frame.tentative == nil { executor.call.effects = nil }
    }

    /// Adds a record for `KeyGuard.replay` to the changes. It travels in a PING, which Redis and Valkey ignore.
    package func log(_ record: @autoclosure () -> [UInt8]) {
        guard executor.recorder != nil, let effects = executor.call.effects else { return }
        record().withBytes { effects.add("PING", $0, in: executor.call.database) }
    }

    /// Passes the changes so far to the replicas and the append-only file, as one unit.
    package func recordChanges() { executor.recordEffects() }
}
