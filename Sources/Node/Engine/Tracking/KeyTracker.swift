// Remembers the keys that tracking clients read, and tells them about changes.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol

/// Thread: the worker's.
public final class KeyTracker {
    @safe private unowned(unsafe) let executor: Executor
    private let core: Core
    private let call: Call
    private var trackers = Trackers()

    init(_ executor: Executor) {
        self.executor = executor
        core = executor.core
        call = executor.call
    }

    // MARK: Switching

    /// Switches tracking on, changes its options, or switches it off.
    ///
    /// - Parameter tracking: nil for off. Its list of prefixes must begin with those that the session already has.
    public func setTracking(_ tracking: Tracking?, for session: Session) {
        let (address, present) = (session.sessionAddress, session.tracking)
        // A client of the gateway hears of all changes from its remote sessions, also of those on this node.
        let isDirect = !session.isRouted || session.isRemote
        if let tracking, isDirect {
            let isSame = tracking.options == present?.options
            let new = tracking.prefixes.dropFirst(isSame ? present?.prefixes.count ?? 0 : 0)
            core.broadcasts.add(address, new, includingOwnChanges: !tracking.options.contains(.noLoop))
        } else if let present, isDirect {
            core.broadcasts.remove(address, present.prefixes)
        }
        session.tracking = tracking
        core.trackingTotals.add(clients: (tracking == nil ? 0 : 1) - (present == nil ? 0 : 1))
        trackers.update(session)
        session.router?.track(.optionsChanged)
        // All later commands must report their changes.
        let isOn = core.broadcasts.prefixCount > 0
        if core.conditions.current.isBroadcasting != isOn {
            core.conditions.change { [broadcasts = core.broadcasts] in $0.isBroadcasting = broadcasts.prefixCount > 0 }
            // Also the next commands under the present locks.
            if isOn {
                executor.adopted.beginBroadcasting()
                call.isObserved = true
            }
        }
    }

    /// The number of clients of this worker that have switched tracking on.
    public var clientCount: Int { trackers.clientCount }
    var hasSessions: Bool { !trackers.isEmpty }

    // MARK: Remembering keys

    /// Remembers the keys of a command that has just run. Their partitions are still locked.
    func rememberKeys(of command: Command, _ arguments: Arguments, _ session: Session) {
        guard let tracking = session.tracking else { return }
        if tracking.remembersKeys, command.flags.contains(.readonly), !command.flags.contains(.runsScript) {
            // If a script reads anything, Redis 7.0 remembers its declared keys.
            let script = executor.isInScript && executor.followsRedis70 ? executor.scriptRunner.run : nil
            let (command, arguments) = (script?.command ?? command, script?.arguments ?? arguments)
            rememberKeys(of: command, arguments, in: script?.database ?? call.database, for: session.sessionAddress)
        }
        if !command.traits.contains(.keepsCaching) { endCaching(session) }
    }

    /// Ends the effect of CLIENT CACHING. It applies to one command or transaction, even if that is refused.
    package func endCaching(_ session: Session) {
        if session.transaction == nil, !executor.isInTransaction { session.tracking?.isCachingGiven = false }
    }

    func rememberKeys(of command: Command, _ arguments: Arguments, in database: Int, for client: SessionAddress) {
        for index in command.allKeyPositions(in: arguments) {
            remember(core.partitions.key(arguments[index], in: database), for: client)
        }
    }

    func remember(_ key: Key, for client: SessionAddress) {
        if executor.frame.tentative?.holds(readOf: key, by: client) == true { return }
        let observers = executor.observers(of: key)
        let isFirst = observers.tracked.isEmpty
        let name = HashableBytes(key.bytes)
        observers.tracked.insert(name, for: client, core.trackingTotals)
        if isFirst { executor.observersDidChange(of: observers.partition) }
        limitTracking(in: observers, to: executor.settings.trackedKeyLimit, sparing: name)
    }

    /// Whether `tracking-table-max-keys` is exceeded.
    public var remembersTooManyKeys: Bool {
        executor.settings.trackedKeyLimit > 0 && core.trackingTotals.keyCount > executor.settings.trackedKeyLimit
    }

