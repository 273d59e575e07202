// CLIENT TRACKING on the gateway. The remote sessions of a client track its keys, and send their invalidations here.
//
// - An invalidation must not overtake the old value. So it waits for the replies of the client's present job.
// - Whenever one may have been lost, the client is told that all keys have changed: at the end or the silence of a
//   stream, and when a slot gets another owner.

internal import ApusCluster
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

/// Thread: the worker's.
final class TrackingRelay {
    /// A job that takes longer lets the invalidations pass, and they are repeated after its replies.
    private static let holdMilliseconds: Int64 = 100
    private static let heldLimit = 4096
    private static let retryMilliseconds: Int64 = 100
    /// While a shard cannot report its changes to a client with BCAST, the cache is emptied so often.
    private static let flushMilliseconds: Int64 = 1000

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
    private var held: [InvalidatedKeys] = []
    /// So many of `held` have passed already.
    private var passedCount = 0
    private var heldSince: Int64?
    /// Whether a source or the target was found missing, and the client has not been told since they are complete.
    private var hasGap = false
    /// When the cache was last emptied, and whether the client has got replies since.
    private var lastFlush: (time: Int64, isEmpty: Bool) = (.min / 2, false)
    private var nextConnectTime: Int64 = 0

    var hasSources: Bool { !sources.isEmpty }

    // MARK: Events

    /// Lets the remote session of the client's ordinary stream track the requests that follow.
    func prepare(_ stream: LinkStream, _ tracking: Tracking) {
        guard stream.link.version >= .third else { return add(.all) }
        if sources[stream.node]?.stream !== stream,
            sources.updateValue(Source(stream: stream), forKey: stream.node) != nil
        {
            add(.all)
        }
        // A replica would repeat the changes of its primary.
        if !tracking.options.contains(.broadcast) || stream.link.leadsToPrimary {
            sources[stream.node]?.adopt(RemoteTracking(tracking))
        }
    }

    func add(_ keys: InvalidatedKeys) {
        guard keys == .all || held.count >= Self.heldLimit else { return held.append(keys) }
        (held, passedCount) = ([.all], 0)
    }

    func didConfirm(_ stream: LinkStream) {
        if stream === target?.stream {
            target?.unconfirmedCount -= 1
        } else {
            sources[stream.node]?.unconfirmedCount -= 1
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
        return tracking.options.contains(.broadcast) && client.gateway.topology.isPrimary(member.id)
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
        if mayHaveOldValues {
            let due = (heldSince ?? now) + Self.holdMilliseconds
            heldSince = heldSince ?? now
            guard now >= due else { return client.wake(at: due) }
        }
        let messages = held.dropFirst(mayHaveOldValues ? passedCount : 0)
        if mayHaveOldValues { passedCount = held.count } else { (held, passedCount, heldSince) = ([], 0, nil) }
        for message in messages { deliver(message, client, tracking) }
    }

    private func deliver(_ message: InvalidatedKeys, _ client: Forwarder, _ tracking: Tracking) {
        if message == .all {
            // Each shard reports a FLUSHALL. With BCAST, other connections may fill the cache.
            let isRepeated = lastFlush.isEmpty && client.gateway.now - lastFlush.time < Self.flushMilliseconds
            guard !isRepeated || tracking.options.contains(.broadcast) else { return }
            lastFlush = (client.gateway.now, true)
        }
        guard tracking.targetNode != nil else {
            return client.gateway.executor.tracker.push(invalidated: message.keys, for: client.session)
        }
        guard let stream = target?.stream, stream.isOpen, !stream.link.isSilent, !stream.isBackedUp else {
            hasGap = true
            return client.wake(at: client.gateway.now + Self.retryMilliseconds)
        }
        stream.send(.invalidate, message.encoded)
    }

    private func noticeLosses() {
        for (node, source) in sources where !source.stream.isOpen || source.stream.link.isSilent != source.wasSilent {
            if !source.wasSilent, source.tracking != .off { add(.all) }
            if source.stream.isOpen { sources[node]?.wasSilent.toggle() } else { sources[node] = nil }
        }
    }

    private func noticeGaps(_ client: Forwarder) {
        let gateway = client.gateway
        guard gateway.topology.map.members.contains(where: { awaits($0, client) }) else {
            guard exchange(&hasGap, with: false) else { return }
            lastFlush.isEmpty = false
            return add(.all)
        }
        hasGap = true
        if gateway.now - lastFlush.time >= Self.flushMilliseconds { add(.all) }
        nextConnectTime = min(nextConnectTime, gateway.now + Self.retryMilliseconds)
        client.wake(at: nextConnectTime)
    }

    // MARK: Streams without reads

    private func connect(_ client: Forwarder, _ tracking: Tracking) {
        let topology = client.gateway.topology
        nextConnectTime = .max
        if tracking.options.contains(.broadcast) {
            for node in sources.keys where !topology.isPrimary(node) { sources[node]?.adopt(.off) }
            for shard in topology.shards {
                guard let stream = client.stream(to: shard.primary), stream.link.version >= .third else { continue }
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
