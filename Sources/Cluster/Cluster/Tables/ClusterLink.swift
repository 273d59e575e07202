// A connection of the bus. Each of two nodes opens one to the other. A node sends PINGs on the link that it opened, and
// the PONGs return on the same link.

/// Identifies a link in events and effects. A number is never used twice.
public struct LinkID: Hashable, Comparable, Sendable {
    public let rawValue: UInt64

    public init(rawValue: UInt64) { self.rawValue = rawValue }

    public static func < (left: LinkID, right: LinkID) -> Bool { left.rawValue < right.rawValue }
}

public struct ClusterLink: Sendable {
    public enum Direction: Sendable { case inbound, outbound }

    public let id: LinkID
    public let direction: Direction
    public let createdAt: Instant
    /// The node at the other end. For an inbound link, it is unknown until a packet identifies the sender.
    public internal(set) var node: NodeIndex?
    /// The sender of the last packet that did not count as a member's. Its next packet may count, because this node
    /// learns of it meanwhile, or because it learns the id of the cluster.
    var stranger: NodeID?
    public internal(set) var isConnected: Bool
    /// The address at the other end.
    public let peerIP: String
    /// The address of this node on the link, empty until it is connected.
    var localIP: String
    /// Whether the peer has announced on this link that it understands heartbeat extensions.
    var carriesExtensions = false
    /// Whether the peer has sent a PONG on this link after the handshake, and so knows which node opened the link.
    package internal(set) var hasAnswered = false
    /// When the last PING or MEET was sent that the expected node has answered, with the expected port for clients.
    var answeredPing: Instant?
    /// Whether the expected node has answered as a node of another cluster, because it does not know this node yet.
    var awaitsRecognition = false
    /// Whether a packet on this link has shown that its sender is a member. A node closes its links when it leaves.
    package internal(set) var isFromMember = false
    var hasBroughtPacket = false
    /// Whether the other end has shown only a former `cluster-secret`, or none.
    package internal(set) var hasFormerSecret = false
    /// Whether a `ContactQuery` was sent on this link to find out if the peer answers them.
    var hasTriedContactQuery = false
    /// Whether the digest of the shared entries was sent on this link.
    package var hasToldDigest = false
    var inbox = BusInbox()
    /// When the unanswered PINGs and MEETs were sent, oldest first. PONGs come in the same order.
    var unansweredSince: [UnansweredPing] = []
}

/// The open links, oldest first.
package struct LinkTable: Sendable {
    /// In ascending order of their ids, because each new id is greater than the last.
    private(set) var links: [ClusterLink] = []
    /// The ids of `links`, at the same positions. Every packet causes a search, which is faster in this smaller array.
    private var ids: [UInt64] = []
    private var nextID: UInt64 = 1

    mutating func open(
        _ direction: ClusterLink.Direction,
        node: NodeIndex?,
        peerIP: String,
        localIP: String,
        at now: Instant
    ) -> LinkID {
        assert(ids.count == links.count && ids.last ?? 0 < nextID)
        assert(direction == .inbound || node != nil, "an outbound link leads to a known node")
        defer { nextID += 1 }
        let id = LinkID(rawValue: nextID)
        ids.append(nextID)
        links.append(
            ClusterLink(
                id: id,
                direction: direction,
                createdAt: now,
                node: node,
                isConnected: direction == .inbound,
                peerIP: peerIP,
                localIP: localIP
            )
        )
        return id
    }

    package func contains(_ id: LinkID) -> Bool { position(of: id) != nil }

    package subscript(id: LinkID) -> ClusterLink {
        _read { yield links[requiredPosition(of: id)] }
        _modify { yield &links[requiredPosition(of: id)] }
    }

    mutating func remove(_ id: LinkID) {
        let position = requiredPosition(of: id)
        assert(links[position].node == nil, "a node would keep a closed link")
        links.remove(at: position)
        ids.remove(at: position)
    }

    private func requiredPosition(of id: LinkID) -> Int {
        guard let position = position(of: id) else { preconditionFailure("link \(id.rawValue) is closed") }
        return position
    }

    private func position(of id: LinkID) -> Int? {
        var (low, high) = (0, ids.count)
        while low < high {
            let middle = (low + high) / 2
            if ids[middle] < id.rawValue { low = middle + 1 } else { high = middle }
        }
        return low < ids.count && ids[low] == id.rawValue ? low : nil
    }
}

struct UnansweredPing: Sendable {
    let sent: Instant
    /// The node timeout that it has named, if any.
    let namedTimeout: Duration?
}
