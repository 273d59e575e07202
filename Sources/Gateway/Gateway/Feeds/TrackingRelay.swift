// CLIENT TRACKING on the gateway. The remote sessions of a client track its keys, and send their invalidations here.
//
// - An invalidation must not overtake the old value. So it waits for the replies of the client's present job.
// - Whenever one may have been lost, the client is told that all keys have changed: at the end or the silence of a
//   stream, and when a slot gets another owner. The names of its `CachedKeys` follow.

internal import ApusCluster
internal import ApusEngine
internal import ApusTransactions

/// Thread: the worker's.
final class TrackingRelay {
    /// A job that takes longer lets the invalidations pass, and they are repeated after its replies.
    private static let holdMilliseconds: Int64 = 100
    /// Invalidations beyond this limit pass at once. They are not kept, so they count as lost after the replies.
    private static let heldByteLimit = 16 << 20
    private static let retryMilliseconds: Int64 = 100
    /// While a shard cannot report its changes to a client with BCAST, the cache is emptied so often.
    private static let flushMilliseconds: Int64 = 1000

    private enum Notice: Equatable {
        case change(InvalidatedKeys)
        case loss
    }

    private struct Source {
        let stream: LinkStream
        var tracking = RemoteTracking.off
        var unconfirmedCount = 0
        var wasSilent = false

        var isWorking: Bool { stream.isOpen && !stream.link.isSilent && unconfirmedCount <= 0 }

        mutating func adopt(_ new: RemoteTracking) {
            guard exchange(&tracking, with: new) != new else { return }
            stream.send(.track, new.encoded)
            if new.needsConfirmation { unconfirmedCount += 1 }
        }
    }

    private var sources: [NodeID: Source] = [:]
    /// The stream to the node of the client's REDIRECT, if that is another one.
    private var target: Source?
    /// The primaries without slots that could not be reached for BCAST.
    private var unreached: Set<NodeID> = []
    private let cached: CachedKeys
    private var held: [Notice] = []
    private var heldByteCount = 0
    /// So many of `held` have passed already.
    private var passedCount = 0
    private var heldSince: Int64?
    /// Whether a source or the target was found missing, and the client has not been told since they are complete.
    private var hasGap = false
    /// When the cache was last emptied, and whether the client has got replies since.
    private var lastFlush: (time: Int64, isEmpty: Bool) = (.min / 2, false)
    private var nextConnectTime: Int64 = 0

    init(_ budget: CachedKeys.Budget) { cached = CachedKeys(budget) }

    var hasSources: Bool { !sources.isEmpty }

    // MARK: Events

    /// Lets the remote session of the client's ordinary stream track the requests that follow.
    func prepare(_ stream: LinkStream, _ tracking: Tracking) {
        guard stream.link.version >= .third else { return noteLoss() }
        if sources[stream.node]?.stream !== stream,
            sources.updateValue(Source(stream: stream), forKey: stream.node) != nil
        {
            noteLoss()
        }
        // A replica would repeat the changes of its primary.
        if !tracking.options.contains(.broadcast) || stream.link.leadsToPrimary {
            sources[stream.node]?.adopt(RemoteTracking(tracking))
        }
    }

    func noteRead(of key: [UInt8], _ tracking: Tracking) {
        if tracking.remembersKeys || tracking.prefixes.contains(where: { key.starts(with: $0) }) { cached.insert(key) }
    }

    func add(_ message: InvalidatedKeys) {
        guard let keys = message.keys else { return holdOnce(.change(.all)) }
        held.append(.change(message))
        for key in keys { heldByteCount += InvalidatedKeys.memory(of: key) }
    }

    /// Notes that an invalidation may have been lost.
    func noteLoss() { holdOnce(.loss) }

    private func holdOnce(_ notice: Notice) {
        if held.last == notice { passedCount = min(passedCount, held.count - 1) } else { held.append(notice) }
    }

    func didConfirm(_ stream: LinkStream) {
        if stream === target?.stream {
            target?.unconfirmedCount -= 1
        } else {
            sources[stream.node]?.unconfirmedCount -= 1
            if unreached.remove(stream.node) != nil { noteLoss() }
        }
    }

    func optionsDidChange(_ tracking: Tracking) {
        nextConnectTime = 0
        guard !tracking.options.contains(.broadcast) else { return }
        for node in sources.keys { sources[node]?.adopt(RemoteTracking(tracking)) }
    }

    func linksDidChange() { nextConnectTime = 0 }

    func didReply() { lastFlush.isEmpty = false }

    func awaits(_ member: SlotMap.Member, _ client: Forwarder) -> Bool {
        guard let tracking = client.session.tracking else { return false }
        if tracking.targetNode == member.id, target?.isWorking != true { return true }
        return tracking.options.contains(.broadcast)
            && (member.primary == nil || client.gateway.topology.isPrimary(member.id))
            && sources[member.id]?.isWorking != true
    }

    func close() {
        for node in sources.keys { sources[node]?.adopt(.off) }
        closeTarget()
    }

    // MARK: Delivering

