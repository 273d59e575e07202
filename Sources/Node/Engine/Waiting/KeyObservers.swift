// The engine's state for each partition: watched, awaited and tracked keys, keys in transit, and the reactions to
// the stream of key changes.

internal import ApusCommands
internal import ApusConfiguration
internal import ApusKeyspace
internal import ApusProtocol

/// Guarded by the partition's lock.
final class KeyObservers: @unchecked Sendable {
    let partition: Int
    var watches = WatchRegistry()
    var waits = WaitRegistry()
    var transit = KeysInTransit()
    /// The executor that has locked the partition. It may be outdated unless `areNeeded` is true, changes are
    /// recorded, or a snapshot is running.
    @safe unowned(unsafe) var executor: Executor?
    /// Whether changes are recorded, including expiry and eviction.
    var isRecorded = false
    /// The keys that clients may have cached.
    var tracked = TrackedKeys()
    /// Nil unless gateways ask for `KeyAges`.
    var changeTimes: ChangeTimes?
    /// The events of keys that are published (`notify-keyspace-events`).
    var events: KeyspaceEvents = []
    /// Whether a feature has joined the stream.
    var hasFeatures = false
    /// The fields that have just expired in one hash, until their event is published.
    private var expiredFields: [[UInt8]] = []
    /// The memory of the partition's keys as last reported to the `MemoryBudget`.
    var publishedBytes = 0
    /// Whether removed values of the partition held memory at the last report to the `MemoryBudget`.
    var publishedGarbage = false

    init(partition: Int) { self.partition = partition }

    /// Whether clients watch, wait for or have cached keys, events are published, or features observe the keys.
    var areNeeded: Bool { !watches.isEmpty || !waits.isEmpty || !events.isEmpty || !tracked.isEmpty || hasFeatures }

    func listen(to keyspace: Keyspace, of core: Core) {
        keyspace.isAwaited = { [unowned self] in waits.contains($0, database: $1) }
        keyspace.onChange = { [unowned self, unowned keyspace, unowned core] change in
            switch change {
            case .key(let key, let database, let kind): react(to: kind, of: key, database: database, core)
            case .invalidated(let database):
                watches.breakWatches(of: database, in: keyspace) { _ in true }
                if waits.noteAll(of: database) { executor?.call.mustHandleWaits = true }
                changeTimes?.noteChangeOfAll()
            case .slotGone(let slot):
                watches.breakWatches(of: nil, in: keyspace) { $0.slot == slot }
                executor?.tracker.invalidate(slot: slot)
                changeTimes?.noteChangeOfAll()
            case .flushed, .swapped: changeTimes?.noteChangeOfAll()
            }
        }
    }

    private func react(to kind: KeyChange.Kind, of key: Key, database: Int, _ core: Core) {
        switch kind {
        case .written, .deleted, .renamed: executor?.didWrite(key, database: database, self)
        case .amended(let mayUnblock):
            changeTimes?.noteChange(of: key)
            // A client may have cached the reply of XPENDING or XINFO.
            executor?.tracker.trackChange(of: key, self)
            if mayUnblock { mayServe(key, database: database) }
        case .loaded: changeTimes?.noteChangeOfAll()
        case .expired:
            if isRecorded { executor?.preserveExpiring(key, in: database) }
            // This breaks no watches, because EXEC finds expired keys itself.
            didRemove(key, database: database, .expired, core)
        case .evicted:
            executor?.preserve(key, in: database)
            watches.keyDidChange(key.bytes, database: database)
            didRemove(key, database: database, .evicted, core)
        case .fieldExpired(let field, let type):
            if isRecorded { executor?.preserveExpiring(key, in: database) }
            if isRecorded { executor?.call.propagateRemoval(of: field, from: key.bytes, type, in: database) }
            if type == .hash, !events.isDisjoint(with: .fieldChannels) { expiredFields.append(field.array) }
        case .fieldsExpired(let isEmpty, let type):
            core.trackRemoval(key.bytes, self)
            changeTimes?.noteChange(of: key)
            guard reportsRemoval(of: key) else { return expiredFields = [] }
            publish(type == .hash ? .hash("hexpired") : .set("sexpired"), of: key, database: database)
            if type == .hash {
                publish("hexpired", of: key, fields: exchange(&expiredFields, with: []), database: database)
            }
            if isEmpty { publish(.deleted, of: key, database: database) }
        case .event(let event): publish(event, of: key, database: database)
        case .fieldEvent(let name, let fields): publish(name, of: key, fields: fields.arrays, database: database)
        }
    }

    /// Reacts to a removal that no command has asked for.
    private func didRemove(_ key: Key, database: Int, _ event: KeyEvent, _ core: Core) {
        // It is never undone, unless the tentative run itself has given the key an expiry in the past.
        if areNeeded || isRecorded, let tentative = executor?.frame.tentative,
            !tentative.undoLog.protects(key, in: database)
        {
            return tentative.bypass { didRemove(key, database: database, event, core) }
        }
        core.trackRemoval(key.bytes, self)
        changeTimes?.noteChange(of: key)
        mayServe(key, database: database)
        if reportsRemoval(of: key) { publish(event, of: key, database: database) }
        if isRecorded { executor?.call.propagateRemoval(of: key.bytes, in: database) }
    }

    /// Notes that `key` may serve waiting clients before the partition is unlocked.
    func mayServe(_ key: Key, database: Int) {
        if !waits.isEmpty, waits.note(key, database: database) { executor?.call.mustHandleWaits = true }
    }

    private func reportsRemoval(of key: Key) -> Bool { !events.isEmpty && executor?.keyEvents.owns(key) == true }

    private func publish(_ event: KeyEvent, of key: Key, database: Int) {
        if !events.isEmpty { executor?.keyEvents.publish(event, of: key.bytes, database: database, events) }
    }

    private func publish(_ name: StaticString, of key: Key, fields: [[UInt8]], database: Int) {
        if !events.isEmpty {
            executor?.keyEvents.publish(name, of: key.bytes, fields: fields, database: database, events)
        }
    }
}
