// Begins and ends pauses of commands. Keys must not expire during a pause, so the keyspaces are told, too.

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
        guard core.conditions.current.pauses.values.contains(where: { $0.end <= now }) else { return }
        core.conditions.change { [now] in $0.pauses = $0.pauses.filter { $0.value.end > now } }
        applyExpiryModeEverywhere()
    }

    /// Tells the locked keyspaces how to treat expired keys under the present conditions.
    public func applyExpiryMode() {
        let mode = core.conditions.current.lazyExpiry
        for keyspace in call.keyspaces { keyspace.lazyExpiry = mode }
    }

    fileprivate func applyExpiryModeEverywhere() {
        // A new pause needs all partitions, so none can begin while one is locked.
        for partition in 0..<core.partitions.count { withPartitions(.only(partition), applyExpiryMode) }
    }
}

extension Core {
    /// Ends the pause for this reason. Those for other reasons go on.
    public func endPause(for reason: PauseReason) {
        guard conditions.current.pauses[reason] != nil else { return }
        conditions.change { $0.pauses[reason] = nil }
        post(.perform { $0.applyExpiryModeEverywhere() }, to: 0)
    }
}
