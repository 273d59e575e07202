// One line of CLUSTER NODES: what a node believes about itself or about another node.

package import ApusCluster
internal import ApusProtocol

package struct NodeLine: Sendable {
    package let id: NodeID
    /// The host is empty for a node that has never met another one.
    package let address: NodeAddress
    package let busPort: Int
    package let hostname: String
    package private(set) var flags: NodeFlags = []
    package let primary: NodeID?
    package let epoch: UInt64
    /// When the node has last answered, in Unix milliseconds; 0 if it has not since the start of the asked one.
    package let lastPong: Int64
    package let isConnected: Bool
    package private(set) var slots = SlotSet()
    /// The other node of each open slot. Only a node's own line has them.
    package private(set) var migrating: [Int: NodeID] = [:]
    package private(set) var importing: [Int: NodeID] = [:]

    /// Parses the lines of a reply. Unknown flags and attributes are skipped, because later servers may add some.
    package static func all(in text: String) -> [NodeLine] {
        text.split(whereSeparator: \.isNewline).compactMap(NodeLine.init)
    }

    private init?(_ line: Substring) {
        let fields = line.split(separator: " ")
        guard fields.count >= 8, let id = NodeID(fields[0]) else { return nil }
        let attributes = fields[1].split(separator: ",", omittingEmptySubsequences: false)
        let halves = attributes[0].split(separator: "@", omittingEmptySubsequences: false)
        guard let colon = halves[0].lastIndex(of: ":"), let port = UInt16(halves[0][colon...].dropFirst()) else {
            return nil
        }
        self.id = id
        address = NodeAddress(host: String(halves[0][..<colon]), port: Int(port))
        busPort = halves.dropFirst().first.flatMap { Int($0) } ?? Int(port) + 10000
        hostname = attributes.dropFirst().first.map(String.init) ?? ""
        (primary, epoch, isConnected) = (NodeID(fields[3]), UInt64(fields[6]) ?? 0, fields[7] == "connected")
        lastPong = min(max(0, Int64(fields[5]) ?? 0), 1 << 48)
        for word in fields[2].split(separator: ",") { flags.formUnion(NodeFlags(word: word) ?? []) }
        for field in fields[8...] {
            if field.hasPrefix("[") { readOpenSlot(field) } else { slots.formUnion(SlotSet(range: field) ?? SlotSet()) }
        }
    }

    /// Parses `[slot->-target]` or `[slot-<-source]`.
    private mutating func readOpenSlot(_ field: Substring) {
        let parts = field.dropFirst().dropLast().split(separator: "-")
        guard parts.count == 3, let slot = Int(parts[0]), (0..<slotCount).contains(slot) else { return }
        if parts[1] == ">" { migrating[slot] = NodeID(parts[2]) } else { importing[slot] = NodeID(parts[2]) }
    }
}
