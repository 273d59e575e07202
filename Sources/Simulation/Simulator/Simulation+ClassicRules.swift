// Lets nodes behave like Redis and Valkey. Runs with these rules must fail, which shows that the checks find faults.

import ApusCluster

extension Simulation {
    /// Returns the packet without the flags for hand-overs. Its receiver takes the sender for Redis, and follows the
    /// rules of a mixed cluster.
    func removingHandOverFlags(from packet: [UInt8]) -> [UInt8] {
        guard case .full(var header, let body)? = try? BusMessage(decoding: packet[...]) else { return packet }
        header.handOver = []
        return BusMessage.full(header, body).encoded()
    }

    /// Lets a node begin each link with a MEET while the member opens none, whichever node has its address.
    mutating func meetAgainAsValkeyDoes(on number: Int) {
        administer(number) { state, now in
            for index in state.nodes.indices where !state.nodes[index].isInHandshake {
                guard state.nodes[index].inbound == nil, let id = state.nodes[index].outbound,
                    state.core.links[id].isConnected,
                    now - state.core.links[id].createdAt > state.configuration.handshakeTimeout / 2
                else { continue }
                state.core.nodes[index].flags.insert(.meet)
            }
        }
    }
}
