// The offsets and lengths in a packet of the cluster bus.
//
// All integers are big-endian, except a module's id. Texts are padded with NULs. Slot s is bit s % 8 of byte s / 8.

enum BusLayout {
    static let signature = Array("RCmb".utf8)
    static let version: UInt16 = 1
    /// Bit 15 of the type field. If it is set, the packet has the light header of 16 bytes instead of the full one.
    static let lightBit: UInt16 = 0x8000
    /// The number of bytes up to and including the type field. These bytes also contain the packet's length.
    static let prefixLength = 14
    static let lightHeaderLength = 16
    static let fullHeaderLength = 2256
    static let ipLength = 46
    static let gossipEntryLength = 104
    static let extensionHeadLength = 8
    static let failLength = NodeID.textLength
    static let updateLength = 8 + NodeID.textLength + SlotSet.byteCount
    static let publicationHeadLength = 8
    static let moduleHeadLength = 13
    /// The byte that shows that a header has a `MembershipMark`.
    static let membershipSign: UInt8 = 0xa5

    /// Offsets in the full header. `length`, `version` and `type` have the same offsets in the light header.
    enum Header {
        static let length = 4
        static let version = 8
        static let port = 10
        static let type = 12
        static let gossipCount = 14
        static let currentEpoch = 16
        static let configEpoch = 24
        static let replicationOffset = 32
        static let sender = 40
        static let slots = 80
        static let replicaOf = 2128
        static let ip = 2168
        static let extensionCount = 2214
        /// `MembershipMark` lies in the bytes 2216 to 2245, which Redis and Valkey reserve.
        static let run = 2216
        static let cluster = 2218
        static let addressee = 2234
        static let membershipFlags = 2242
        static let membershipSign = 2243
        static let membershipStatus = 2244
        static let featureLevel = 2245
        static let otherPort = 2246
        static let busPort = 2248
        static let flags = 2250
        static let state = 2252
        static let traits = 2253
        static let handOver = 2255
    }

    /// Offsets in a gossip entry.
    enum Gossip {
        static let pingSent = 40
        static let pongReceived = 44
        static let ip = 48
        static let port = 94
        static let busPort = 96
        static let flags = 98
        static let otherPort = 100
    }

    /// The numbers of the extensions.
    enum Extension {
        static let hostname: UInt16 = 0
        static let nodename: UInt16 = 1
        static let forgotten: UInt16 = 2
        static let shard: UInt16 = 3
        static let clientIPv4: UInt16 = 4
        /// Redis 8 has given the same number another meaning. The length tells the two apart.
        static let internalSecret: UInt16 = 4
        static let clientIPv6: UInt16 = 5
        static let clientPort: UInt16 = 6
        static let clientTLSPort: UInt16 = 7
        static let availabilityZone: UInt16 = 8
    }
}

extension BusMessage {
    /// The greatest length of a heartbeat with gossip about `nodeCount` nodes, all of them also listed as removed, and
    /// all other extensions.
    public static func longestHeartbeat(_ nodeCount: Int) -> Int {
        BusLayout.fullHeaderLength + nodeCount * (BusLayout.gossipEntryLength + 56) + 8 * (256 + 16)
    }

    /// Sets a flag of `MembershipMark.Status` in an encoded packet, if that has a mark. A broadcast is encoded only once.
    static func insert(_ status: MembershipMark.Status, into packet: inout [UInt8]) {
        guard claimedEpoch(in: packet) != nil, packet[BusLayout.Header.membershipSign] == BusLayout.membershipSign
        else { return }
        packet[BusLayout.Header.membershipStatus] |= status.rawValue
    }

    /// The `configEpoch` in a packet's header; nil if the packet has no full header.
    public static func claimedEpoch(in packet: [UInt8]) -> UInt64? {
        guard packet.count >= BusLayout.fullHeaderLength, packet[BusLayout.Header.type] & 0x80 == 0 else { return nil }
        return packet[BusLayout.Header.configEpoch...].prefix(8).reduce(0) { $0 << 8 | UInt64($1) }
    }
}
