// Sets a running command aside with its locks, so that its `Call` can run other commands meanwhile.

internal import ApusKeyspace
internal import ApusProtocol

/// The state of a command that will go on. Its partitions stay locked.
public struct SavedCall: ~Copyable {
    fileprivate var hold: Hold
    fileprivate let command: Command
    fileprivate let arguments: Arguments
    fileprivate let effects: Effects?
    fileprivate let now: Int64
    fileprivate let database: Int
    fileprivate let flags: (notesAccess: Bool, isObserved: Bool, mustHandleWaits: Bool)
}

extension Call {
    /// Takes the running command out of the call, which then has no locks and no changes to record.
    public func setAside() -> SavedCall {
        SavedCall(
            hold: exchange(&hold, with: partitions.emptyHold),
            command: command,
            arguments: arguments,
            effects: effects.take(),
            now: now,
            database: database,
            flags: (notesAccess, isObserved, exchange(&mustHandleWaits, with: false))
        )
    }

    public func resume(_ saved: consuming SavedCall) {
        restore(saved.command, saved.arguments)
        (effects, now, database) = (saved.effects, saved.now, saved.database)
        (notesAccess, isObserved, mustHandleWaits) = saved.flags
        swap(&hold, &saved.hold)
    }
}
