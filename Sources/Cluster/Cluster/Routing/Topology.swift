// The hash and the changes of the topology, which is what clients need to find keys: slots, addresses and replicas.

internal import ApusProtocol

extension ClusterCore {
    /// A number that is equal on all nodes that agree about slots, addresses and replicas.
    ///
    /// CRC64 over the primaries with slots in the order of their ids: id, address, host name, slots and replicas of
    /// each. Health, epochs and times are not included.
    var topologyHash: UInt64 {
        let members = nodes.indices.filter { !nodes[$0].isInHandshake }.sorted { nodes[$0].id < nodes[$1].id }
        var replicas: [NodeIndex: [NodeIndex]] = [:]
        for index in members {
            if let primary = nodes[index].replicaOf { replicas[primary, default: []].append(index) }
        }
        var text: [UInt8] = []
        for index in members where nodes[index].isVotingPrimary {
            appendTopology(of: index, to: &text)
            text += Array(nodes[index].slots.description.utf8)
            for replica in replicas[index] ?? [] { appendTopology(of: replica, to: &text) }
        }
        return text.withBytes { CRC64.checksum(of: $0) }
    }

    var topologyText: String { topologyHash.hexText }

    private func appendTopology(of index: NodeIndex, to text: inout [UInt8]) {
        let node = nodes[index]
        text += Array("\n\(node.id) \(node.ip):\(node.port):\(node.tlsPort) \(node.announcement.hostname) ".utf8)
    }
}

extension SlotMap {
    /// The topology hash as in replies: 16 hexadecimal digits.
    public var topologyText: String { topologyHash.hexText }

    /// The ranges of slots that have a new owner or a new address since `previous`, with the new owner.
    public func changes(since previous: SlotMap) -> [(slots: Range<Int>, owner: NodeEndpoint?)] {
        // Comparing indices is not enough: a node's address can change, and an index can be reused for another node.
        let hasMoved = (0..<indexCount).map { place in
            let index = NodeIndex(rawValue: UInt16(place))
            return endpoint(of: index) != previous.endpoint(of: index)
        }
        var changes: [(slots: Range<Int>, owner: NodeEndpoint?)] = []
        for slot in 0..<slotCount {
            let owner = self.owner(of: slot)
            guard owner != previous.owner(of: slot) || owner.map({ hasMoved[Int($0.rawValue)] }) ?? false else {
                continue
            }
            if let last = changes.last, last.slots.upperBound == slot, self.owner(of: slot - 1) == owner {
                changes[changes.count - 1].slots = last.slots.lowerBound..<(slot + 1)
            } else {
                changes.append((slot..<(slot + 1), owner.flatMap { endpoint(of: $0) }))
            }
        }
        return changes
    }
}
