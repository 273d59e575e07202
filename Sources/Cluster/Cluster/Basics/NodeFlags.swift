// The flags of a node: 16 bits in headers and gossip, words in nodes.conf.

/// The flags of a node. As in Redis and Valkey, gossip passes on bits that this server does not know.
public struct NodeFlags: OptionSet, Hashable, Sendable {
    public var rawValue: UInt16

    public init(rawValue: UInt16) { self.rawValue = rawValue }

    public static let primary = NodeFlags(rawValue: 0x0001)
    public static let replica = NodeFlags(rawValue: 0x0002)
    /// PFAIL: the node does not answer the sender of this flag.
    public static let suspected = NodeFlags(rawValue: 0x0004)
    /// FAIL: the node was declared dead, usually because a majority of the primaries suspects it.
    public static let failed = NodeFlags(rawValue: 0x0008)
    public static let myself = NodeFlags(rawValue: 0x0010)
    /// The handshake with the node is not complete, so its id is temporary. Gossip does not mention such nodes.
    public static let handshake = NodeFlags(rawValue: 0x0020)
    public static let withoutAddress = NodeFlags(rawValue: 0x0040)
    /// The first packet to the node must be a MEET instead of a PING.
    public static let meet = NodeFlags(rawValue: 0x0080)
    /// A spare replica of another primary may move to this primary when this primary has no live replica.
    public static let attractsReplicas = NodeFlags(rawValue: 0x0100)
    public static let noFailover = NodeFlags(rawValue: 0x0200)
    public static let understandsExtensions = NodeFlags(rawValue: 0x0400)
    public static let understandsLightPublish = NodeFlags(rawValue: 0x0800)
    /// The node understands MODULE messages with the short header, and a MEET on an established link.
    public static let understandsLightModule = NodeFlags(rawValue: 0x1000)
    /// A replica reports that its primary has failed.
    public static let primaryFailed = NodeFlags(rawValue: 0x2000)

    /// The flags that every node of Apus has.
    static let capabilities: NodeFlags = [.understandsExtensions, .understandsLightPublish, .understandsLightModule]
    /// The flags that are copied from each full packet header of the node itself.
    static let selfReported: NodeFlags = [
        .noFailover, .understandsLightPublish, .understandsLightModule, .primaryFailed,
    ]

    /// The words of CLUSTER NODES and nodes.conf, in their order.
    private static let words: [(flag: NodeFlags, word: String)] = [
        (.myself, "myself"), (.primary, "master"), (.replica, "slave"), (.suspected, "fail?"), (.failed, "fail"),
        (.handshake, "handshake"), (.withoutAddress, "noaddr"), (.noFailover, "nofailover"),
    ]

    /// The words with commas between them, `noflags` if there are none.
    public var text: String {
        let words = NodeFlags.words.filter { contains($0.flag) }.map(\.word)
        return words.isEmpty ? "noflags" : words.joined(separator: ",")
    }

    /// The flag for a word, also for the newer words `primary` and `replica`. Empty for `noflags`, nil for unknown
    /// words.
    package init?(word: some StringProtocol) {
        switch word {
        case "noflags": self = []
        case "primary": self = .primary
        case "replica": self = .replica
        default:
            guard let known = NodeFlags.words.first(where: { $0.word == word }) else { return nil }
            self = known.flag
        }
    }
}
