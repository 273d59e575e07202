// Carries the steps of a transaction between simulated nodes, with delays, and holds answers for the write quorum.

internal import ApusCluster
internal import ApusEngine
internal import ApusProtocol
internal import ApusSimulator
internal import ApusTransactions

/// A stream and its remote session.
final class SimulatedStream {
    let (entry, owner): (Int, Int)
    /// After the loss, the requests that are on their way may still run.
    var isLost = false
    var requests: [[UInt8]] = []
    var answer: [UInt8]?
    private let data: DataNode
    private let remote: TestClient
    /// An answer that leaves when the replicas have so many changes.
    private var held: (bytes: [UInt8], position: Int)?
    private var heardAt: Moment

    init(from entry: Int, to owner: Int, in cluster: DataCluster) {
        (self.entry, self.owner, data, heardAt) = (entry, owner, cluster[owner], cluster.simulation.now)
        remote = data.makeRemoteSession()
    }

    /// Moves a request or an answer, or none. Returns false when the stream has ended.
    func advance(in cluster: DataCluster) -> Bool {
        guard cluster[owner] === data, cluster.simulation.running.contains(owner) else {
            isLost = true
            return false
        }
        if isLost, requests.isEmpty || Int.random(in: 0..<50, using: &cluster.random) == 0 {
            remote.leave()
            return false
        }
        guard isLost ? cluster.awake.contains(owner) : cluster.canExchangeData(entry, owner) else {
            if cluster.simulation.now > heardAt + cluster.nodeTimeout * 2 { isLost = true }
            return true
        }
        heardAt = cluster.simulation.now
        if held == nil, Bool.random(using: &cluster.random) { runRequest() }
        if let held { release(held, in: cluster) }
        return true
    }

    private func runRequest() {
        // A request that has had to wait is still in the remote session's input.
        let request = remote.session.input.isEmpty && !requests.isEmpty ? requests.removeFirst() : []
        guard !request.isEmpty || !remote.session.input.isEmpty else { return }
        let reply = request.withBytes(remote.send)
        if !reply.isEmpty { held = (reply, data.executor.hasUsedData ? data.log.count : 0) }
    }

    private func release(_ reply: (bytes: [UInt8], position: Int), in cluster: DataCluster) {
        if reply.position == 0 || cluster.isConfirmed(reply.position, on: owner) && !data.hasLeaseEnded {
            (answer, held) = (reply.bytes, nil)
        } else if data.hasLeaseEnded || cluster.simulation[owner].myself.isReplica {
            (isLost, requests, held) = (true, [], nil)
        }
    }
}

final class SimulatedTransport: TransactionTransport {
    let entry: Int
    private unowned let cluster: DataCluster
    private let data: DataNode
    private var streams: [NodeID: SimulatedStream] = [:]

    init(on entry: Int, in cluster: DataCluster) { (self.entry, self.cluster, data) = (entry, cluster, cluster[entry]) }

    /// Whether the process that it belongs to still exists.
    var isAlive: Bool { cluster[entry] === data && cluster.simulation.running.contains(entry) }
    var topology: Topology { data.topology }
    var now: Int64 { data.executor.now }
    var watches: [Int: NodeID]? { [:] }

    func obstacle(to node: NodeID) -> LinkFailure? {
        let owner = cluster.simulation.running.first { cluster.simulation[$0].myself.id == node }
        guard let owner, cluster.canExchangeData(entry, owner) else { return LinkFailure("it does not answer") }
        guard streams[node]?.isLost != false else { return nil }
        let stream = SimulatedStream(from: entry, to: owner, in: cluster)
        streams[node] = stream
        cluster.transactions?.streams.append(stream)
        return nil
    }

    func send(_ step: Step, to node: NodeID) {
        guard let stream = streams[node], !stream.isLost else { return }
        let request = ReplyBuffer(capacity: 256)
        step.write(to: request)
        stream.requests.append(request.unsent.array)
    }

    func receive(from node: NodeID) -> StepResult? {
        guard let stream = streams[node], !stream.isLost else { return .lost(reason: "the link is closed") }
        guard let bytes = stream.answer.take() else { return nil }
        guard let (answer, replies) = try? bytes.withBytes(StepAnswer.read) else {
            preconditionFailure("a guest has given no answer")
        }
        return .answer(answer, replies: replies)
    }

    func disconnect(on node: NodeID) { streams[node]?.isLost = true }
    func wake(at time: Int64) {}
    func end() { streams.keys.forEach(disconnect) }
}
