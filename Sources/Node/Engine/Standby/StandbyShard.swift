// Keeps a shard's `StandbyRecord`, and runs a batch as a replica runs the stream of its primary.

internal import ApusCluster
internal import ApusCommands
package import ApusConfiguration
internal import ApusKeyspace
internal import ApusProtocol
internal import Synchronization

/// Thread: the worker's. All partitions must be locked, unless a function says otherwise.
package struct StandbyShard {
    let executor: Executor

    // MARK: The record

    package func adopt(_ configuration: Configuration) {
        changeMode {
            ($0.hasSource, $0.sharesSettings) = (!configuration.standby.url.isEmpty, configuration.sharesSettings)
        }
    }

    /// Adopts the record of data that replace the present ones.
    package func adopt(_ record: StandbyRecord) {
        executor.core.standbyCell.withLock { $0 = record }
        changeMode { $0.role = record.role }
    }

    /// Adopts and logs a record.
    package func keep(_ record: StandbyRecord) {
        ShardAccess(executor).log(record.encoded)
        adopt(record)
    }

    /// Applies a record of the primary, of a file, or of the source of a slot migration.
    func follow(record bytes: Bytes) throws(CommandError) {
        guard let record = try? StandbyRecord(bytes) else { throw .text("ERR The record of a standby cannot be read") }
        // A target with slots takes part in each batch itself.
        guard
            executor.origin.importMap == nil
                || executor.adopted.publishedSlotMap?.hasSlots == false
                    && record.serial > executor.core.standbyRecord.serial
        else { return }
        executor.call.propagate("PING", bytes)
        adopt(record)
    }

    /// Called before a primary gets a slot key by key, which brings no record. One partition must be locked.
    package func join() {
        guard executor.slotMap?.hasSlots == false, executor.adopted.standby.isOn else { return }
        keep(StandbyRecord(.joining))
        executor.recordEffects()
    }

    /// A move key by key must take the expired keys along, because a later change of the source may need them. Returns
    /// whether the locked partitions show them until `restoreExpiryMode`.
    @inline(never)
    func showExpiredKeys(to command: Command, of session: Session) -> Bool {
        let isOfMove = if case .slot = command.scope { true } else { session.movesKeys(with: command) }
        guard isOfMove, executor.adopted.standby.isOn, !executor.isReplaying else { return false }
        for keyspace in executor.call.hold.all { keyspace.lazyExpiry = .ignore }
        return true
    }

    private func changeMode(_ change: (inout StandbyMode) -> Void) {
        let (core, former) = (executor.core, executor.core.conditions.current.standby)
        var mode = former
        change(&mode)
        guard mode != former else { return }
        core.conditions.change { [mode] in $0.standby = mode }
        executor.confirmConditions()
        if mode.sendsClientsAway(after: former) { core.sendClientsToLeader() }
        guard mode.isOn != former.isOn else { return }
        if !executor.origin.seesExpiredKeys { executor.restoreExpiryMode() }
        core.post(.perform { $0.applyExpiryModeEverywhere() }, to: 0)
    }

    // MARK: Batches

    /// Lets the commands see expired keys, and pass the limits for clients, until the running transaction or step ends.
    ///
    /// - Parameter record: the shard gets it then.
    package func beginBatch(leadingTo record: StandbyRecord? = nil) {
        if !exchange(&executor.frame.isInBatch, with: true) { _ = executor.logger.takeFailedChange() }
        if let record { executor.core.nextStandbyRecord.withLock { $0 = record } }
        for keyspace in executor.call.hold.all { keyspace.lazyExpiry = .ignore }
    }

    /// Logs the record together with the changes.
    @inline(never)
    func concludeBatch() {
        guard var record = executor.core.nextStandbyRecord.withLock({ $0.take() }) else { return }
        if let failed = executor.logger.takeFailedChange() {
            record.fault =
                "\(failed.name.uppercased()): \(failed.reply.dropFirst().prefix { !$0.isNewline }.prefix(300))"
        }
        keep(record)
    }

    @inline(never)
    func endBatch() {
        concludeBatch()
        executor.frame.isInBatch = false
        executor.restoreExpiryMode()
    }
}

extension Executor {
    package var standby: StandbyShard { StandbyShard(executor: self) }
    package var standbyMode: StandbyMode { adopted.standby }
}

extension Core {
    package var standbyRecord: StandbyRecord { standbyCell.withLock { $0 } }

    /// Thread: any.
    package func sendClientsToLeader() {
        for worker in 0..<workerCount { post(.perform { $0.host.sendClientsToLeader() }, to: worker) }
    }
}

extension ShardAccess {
    /// Called before an intent is committed. It may belong to a batch, whichever session completes it.
    package func willCommit(_ statements: [Statement]) {
        if executor.adopted.standby.isOn || statements.first?.command.traits.contains(.beginsBatch) == true {
            executor.standby.beginBatch()
        }
    }
}

extension Session {
    /// Gives the session all rights, and lets it run batches.
    package final func becomeApplier() {
        (user, isAuthenticated, hasHadAccess, isApplier, isNoEvict) = (nil, true, true, true, true)
        obstacles.subtract([.unauthenticated, .restricted])
        obstacles.insert(.standby)
    }
}
