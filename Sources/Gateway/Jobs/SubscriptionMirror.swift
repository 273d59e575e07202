// Repeats the subscriptions of a client on all other members.
//
// A remote session gets only the messages that begin on its node, and so does a client of the gateway. Copies from the
// bus and the events that a replica repeats go to neither. So each message arrives once, whatever its kind, and a
// failover leaves no gap, because the replicas have the subscriptions already.
//
// The confirmation of a change waits for the members, but the client's next requests do not. Clients such as Celery send
// many SUBSCRIBEs without waiting, and expect them to overtake the work that they start on other connections.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol
internal import ApusTransactions

final class SubscriptionMirror {
    /// A member that takes longer gets the change later.
    private static let patienceMilliseconds: Int64 = 1000
    /// Its reply shows that the requests before it have run.
    private static let marker = (["PING"] as Request).encoded

    private var streams: [NodeID: LinkStream] = [:]
    /// For each member, the markers that it has not answered.
    private var markerCounts: [NodeID: Int] = [:]
    /// The last command that changes the subscriptions.
    private var change: [UInt8] = []
    private var deadline: Int64?

    /// Whether a member may lack a change. The client must not get its confirmation yet.
    var holdsOutput: Bool { deadline != nil }

    /// Sends a change to the members. The entry node makes it next.
    func add(_ request: ParsedRequest, _ client: Forwarder) {
        change = request.bytes.array
        deadline = deadline ?? client.gateway.now + Self.patienceMilliseconds
        client.router.noteMirrored()
        for stream in streams.values where stream.isOpen { send(change, on: stream) }
        openMissingStreams(client)
    }

    /// Lets the client's output leave when the members have all changes.
    func releaseOutputIfDue(_ client: Forwarder) {
        guard let deadline else { return }
        let gateway = client.gateway
        let isAwaited = gateway.topology.map.members.dropFirst().contains { member in
            let link = gateway.link(to: member)
            return link.takesRequests ? markerCounts[member.id] ?? 0 > 0 : !link.hasFailed && !link.isSilent
        }
        if isAwaited, gateway.now < deadline { return client.wake(at: min(deadline, gateway.now + 10)) }
        self.deadline = nil
        gateway.host.sendOutput(of: client.session)
    }

    func close() { for stream in streams.values { stream.abandon() } }

    func openMissingStreams(_ client: Forwarder) {
        let session = client.session
        for member in client.gateway.topology.map.members.dropFirst() where streams[member.id]?.isOpen != true {
            let link = client.gateway.link(to: member)
            guard link.takesRequests else { continue }
            var requests = session.subscribingRequests.flatMap { Request(words: $0).encoded }
            if client.router.isAboutToSubscribe { requests += change }
            let stream = link.openStream(for: client)
            streams[member.id] = stream
            markerCounts[member.id] = 0
            send(requests, on: stream)
        }
    }

    private func send(_ requests: [UInt8], on stream: LinkStream) {
        // In RESP3, messages and confirmations are pushes, and differ from the replies to markers.
        stream.prepare(version: 3)
        (requests + Self.marker).withBytes(stream.queue)
        stream.flush()
        markerCounts[stream.node, default: 0] += 1
    }

    func deliverMessages(_ client: Forwarder) {
        for (node, stream) in streams {
            while case .reply(let range) = stream.nextEvent() {
                let bytes = stream.received[range]
                if bytes[0] == UInt8(ascii: ">") {
                    deliver(bytes, client)
                } else {
                    markerCounts[node] = max(0, (markerCounts[node] ?? 0) - 1)
                }
            }
            stream.discardReplies()
            if !stream.isOpen {
                streams[node] = nil
                markerCounts[node] = nil
            }
        }
    }

    private func deliver(_ push: Bytes, _ client: Forwarder) {
        let words = push.elements
        guard words.count >= 3 else { return }
        let (type, session) = (words[0].string, client.session)
        let kind: ChannelKind? =
            type.isWord("message")
            ? .plain : type.isWord("pmessage") ? .pattern : type.isWord("smessage") ? .sharded : nil
        // The remote sessions subscribe before the client does, and a message may be on its way when the client
        // unsubscribes.
        guard let kind, session.isSubscribed(to: words[1].string, kind) else { return }
        var bytes = push.array
        if session.version == 2 { bytes[0] = UInt8(ascii: "*") }
        client.gateway.executor.host.push(PushedFrame(encoded: bytes), to: session)
    }
}
