// Repeats the subscriptions of all clients of one worker's gateway on the other members, with one stream for each.
//
// A remote session gets only the messages that begin on its node, and so does a client of the gateway. Copies from the
// bus and the events that a replica repeats go to neither. So each message arrives once, whatever its kind, and a
// failover leaves no gap, because the replicas have the subscriptions already.

internal import ApusCluster
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

/// Its forwarder belongs to the node, and the job never ends.
final class SharedSubscriptions: GatewayJob {
    private static let retryMilliseconds: Int64 = 100

    private var counts: [Topic: Int] = [:]
    private var changed: Set<Topic> = []
    /// That of the last change that was sent.
    private var lastSerial = 0
    /// With the last `SubscriptionChange.serial` that the member has confirmed.
    private var feeds: [NodeID: (stream: LinkStream, serial: Int)] = [:]
    /// The clients whose output waits for a confirmation.
    private var waiting: [Int64: Forwarder] = [:]
    private var retryTime: Int64 = 0

    var isEmpty: Bool { counts.isEmpty }

    func change(_ topic: Topic, isOn: Bool) {
        let count = counts[topic, default: 0] + (isOn ? 1 : -1)
        counts[topic] = count > 0 ? count : nil
        changed.insert(topic)
    }

    /// Whether a member has yet to confirm a change. If so, the client is alerted at the next confirmation.
    func isAwaited(_ serial: Int, from node: NodeID, by client: Forwarder) -> Bool {
        guard feeds[node].map({ $0.serial < serial }) ?? !counts.isEmpty else { return false }
        waiting[client.session.id] = client
        return true
    }

    func forget(_ client: Forwarder) { waiting[client.session.id] = nil }

    func linksDidChange() { retryTime = 0 }

    func advance(_ client: Forwarder, _ reply: ReplyBuffer) -> Bool {
        let gateway = client.gateway
        for (node, feed) in feeds where feed.stream.hasNews { receive(from: node, on: feed.stream, gateway) }
        let serial = gateway.executor.broker.changeCount
        if !changed.isEmpty {
            var change = SubscriptionChange(serial: serial)
            for topic in exchange(&changed, with: []) { change.counts[topic] = counts[topic] ?? 0 }
            let payload = change.encoded
            for feed in feeds.values { feed.stream.send(.subscribe, payload) }
            lastSerial = serial
        }
        if counts.isEmpty {
            for (node, feed) in feeds where feed.serial >= lastSerial {
                feeds.removeValue(forKey: node)?.stream.abandon()
            }
            retryTime = 0
        } else if gateway.now >= retryTime {
            openMissingStreams(client)
        }
        if !counts.isEmpty, retryTime < .max { client.wake(at: retryTime) }
        return false
    }

    func end(_ client: Forwarder) { for feed in feeds.values { feed.stream.abandon() } }

    private func openMissingStreams(_ client: Forwarder) {
        let gateway = client.gateway
        retryTime = .max
        for member in gateway.topology.map.members.dropFirst()
        where feeds[member.id] == nil && !member.lacks(.clusterView) {
            guard case let link = gateway.link(to: member), link.takesRequests, link.version >= .third else {
                retryTime = gateway.now + Self.retryMilliseconds
                continue
            }
            let stream = link.openFeed(for: client)
            stream.prepare()
            stream.send(.subscribe, SubscriptionChange(serial: lastSerial, counts: counts).encoded)
            feeds[member.id] = (stream, 0)
        }
    }

    private func receive(from node: NodeID, on stream: LinkStream, _ gateway: Gateway) {
        var serial = feeds[node]?.serial ?? 0
        while case .reply(let range) = stream.nextEvent() {
            let bytes = stream.received[range]
            if bytes[0] == UInt8(ascii: ":") {
                serial = Int(bytes.headNumber)
                for client in exchange(&waiting, with: [:]).valuesByKey { client.alert() }
            } else if case let words = bytes.elements.map(\.string), let kind = ChannelKind(ofMessage: words) {
                gateway.executor.broker.deliver(relayed: words, kind, upTo: serial)
            }
        }
        stream.discardReplies()
        feeds[node] = stream.isOpen ? (stream, serial) : nil
        guard case .end(let ending) = stream.nextEvent() else { return }
        retryTime = min(retryTime, gateway.now + 1)
        // The member has dropped messages at its limit of output. A subscriber learns of that only by its end.
        if ending == .killed { gateway.closeSubscribers() }
    }
}
