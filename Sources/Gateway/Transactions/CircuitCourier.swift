// Carries the steps of a transaction across shards on the circuits of a forwarder.

internal import ApusCluster
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

/// Thread: the worker's.
final class CircuitCourier: Courier {
    /// The sources that the home may lack for EVALSHA.
    var scripts: [[UInt8]] = []
    @safe private unowned(unsafe) let client: Forwarder
    /// Whether it opens circuits of its own, because those of the client are in use.
    private let isApart: Bool
    private let isWatching: Bool
    private let start: Int64
    private var circuits: [Circuit] = []

    /// - Parameter isWatching: whether the client's watches count.
    init(for client: Forwarder, isApart: Bool, isWatching: Bool = false) {
        (self.client, self.isApart, self.isWatching, start) = (client, isApart, isWatching, client.gateway.now)
    }

    var topology: Topology { client.gateway.topology }
    var now: Int64 { client.gateway.now }

    var watches: [Int: NodeID]? {
        guard isWatching else { return [:] }
        return client.watches.areBroken(topology) ? nil : client.watches.circuits.mapValues(\.node)
    }

    func obstacle(to node: NodeID) -> Obstacle? {
        if let circuit = circuit(to: node), circuit.isOpen, circuit.link.takesRequests { return nil }
        guard let member = topology.map.members.first(where: { $0.id == node }) else {
            return Obstacle("its node has left the cluster")
        }
        let link = client.gateway.link(to: member)
        guard link.takesRequests,
            let circuit = isApart ? link.openCircuit(for: client) : client.circuit(to: member.index)
        else {
            return Obstacle(link.problem, isFinal: link.isRefused)
        }
        circuits.removeAll { $0.node == node }
        circuits.append(circuit)
        return nil
    }

    func send(_ step: Step, to node: NodeID) {
        guard let circuit = circuit(to: node), circuit.isOpen else { return }
        if step.isAnswered {
            circuit.prepare()
            circuit.owesWork = true
        }
        if case .decide = step { for source in scripts { circuit.send(.script, source) } }
        circuit.queue(step.write)
        circuit.flush()
    }

    func receive(from node: NodeID) -> Delivery? {
        guard let circuit = circuit(to: node) else { return .lost(reason: "its node has left the cluster") }
        if circuit.link.isSilent, isHopeless(circuit.link) { circuit.abandon(because: circuit.link.problem) }
        guard let event = circuit.nextEvent() else { return nil }
        circuit.owesWork = false
        switch event {
        case .reply(let range):
            defer { circuit.discardReplies() }
            client.didConsume(byteCount: range.count)
            if let (answer, replies) = try? Answer.read(circuit.received[range]) {
                return .answer(answer, replies: replies)
            }
        case .end(.refused(let error)): return .answer(.refused(error), replies: [])
        case .end(.lost(let reason)): return .lost(reason: reason)
        case .end(.killed): return .lost(reason: "the owner has closed the connection")
        case .notice: break
        }
        circuit.abandon()
        return .lost(reason: "a node has given an invalid answer")
    }

    func hangUp(on node: NodeID) { circuit(to: node)?.abandon() }
    func wake(at time: Int64) { client.wake(at: time) }

    /// Frees the circuits for the client's next job.
    func end() { for circuit in circuits where isApart || circuit.owesWork { circuit.abandon() } }

    private func circuit(to node: NodeID) -> Circuit? { circuits.first { $0.node == node } }

    /// A recovery is repeated anyway, and so need not wait for a silent node.
    private func isHopeless(_ link: OutgoingLink) -> Bool {
        link.isReplaced || client.isOfNode || now - start >= client.gateway.timeout
    }
}