    /// Forgets keys of a partition while more than `limit` are remembered in all partitions, and tells their clients.
    private func limitTracking(in observers: KeyObservers, to limit: Int, sparing spared: HashableBytes? = nil) {
        let excess = core.trackingTotals.keyCount - limit
        guard limit > 0, excess > 0 else { return }
        for key in observers.tracked.keysToForget(count: excess, sparing: spared) {
            // Other workers may forget keys at the same time.
            guard core.trackingTotals.keyCount > limit else { return }
            invalidate(key, observers, changer: nil)
        }
    }

    /// Applies `tracking-table-max-keys` to a locked partition.
    public func limitTracking(in partition: Int) {
        limitTracking(in: core.observers[partition], to: executor.settings.trackedKeyLimit)
    }

    /// Applies a new value of `tracking-table-max-keys`. All partitions must be locked.
    public func limitTracking(to limit: Int) {
        for observers in core.observers { limitTracking(in: observers, to: limit) }
    }

    // MARK: Changes

    /// Tells clients that `key` has changed. Its partition is locked.
    func trackChange(of key: Key, _ observers: KeyObservers) {
        let changer = trackers.retryingSessionID ?? executor.session?.id
        if !observers.tracked.isEmpty {
            let readers = invalidate(HashableBytes(key.bytes), observers, changer: changer)
            // Across shards, a read may have seen this change before its commit, and NOLOOP hides that the key is forgotten.
            if executor.isInTransaction, let session = executor.session, session.isRemote,
                ignoresOwnChanges(session.id), readers.contains(session.sessionAddress)
            {
                remember(key, for: session.sessionAddress)
            }
        }
        if executor.adopted.isBroadcasting { executor.frame.changedKeys.note(key.bytes.array, changer: changer) }
    }

    @discardableResult
    private func invalidate(_ key: HashableBytes, _ observers: KeyObservers, changer: Int64?) -> [SessionAddress] {
        let readers = core.invalidate(key, observers, changer: changer) { message, worker in
            if !trackers.holdBack(message, to: worker) { executor.post(message, to: worker) }
        }
        if observers.tracked.isEmpty { executor.observersDidChange(of: observers.partition) }
        return readers
    }

    /// Tells the clients with BCAST about the changes since the last call.
    func broadcastChanges() {
        guard !executor.frame.changedKeys.isEmpty else { return }
        let keys = executor.frame.changedKeys.take()
        core.broadcasts.tell(keys) { invalidation, client in
            executor.post(
                .performWithoutKeys { $0.tracker.push(invalidation, toTracker: client.id, isBroadcast: true) },
                to: client.worker
            )
        }
    }

    /// Tells all tracking clients that all keys have changed. All partitions are locked.
    func invalidateEverything() {
        call.hold.set.forEach { core.observers[$0].tracked.removeAll(core.trackingTotals) }
        executor.frame.changedKeys.removeAll()
        let invalidation = Invalidation(nil)
        for worker in 0..<core.workerCount {
            executor.post(.performWithoutKeys { $0.tracker.pushToAllTrackers(invalidation) }, to: worker)
        }
    }

    /// Invalidates the keys of a slot for the clients that have read them. The slot's partition is locked.
    func invalidate(slot: Int) {
        let observers = core.observers[core.partitions.partition(ofSlot: slot)]
        guard !observers.tracked.isEmpty else { return }
        // Tracking knows no databases. Any key of the partition may belong to the database that has this slot.
        let placement = executor.placement
        let isOfDatabase = placement.databases.numbers.contains { placement.slot(ofDatabase: $0) == slot }
        let keys = observers.tracked.keys { key in
            isOfDatabase || key.bytes.withBytes { core.partitions.key($0, in: 0).slot == slot }
        }
        for key in keys {
            invalidate(key, observers, changer: nil)
        }
    }

    /// Runs a blocked command again. The invalidations that it causes follow its reply.
    func retrying<Result>(for session: Session, _ body: () -> Result) -> Result {
        trackers.beginRetry(ofSession: session.id)
        defer { for (message, worker) in trackers.endRetry() { executor.post(message, to: worker) } }
        return body()
    }

    // MARK: On the client's worker

    private func pushToAllTrackers(_ invalidation: Invalidation) {
        for id in trackers.ids { push(invalidation, toTracker: id) }
    }

