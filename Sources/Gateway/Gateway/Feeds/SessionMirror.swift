// Gives one client a listening session on other members: for MONITOR, and for its subscriptions on members of version
// 1.1, which lack `SharedSubscriptions`.

internal import ApusCluster
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol
internal import ApusTransactions

final class SessionMirror {
    private static let retryMilliseconds: Int64 = 250
    /// Its reply shows that the requests before it have run.
    private static let marker = (["PING"] as Request).encoded

    var isMonitor = false
    /// With the number of markers that the member has not answered.
    private var feeds: [NodeID: (stream: LinkStream, markerCount: Int)] = [:]
    private var retryTime: Int64 = 0

    func linksDidChange() { retryTime = 0 }

    func change(_ topic: Topic, isOn: Bool) {
        retryTime = 0
        for (node, feed) in feeds where feed.stream.link.version < .third {
            (Self.request(topic, isOn: isOn) + Self.marker).withBytes(feed.stream.queue)
            feed.stream.flush()
            feeds[node]?.markerCount += 1
        }
    }

    func awaits(_ member: SlotMap.Member, _ session: Session) -> Bool {
        feeds[member.id].map { $0.markerCount > 0 } ?? needs(member, session)
    }

    /// Delivers what has arrived, and opens and closes streams.
    func advance(_ client: Forwarder) {
        let (gateway, session) = (client.gateway, client.session)
        for (node, feed) in feeds {
            let stream = feed.stream
            while case .reply(let range) = stream.nextEvent() {
                if !deliver(stream.received[range], client) { feeds[node]?.markerCount -= 1 }
            }
            stream.discardReplies()
            let isNeeded = stream.link.version < .third ? session.isSubscriber : isMonitor
            if !isNeeded, feeds[node]?.markerCount ?? 0 <= 0 { stream.abandon() }
            guard !stream.isOpen else { continue }
            feeds[node] = nil
            retryTime = min(retryTime, gateway.now + Self.retryMilliseconds)
        }
        guard isMonitor || !gateway.topology.map.supports(.clusterView) else { return }
        if gateway.now >= retryTime { openMissingStreams(client) }
        if retryTime < .max { client.wake(at: retryTime) }
    }

    func close() { for feed in feeds.values { feed.stream.abandon() } }

    private func needs(_ member: SlotMap.Member, _ session: Session) -> Bool {
        member.index != .myself && (member.lacks(.clusterView) ? session.isSubscriber : isMonitor)
    }

    private func openMissingStreams(_ client: Forwarder) {
        let gateway = client.gateway
        retryTime = .max
        for member in gateway.topology.map.members where feeds[member.id] == nil && needs(member, client.session) {
            let (link, isOlder) = (gateway.link(to: member), member.lacks(.clusterView))
            guard link.takesRequests, isOlder == (link.version < .third) else {
                retryTime = gateway.now + Self.retryMilliseconds
                continue
            }
            let stream = link.openFeed(for: client)
            // In RESP3, messages and confirmations are pushes, and differ from the replies to markers.
            stream.prepare(version: 3)
            let requests =
                isOlder
                ? client.session.topics.flatMap { Self.request($0, isOn: true) } + Self.marker
                : (["MONITOR"] as Request).encoded
            requests.withBytes(stream.queue)
            stream.flush()
            feeds[member.id] = (stream, 1)
        }
    }

    /// Returns false for the reply to a request.
    private func deliver(_ bytes: Bytes, _ client: Forwarder) -> Bool {
        let (session, host) = (client.session, client.gateway.executor.host)
        // A line of MONITOR begins with its time.
        if bytes[0] == UInt8(ascii: "+"), (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(bytes[1]) {
            if isMonitor { host.push(PushedFrame(encoded: bytes.array), to: session) }
            return true
        }
        guard bytes[0] == UInt8(ascii: ">") else { return false }
        // A message may be on its way when the client unsubscribes.
        let words = bytes.elements.map(\.string)
        if let kind = ChannelKind(ofMessage: words), session.isSubscribed(to: words[1], kind) {
            host.push(PushedFrame(words), to: session)
        }
        return true
    }

    /// Each request has one topic, which a user may be denied alone.
    private static func request(_ topic: Topic, isOn: Bool) -> [UInt8] {
        let prefix = topic.kind == .plain ? "" : topic.kind == .pattern ? "P" : "S"
        return ([prefix + (isOn ? "SUBSCRIBE" : "UNSUBSCRIBE"), topic.name] as Request).encoded
    }
}