    /// - Parameters:
    ///   - mayHaveOldValues: whether replies are on their way to the client.
    ///   - isStarting: whether the reply to CLIENT TRACKING has not left yet.
    func advance(_ client: Forwarder, mayHaveOldValues: Bool, isStarting: Bool) {
        guard let tracking = client.session.tracking else { return }
        let now = client.gateway.now
        noticeLosses()
        if tracking.options.contains(.broadcast) || tracking.targetNode != nil || target != nil {
            if now >= nextConnectTime { connect(client, tracking) }
            if !isStarting { noticeGaps(client) }
        }
        guard !held.isEmpty else { return }
        let isFull = heldByteCount > Self.heldByteLimit
        if mayHaveOldValues, !isFull {
            let due = (heldSince ?? now) + Self.holdMilliseconds
            heldSince = heldSince ?? now
            guard now >= due else { return client.wake(at: due) }
        }
        let notices = held.dropFirst(mayHaveOldValues ? passedCount : 0)
        if !mayHaveOldValues || isFull { (held, heldByteCount, heldSince) = (mayHaveOldValues ? [.loss] : [], 0, nil) }
        passedCount = held.count
        func pass(_ message: InvalidatedKeys) {
            if deliver(message, client, tracking), !mayHaveOldValues { cached.remove(message) }
        }
        for notice in notices {
            switch notice {
            case .change(let message): pass(message)
            case .loss:
                _ = deliver(.all, client, tracking)
                if case let names = cached.all, !names.isEmpty { pass(InvalidatedKeys(keys: names)) }
            }
        }
    }

    /// Returns false if the target of REDIRECT cannot be reached.
    private func deliver(_ message: InvalidatedKeys, _ client: Forwarder, _ tracking: Tracking) -> Bool {
        if message == .all {
            // Each shard reports a FLUSHALL. With BCAST, other connections may fill the cache.
            let isRepeated = lastFlush.isEmpty && client.gateway.now - lastFlush.time < Self.flushMilliseconds
            guard !isRepeated || tracking.options.contains(.broadcast) else { return true }
            lastFlush = (client.gateway.now, true)
        }
        guard tracking.targetNode != nil else {
            client.gateway.executor.tracker.push(invalidated: message.keys, for: client.session)
            return true
        }
        guard let stream = target?.stream, stream.isOpen, !stream.link.isSilent, !stream.isBackedUp else {
            hasGap = true
            client.wake(at: client.gateway.now + Self.retryMilliseconds)
            return false
        }
        let keys = message.keys.map { client.session.visibleKeys(among: $0) }
        if keys?.isEmpty != true { stream.send(.invalidate, InvalidatedKeys(keys: keys).encoded) }
        return true
    }

    private func noticeLosses() {
        for (node, source) in sources where !source.stream.isOpen || source.stream.link.isSilent != source.wasSilent {
            if !source.wasSilent, source.tracking != .off { noteLoss() }
            if source.stream.isOpen { sources[node]?.wasSilent.toggle() } else { sources[node] = nil }
        }
    }

    private func noticeGaps(_ client: Forwarder) {
        let gateway = client.gateway
        let missing = gateway.topology.map.members.filter { awaits($0, client) }
        if !missing.isEmpty {
            nextConnectTime = min(nextConnectTime, gateway.now + Self.retryMilliseconds)
            client.wake(at: nextConnectTime)
        }
        // A primary without slots is no gap, because a dead one stays a member after its failover.
        let targetNode = client.session.tracking?.targetNode
        guard missing.contains(where: { gateway.topology.isPrimary($0.id) || $0.id == targetNode }) else {
            for member in missing where gateway.link(to: member).hasFailed { unreached.insert(member.id) }
            guard exchange(&hasGap, with: false) else { return }
            lastFlush.isEmpty = false
            return noteLoss()
        }
        hasGap = true
        if gateway.now - lastFlush.time >= Self.flushMilliseconds { noteLoss() }
    }

    // MARK: Streams without reads

    private func connect(_ client: Forwarder, _ tracking: Tracking) {
        let topology = client.gateway.topology
        nextConnectTime = .max
        if tracking.options.contains(.broadcast) {
            for (node, source) in sources where !source.stream.link.leadsToPrimary { sources[node]?.adopt(.off) }
            // A primary without slots has the keys that it imports.
            for member in topology.map.members where member.primary == nil || topology.isPrimary(member.id) {
                guard let stream = client.stream(to: member.index), stream.link.version >= .third else { continue }
                if !stream.hasProfile { stream.prepare() }
                prepare(stream, tracking)
            }
        }
        if target?.stream.isOpen == false || target?.stream.node != tracking.targetNode { closeTarget() }
        guard let id = tracking.target?.id, let node = tracking.targetNode, !tracking.isTargetGone else { return }
        guard let member = topology.map.members.first(where: { $0.id == node }) else {
            return client.gateway.executor.tracker.noteLostTarget(of: client.session.id)
        }
        if target == nil, case let link = client.gateway.link(to: member), link.takesRequests, link.version >= .third {
            target = Source(stream: link.openFeed(for: client))
            target?.stream.prepare()
        }
        target?.adopt(.redirects(to: id))
    }

    private func closeTarget() {
        target?.adopt(.off)
        target.take()?.stream.abandon()
    }
}
