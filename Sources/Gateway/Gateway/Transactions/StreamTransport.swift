// Carries the steps of a transaction across shards on the streams of a forwarder.

internal import ApusCluster
internal import ApusProtocol
internal import ApusTransactions

/// Thread: the worker's.
final class StreamTransport: TransactionTransport {
    /// The sources that the home may lack for EVALSHA.
    var scripts: [[UInt8]] = []
    /// The sources that the entry node has seen for the first time. Each node of the transaction gets them.
    var newScripts: [[UInt8]] = []
    @safe private unowned(unsafe) let client: Forwarder
    /// Whether it opens streams of its own, because those of the client are in use.
    private let hasOwnStreams: Bool
    private let isWatching: Bool
    private let start: Int64
    private var streams: [LinkStream] = []
    private var nodesWithNewScripts: [NodeID] = []

    /// - Parameter isWatching: whether the client's watches count.
    init(for client: Forwarder, hasOwnStreams: Bool, isWatching: Bool = false) {
        self.client = client
        self.hasOwnStreams = hasOwnStreams
        self.isWatching = isWatching
        start = client.gateway.now
    }

    var topology: Topology { client.gateway.topology }
    var now: Int64 { client.gateway.now }

    var watches: [Int: NodeID]? {
        guard isWatching else { return [:] }
        return client.watches.areBroken(topology) ? nil : client.watches.streams.mapValues(\.node)
    }

    func obstacle(to node: NodeID) -> LinkFailure? {
        if let stream = stream(to: node), stream.isOpen, stream.link.takesRequests { return nil }
        guard let member = topology.map.members.first(where: { $0.id == node }) else {
            return LinkFailure("its node has left the cluster")
        }
        let link = client.gateway.link(to: member)
        guard link.takesRequests,
            let stream = hasOwnStreams ? link.openStream(for: client) : client.stream(to: member.index)
        else {
            return LinkFailure(link.problem, isFinal: link.isRefused, isConnecting: link.isConnecting)
        }
        if hasOwnStreams { client.feeds?.tracking?.noteLoss() }
        streams.removeAll { $0.node == node }
        streams.append(stream)
        return nil
    }

    func takesOptions(_ node: NodeID) -> Bool { stream(to: node)?.link.version ?? .first >= .second }

    func roundTripMicroseconds(to node: NodeID) -> Int64 { stream(to: node)?.link.roundTrip.shortestMicroseconds ?? 0 }

    func send(_ step: Step, to node: NodeID) {
        guard let stream = stream(to: node), stream.isOpen else { return }
        if step.isAnswered {
            assert(!stream.owesWork, "a node owes one answer at a time")
            stream.prepare()
            stream.owesWork = true
        } else if !stream.hasProfile {
            stream.prepare()
        }
        if case .decide = step { for source in scripts { stream.send(.script, source) } }
        if !newScripts.isEmpty, case .tentative = step, step.isAnswered, !nodesWithNewScripts.contains(node) {
            nodesWithNewScripts.append(node)
            for source in newScripts { stream.send(.script, source) }
        }
        stream.queue(step.write)
        stream.flush()
    }

    func receive(from node: NodeID) -> StepResult? {
        guard let stream = stream(to: node) else { return .lost(reason: "its node has left the cluster") }
        if stream.link.isSilent, isUnresponsive(stream.link) { stream.abandon(because: stream.link.problem) }
        guard let event = stream.nextEvent() else { return nil }
        stream.owesWork = false
        switch event {
        case .reply(let range):
            defer { stream.discardReplies() }
            client.didConsume(byteCount: range.count)
            if let (answer, replies) = try? StepAnswer.read(stream.received[range]) {
                return .answer(answer, replies: replies)
            }
        case .end(.refused(let error)): return .answer(.refused(error), replies: [])
        case .end(.lost(let reason)): return .lost(reason: reason)
        case .end(.killed): return .lost(reason: "the owner has closed the connection")
        case .notice: break
        }
        stream.abandon()
        return .lost(reason: "a node has given an invalid answer")
    }

    func disconnect(on node: NodeID) { stream(to: node)?.abandon() }
    func wake(at time: Int64) { client.wake(at: time) }

    /// Frees the streams for the client's next job.
    func end() { for stream in streams where hasOwnStreams || stream.owesWork { stream.abandon() } }

    private func stream(to node: NodeID) -> LinkStream? { streams.first { $0.node == node } }

    /// A recovery is repeated anyway, and so need not wait for a silent node.
    private func isUnresponsive(_ link: OutgoingLink) -> Bool {
        link.isReplaced || client.isOfNode || now - start >= client.gateway.timeout
    }
}
