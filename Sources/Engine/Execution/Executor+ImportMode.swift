// In `import-mode`, a program copies the data of another server to this primary. That server decides when keys are
// removed, so neither expiry nor eviction removes them here. Only the program's clients see expired keys.

internal import ApusCommands
internal import ApusKeyspace

extension Executor {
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
