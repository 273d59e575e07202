// Reports the changes and the events of a command.
//
// A command's body states the event together with the change: `call.didChange(key, .list("lpush"))`. It does so
// after its last write to the key, because observers read the value. While `Call.isObserved` is false, a report costs
// only a test of that flag.

public import ApusKeyspace
public import ApusProtocol

extension Call {
    /// Reports that `key` was created, changed or removed.
    @inline(__always)
    public func didChange(_ key: Key) { didChange(key, database: database) }

    @inline(__always)
    public func didChange(_ key: Key, database: Int) {
        changeCount &+= 1
        if isObserved { tellWrite(of: key, database: database) }
    }

    /// Reports that the value of `source` has moved to `target`.
    func didRename(_ source: Key, to target: Key) {
        changeCount &+= 1
        if isObserved { tell(.renamed(to: target), of: source, database: database) }
        notify(.generic("rename_from"), source)
        didChange(target, .generic("rename_to"))
    }

    /// Replies with `answer`, or with null, for a command that has found no place to store its value. If the primary has
    /// stored the value, the reply is an error, so that the replica knows that its data differ.
    @inline(never)
    public func storeNothing(_ answer: Int?) {
        guard !host.hasChangedPrimary else { return refuse(.notStored) }
        if let answer { reply.integer(answer) } else { reply.null() }
    }

    /// Throws if the primary has stored something, and the command has no place for it here. See `storeNothing`.
    public func requirePlace(_ hasPlace: @autoclosure () -> Bool) throws(CommandError) {
        if host.hasChangedPrimary, !hasPlace() { throw .notStored }
    }

    /// Reports a change of the data that does not concern a single key.
    public func noteChange() {
        changeCount &+= 1
        if isObserved { noteEffect() }
    }

    /// Reports a change to the key at argument `index`, without aborting transactions that WATCH the key.
    public func noteChange(ofKeyAt index: Int) {
        changeCount &+= 1
        if isObserved { tell(.amended(mayUnblock: false), of: key(index), database: database) }
    }

    /// Reports a change to `key` and has the commands that are blocked on it retried. Transactions that WATCH the key
    /// are not aborted.
    public func noteChange(waking key: Key) {
        changeCount &+= 1
        if isObserved { tell(.amended(mayUnblock: true), of: key, database: database) }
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
        if isObserved { tellWrite(of: key, event, isNew: isNew, isGone: isGone) }
    }

    /// Publishes `event` without reporting a change. Use it if the change is reported separately, or nothing changed.
    ///
    /// - Parameter database: the database of the key; nil for the selected one.
    @inline(__always)
    public func notify(_ event: KeyEvent, _ key: Key, database: Int? = nil) {
        if isObserved { tellEvent(event, of: key, database: database ?? self.database) }
    }

    /// Publishes that a value of the type `new` has replaced that of `key`. Does nothing if `former` is nil.
    func notifyReplacement(of former: ValueType?, by new: ValueType, _ key: Key, database: Int? = nil) {
        guard let former else { return }
        notify(.overwritten, key, database: database)
        if former != new { notify(.typeChanged, key, database: database) }
    }

    // MARK: While the call is observed

    @inline(never)
    private func tellWrite(of key: Key, database: Int) { tell(.written, of: key, database: database) }

    @inline(never)
    private func tellWrite(of key: Key, _ event: KeyEvent, isNew: Bool, isGone: Bool) {
        tell(.written, of: key, database: database)
        if isNew { tellEvent(.new, of: key, database: database) }
        host.report(.event(event), of: key, database: database)
        if isGone { tellEvent(.deleted, of: key, database: database) }
    }

    @inline(never)
    private func tellEvent(_ event: KeyEvent, of key: Key, database: Int) {
        host.report(.event(event), of: key, database: database)
    }

    @inline(__always)
    private func tell(_ kind: KeyChange.Kind, of key: Key, database: Int) {
        noteEffect()
        withKeyspace(of: key) { $0.noteChange(of: key, in: database) }
        host.report(kind, of: key, database: database)
    }

    /// Makes the executor collect the effects of the running command.
    private func noteEffect() {
        guard let effects else { return }
        effects.isChanged = true
        mustHandleWaits = true
    }
}

extension CommandError {
    public static let notStored = text("ERR The command has stored nothing, unlike on the primary")
}
