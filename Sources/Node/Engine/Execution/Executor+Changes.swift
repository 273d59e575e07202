// Feeds the changes of commands into the streams of their partitions, to which `KeyObservers` react. Also removes the
// keys of a slot.

internal import ApusCluster
public import ApusCommands
internal import ApusConfiguration
public import ApusKeyspace
public import ApusPersistence
internal import ApusProtocol

extension Executor: CallHost {
    public var isClusterEnabled: Bool { core.isClusterEnabled }
    public var longestString: Int { isReplaying ? max(settings.bulkByteCount, 512 << 20) : settings.bulkByteCount }
    public var followsRedis70: Bool { settings.followsRedis70 }
    public var followsRedis88: Bool { settings.followsRedis88 && !isReplaying }
    public var isArchived: Bool { recorder?.isArchived == true }
    public var hasOlderMember: Bool {
        guard let map = slotMap, !map.supports(.commandsOf13) else { return false }
        // The version of a member of Redis or Valkey is unknown.
        return map.members.contains { $0.supports(.transactions) && $0.lacks(.commandsOf13) }
    }
    public var payloadVersion: RDBVersion { settings.payloadVersion }
    /// Redis 8 moves slots with RESTORE and the checksum 0. Its replicas and files get the same payloads.
    /// Tools also pass on those of HIMPORT, as clients.
    public var payloadRules: RDBReadingRules {
        call.effects?.noteLocalResult()
        guard call.arguments.count > 3 else { return readingRules }
        var rules = readingRules
        let payload = call.arguments[3]
        if payload.count >= 8, isReplaying || DumpPayload.hasCompactForm(payload),
            payload.word64(at: payload.count - 8) == 0
        {
            rules.checksChecksum = false
        }
        return rules
    }
    public func report(_ text: String) { host.log(text, isWarning: true) }

    /// Makes the call report changes if clients watch, track or wait for keys of the locked partitions, if key events
    /// are published, or if all changes must be reported.
    func observersDidChange() {
        var isObserved = false
        if call.hold.isObserved || recorder != nil || snapshot != nil
            || !call.hold.set.isEmpty && !core.partitions.isShared
        {
            call.hold.set.forEach { partition in
                core.observers[partition].executor = self
                if core.observers[partition].areNeeded { isObserved = true }
                call.reportsDetails = !core.observers[partition].events.isDisjoint(with: .details)
            }
        }
        call.isObserved = isObserved || reportsAllChanges
    }

    /// Updates the flags of a locked partition after `KeyObservers.areNeeded` may have changed.
    func observersDidChange(of partition: Int) {
        call.hold.setObserved(core.observers[partition].areNeeded, partition: partition)
        core.observers[partition].executor = self
        if core.observers[partition].areNeeded { call.isObserved = true }
        call.reportsDetails = !core.observers[partition].events.isDisjoint(with: .details)
    }

    func observers(of key: Key) -> KeyObservers {
        core.observers[core.partitions.partition(ofSlot: key.slot)]
    }

    public func keyspaceObserversDidChange() {
        call.hold.set.forEach { partition in
            core.observers[partition].hasFeatures = !call.keyspace(ofSlot: partition).observers.isEmpty
            observersDidChange(of: partition)
        }
    }

    public func report(_ kind: KeyChange.Kind, of key: Key, database: Int) {
        if frame.tentative?.holds(kind, of: key, database: database) == true { return }
        let observers = observers(of: key)
        // Each write reports these two kinds. The way through the keyspace would double the instructions of a SET.
        switch kind {
        case .written where !observers.hasFeatures: didWrite(key, database: database, observers)
        case .event(let event) where !observers.hasFeatures:
            if !observers.events.isEmpty {
                keyEvents.publish(event, of: key.bytes, database: database, observers.events)
            }
        default: report(.key(key, database: database, kind), in: observers.partition)
        }
    }

    /// Tells the clients that watch the key, wait for it, or have cached it.
    @inline(__always)
    func didWrite(_ key: Key, database: Int, _ observers: KeyObservers) {
        if !observers.watches.isEmpty { observers.watches.keyDidChange(key.bytes, database: database) }
        observers.mayServe(key, database: database)
        observers.changeTimes?.noteChange(of: key)
        if adopted.isBroadcasting || !observers.tracked.isEmpty { tracker.trackChange(of: key, observers) }
        if adopted.isWritableReplica { writableReplica.noteLocalChange(of: key, database: database) }
    }

    @inline(never)
    private func report(_ change: KeyChange, in partition: Int) {
        core.observers[partition].executor = self
        call.hold.withKeyspace(ofSlot: partition) { $0.report(change) }
    }

    public func databaseDidChange(_ database: Int?) {
        if let database, recorder?.isMovingSlots == true, call.command.coversDatabase { host.willFlush(database) }
        call.hold.set.forEach { report(.invalidated(database: database), in: $0) }
        // Tracking clients get one message for all partitions.
        if core.trackingTotals.hasClients || core.trackingTotals.keyCount > 0 { tracker.invalidateEverything() }
    }

    /// As in Redis, FLUSHALL ends a running snapshot, which would keep the removed keys in memory.
    public func willFlushAll() {
        abortSnapshot()
        host.willFlushAll()
    }

    public func didFlush(_ database: Int?) {
        if !isReplaying { recorder?.willRecordFlush() }
        // A tracking client that has read nothing is no observer of the partitions, but is told as well.
        if !call.isObserved, core.trackingTotals.hasClients { tracker.invalidateEverything() }
        if database ?? 0 == 0 { tellFeatures(.emptied) }
        if let database { return core.hotKeys.remove { $0.database == database } }
        core.hotKeys.reset(at: now)
        publishChanges()  // The host may save now, and its file then contains these changes.
        host.didFlushAll()
    }

    /// Removes all keys of a slot in all databases. Its partition must be locked. Transactions that watch one of the
    /// keys fail. A running snapshot still gets the keys.
    ///
    /// - Returns: the number of removed keys.
    @discardableResult
    public func flush(slot: Int, lazily: Bool) -> Int {
        let keyspace = call.hold.keyspace(ofSlot: slot)
        report(.slotGone(slot), in: core.partitions.partition(ofSlot: slot))
        if settings.hotKeyPercent > 0 { core.hotKeys.remove { [placement] in placement.slot(of: $0) == slot } }
        let selected = call.database
        defer { call.database = selected }
        // Replicas remove no key by themselves, so those that have expired need their DEL, too.
        return keyspace.withLazyExpiry(keyspace.lazyExpiry == .hide ? .ignore : keyspace.lazyExpiry) {
            var count = 0
            for database in 0..<call.databaseCount {
                call.database = database
                if call.isRecorded || adopted.isBroadcasting {
                    keyspace.forEachKey(inSlot: slot, of: database) { entry in
                        call.propagate("DEL", entry.key)
                        if adopted.isBroadcasting { frame.changedKeys.note(entry.key.array, changer: nil) }
                        return true
                    }
                }
                count += keyspace.flush(slot: slot, of: database, lazily: lazily, preserving: true)
            }
            return count
        }
    }

    public var mayReadAllKeys: Bool { access.mayReadAllKeys }
}
