// The engine's state for each partition: watched, awaited and tracked keys, keys in transit, and the reactions to
// expiry and eviction.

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
    /// The events of keys that are published (`notify-keyspace-events`).
    var events: KeyspaceEvents = []
    /// The fields that have just expired in one hash, until their event is published.
    private var expiredFields: [[UInt8]] = []
    /// The memory of the partition's keys as last reported to the `MemoryBudget`.
    var publishedBytes = 0
    /// Whether removed values of the partition held memory at the last report to the `MemoryBudget`.
    var publishedGarbage = false

    init(partition: Int) { self.partition = partition }

    /// Whether clients watch, wait for or have cached keys, or events are published.
    var areNeeded: Bool { !watches.isEmpty || !waits.isEmpty || !events.isEmpty || !tracked.isEmpty }

    /// Makes `keyspace` report keys and fields that expire, and keys that it evicts. Expired keys break no watches
    /// here, because EXEC finds them itself.
    func listen(to keyspace: Keyspace, of core: Core) {
        keyspace.onExpired = { [unowned self, unowned keyspace, unowned core] database, key in
            core.trackRemoval(key, self)
            if !waits.isEmpty { mayServe(keyspace.key(key), database: database) }
            if !events.isEmpty { executor?.publish(.expired, of: key, database: database, events) }
            if isRecorded { executor?.call.propagateRemoval(of: key, in: database) }
        }
        keyspace.onFieldExpired = { [unowned self] database, key, field in
            if isRecorded { executor?.call.propagateRemoval(of: field, from: key, in: database) }
            if !events.isDisjoint(with: .fieldChannels) { expiredFields.append(field.array) }
        }
        keyspace.onFieldsExpired = { [unowned self, unowned core] database, key, isEmpty in
            core.trackRemoval(key, self)
            guard !events.isEmpty else { return }
            executor?.publish(.hash("hexpired"), of: key, database: database, events)
            let fields = exchange(&expiredFields, with: [])
            executor?.publish("hexpired", of: key, fields: fields, database: database, events)
            if isEmpty { executor?.publish(.deleted, of: key, database: database, events) }
        }
        keyspace.onEvicted = { [unowned self, unowned keyspace, unowned core] database, key in
            core.trackRemoval(key, self)
            executor?.preserve(keyspace.key(key), in: database)
            if areNeeded { keyDidChange(keyspace.key(key), database: database) }
            if !events.isEmpty { executor?.publish(.evicted, of: key, database: database, events) }
            if isRecorded { executor?.call.propagateRemoval(of: key, in: database) }
        }
    }

    func keyDidChange(_ key: Key, database: Int) {
        if !watches.isEmpty { watches.keyDidChange(key.bytes, database: database) }
        mayServe(key, database: database)
    }

    /// Notes that `key` may serve waiting clients before the partition is unlocked.
    func mayServe(_ key: Key, database: Int) {
        if waits.note(key, database: database) { executor?.call.mustHandleWaits = true }
    }
}