    /// - Parameter isBroadcast: whether the message is for BCAST or for the default mode; nil for both. The message is
    ///   dropped if the client has changed its mode meanwhile.
    fileprivate func push(_ invalidation: Invalidation, toTracker id: Int64, isBroadcast: Bool? = nil) {
        guard let session = trackers[id], let tracking = session.tracking else { return }
        guard isBroadcast == nil || isBroadcast == tracking.options.contains(.broadcast) else { return }
        if let router = session.router {
            router.track(.invalidated(invalidation.keys))
        } else {
            push(invalidation, for: session)
        }
    }

    /// Sends an invalidation that a router has passed on. Nil stands for all keys.
    package func push(invalidated keys: [[UInt8]]?, for session: Session) { push(Invalidation(keys), for: session) }

    private func push(_ invalidation: Invalidation, for session: Session) {
        if let keys = invalidation.keys, case let visible = session.visibleKeys(among: keys), visible.count < keys.count
        {
            if !visible.isEmpty { push(Invalidation(visible), for: session) }
            return
        }
        guard let target = session.tracking?.target else {
            if session.version == 3 { executor.host.push(invalidation.push, to: session) }
            return
        }
        let origin = session.sessionAddress
        guard target.worker != executor.index else { return redirect(invalidation, to: target.id, from: origin) }
        core.post(
            .performWithoutKeys { $0.tracker.redirect(invalidation, to: target.id, from: origin) },
            to: target.worker
        )
    }

    private func redirect(_ invalidation: Invalidation, to id: Int64, from origin: SessionAddress) {
        if let target = executor.host.session(id) {
            if target.version == 3 {
                executor.host.push(invalidation.push, to: target)
            } else if target.isSubscriber {
                executor.host.push(invalidation.message, to: target)
            }
        } else if origin.worker == executor.index {
            noteLostTarget(of: origin.id)
        } else {
            core.post(.performWithoutKeys { $0.tracker.noteLostTarget(of: origin.id) }, to: origin.worker)
        }
    }

    /// Tells a client that its REDIRECT target has disconnected.
    package func noteLostTarget(of id: Int64) {
        guard let session = trackers[id], let target = session.tracking?.target else { return }
        session.tracking?.isTargetGone = true
        if session.isRemote { session.router?.track(.lostTarget) }
        guard session.version == 3, !session.isRemote else { return }
        let notice = ReplyBuffer(capacity: 64)
        notice.version = 3
        notice.push(2)
        notice.bulk("tracking-redir-broken")
        notice.integer(target.id)
        executor.host.push(PushedFrame(encoded: notice.unsent.array), to: session)
    }

    fileprivate func ignoresOwnChanges(_ id: Int64) -> Bool {
        trackers[id]?.tracking?.options.contains(.noLoop) ?? false
    }
}

extension Core {
    /// Forgets a key, and tells the clients that have read it. Returns these.
    @discardableResult
    func invalidate(
        _ key: HashableBytes,
        _ observers: KeyObservers,
        changer: Int64?,
        _ post: (Message, _ worker: Int) -> Void
    ) -> [SessionAddress] {
        let clients = observers.tracked.remove(key, trackingTotals)
        guard !clients.isEmpty else { return [] }
        let invalidation = Invalidation([key.bytes])
        for client in clients {
            post(
                .performWithoutKeys { executor in
                    let isOwn = client.id == changer
                    if isOwn, executor.tracker.ignoresOwnChanges(client.id) { return }
                    executor.tracker.push(invalidation, toTracker: client.id, isBroadcast: false)
                },
                client.worker
            )
        }
        return Array(clients)
    }

    /// Tells clients that a key was evicted, or that the key or some of its fields have expired. Its partition is
    /// locked.
    func trackRemoval(_ key: Bytes, _ observers: KeyObservers) {
        if !observers.tracked.isEmpty { invalidate(HashableBytes(key), observers, changer: nil) { post($0, to: $1) } }
        guard broadcasts.prefixCount > 0 else { return }
        broadcasts.tell([ChangedKey(bytes: key.array, changer: nil)]) { invalidation, client in
            post(
                .performWithoutKeys { $0.tracker.push(invalidation, toTracker: client.id, isBroadcast: true) },
                to: client.worker
            )
        }
    }
}
