// Reports the changes and the events of a command.
//
// A command's body states the event together with the change: `call.didChange(key, .list("lpush"))`. While
// `Call.isObserved` is false, an event costs only a test of that flag.

public import ApusKeyspace
public import ApusProtocol

extension Call {
    /// Reports that `key` was created, changed or removed.
    @inline(__always)
    public func didChange(_ key: Key) { didChange(key, database: database) }

    @inline(__always)
    public func didChange(_ key: Key, database: Int) {
        changeCount &+= 1
        if isObserved { tellChange(of: key, database: database) }
    }

    @inline(never)
    func tellChange(of key: Key, database: Int) {
        noteEffect()
        rememberChange(of: key, database: database)
        host.keyDidChange(key, database: database)
    }

    /// Makes the executor collect the effects of the running command.
    private func noteEffect() {
        guard let effects else { return }
        effects.isChanged = true
        mustHandleWaits = true
    }

    /// Reports a change of the data that does not concern a single key.
    public func noteChange() {
        changeCount &+= 1
        if isObserved { noteEffect() }
    }

    /// Reports a change to the key at argument `index`, without aborting transactions that WATCH the key.
    public func noteChange(ofKeyAt index: Int) {
        changeCount &+= 1
        guard isObserved else { return }
        noteEffect()
        rememberChange(of: key(index), database: database)
    }

    /// Reports a change to `key` and has the commands that are blocked on it retried. Transactions that WATCH the key
    /// are not aborted.
    public func noteChange(waking key: Key) {
        changeCount &+= 1
        guard isObserved else { return }
        noteEffect()
        rememberChange(of: key, database: database)
        host.keyMayServe(key, database: database)
    }

    private func rememberChange(of key: Key, database: Int) {
        withKeyspace(of: key) { $0.noteChange(of: key, in: database) }
    }

    /// Reports that `count` keys of a database, or of all databases, are being removed or exchanged.
    public func didChangeDatabase(_ database: Int?, count: Int) {
        changeCount &+= count
        guard isObserved else { return }
        noteEffect()
        host.databaseDidChange(database)
    }

    /// Reports that `event` has created, changed or removed `key`.
    ///
    /// - Parameters:
    ///   - isNew: whether to publish `new` before `event`, because the key was created. Pass false after `Call.make`,
    ///     which publishes `new` itself.
    ///   - isGone: whether to publish `del` after `event`, because the value became empty and the key was removed.
    @inline(__always)
    public func didChange(_ key: Key, _ event: KeyEvent, isNew: Bool = false, isGone: Bool = false) {
        changeCount &+= 1
        if isObserved { tellChange(of: key, event, isNew: isNew, isGone: isGone) }
    }

    @inline(never)
    private func tellChange(of key: Key, _ event: KeyEvent, isNew: Bool, isGone: Bool) {
        tellChange(of: key, database: database)
        if isNew { host.keyEvent(.new, of: key, database: database) }
        host.keyEvent(event, of: key, database: database)
        if isGone { host.keyEvent(.deleted, of: key, database: database) }
    }

    /// Publishes `event` without reporting a change. Use it if the change is reported separately, or nothing changed.
    ///
    /// - Parameter database: the database of the key; nil for the selected one.
    @inline(__always)
    public func notify(_ event: KeyEvent, _ key: Key, database: Int? = nil) {
        if isObserved { host.keyEvent(event, of: key, database: database ?? self.database) }
    }

    /// Publishes that a value of the type `new` has replaced that of `key`. Does nothing if `former` is nil.
    func notifyReplacement(of former: ValueType?, by new: ValueType, _ key: Key, database: Int? = nil) {
        guard let former else { return }
        notify(.overwritten, key, database: database)
        if former != new { notify(.typeChanged, key, database: database) }
    }
}
