// Begins and ends pauses and the import mode. Keys must not expire during either, so the keyspaces are told, too.

internal import ApusCommands
internal import ApusKeyspace

extension Executor {
    /// Pauses commands until `end`. A pause for the same reason is never shortened or weakened. All partitions must be
    /// locked, so that all later commands respect it.
    public func pause(_ mode: Pause.Mode, until end: Int64, for reason: PauseReason) {
        let pause = Pause(mode: mode, end: end)
        core.conditions.change { [now] conditions in
            let present = conditions.pauses[reason].flatMap { $0.end > now ? $0 : nil }
            conditions.pauses[reason] = present?.joined(with: pause) ?? pause
        }
        applyExpiryMode()
    }

    /// Ends the pauses whose time has passed.
    public func endDuePauses() {
        guard core.conditions.read({ $0.pauses.values.contains { $0.end <= now } }) else { return }
        core.conditions.change { [now] in $0.pauses = $0.pauses.filter { $0.value.end > now } }
        applyExpiryModeEverywhere()
    }

    /// Tells the locked keyspaces how to treat expired keys under the present conditions.
    public func applyExpiryMode() {
        let mode = core.conditions.current.lazyExpiry
        for keyspace in call.keyspaces { keyspace.lazyExpiry = mode }
    }

    func applyExpiryModeEverywhere() {
        // A new pause needs all partitions, so none can begin while one is locked.
        for partition in 0..<core.partitions.count { withPartitions(.only(partition), applyExpiryMode) }
    }

    // MARK: Import mode

    // In `import-mode`, a program copies the data of another server to this primary. That server decides when keys are
    // removed, so neither expiry nor eviction removes them here. Only the program's clients see expired keys.

    /// All partitions must be locked.
    public func setImportMode(_ isOn: Bool) {
        guard core.conditions.current.isImporting != isOn else { return }
        core.conditions.change { $0.isImporting = isOn }
        restoreExpiryMode()
    }

    /// Shows the expired keys of the locked partitions until `restoreExpiryMode`. Returns false and does nothing if the
    /// node does not import or is a replica.
    func showExpiredKeys() -> Bool {
        let conditions = core.conditions.current
        guard conditions.isImporting, !conditions.isReplica else { return false }
        for keyspace in call.hold.all { keyspace.lazyExpiry = .ignore }
        return true
    }

    func restoreExpiryMode() {
        let mode = core.conditions.current.lazyExpiry
        for keyspace in call.hold.all { keyspace.lazyExpiry = mode }
    }
}

extension Core {
    /// Ends the pause for this reason. Those for other reasons go on.
    public func endPause(for reason: PauseReason) {
        guard conditions.read({ $0.pauses[reason] != nil }) else { return }
        conditions.change { $0.pauses[reason] = nil }
        post(.perform { $0.applyExpiryModeEverywhere() }, to: 0)
    }
}
