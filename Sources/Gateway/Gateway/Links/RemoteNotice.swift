// The lines with which a remote session tells the entry node that a request has no reply, or none yet. They stand among
// its replies. No reply can begin with their type byte, so a script cannot forge one.
//
//     @D <kind> <slot> <node or -> <text>         a redirect
//     @W <milliseconds or -> [<index> <text>]...  the command waits for keys
//     @R                                          one of these keys may be ready

internal import ApusCluster
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

/// The reason why a request has not run. The remote session drops the requests after it, too.
struct Redirect: Equatable {
    enum Kind: Int {
        /// `node` owns the slot.
        case moved
        /// The keys are on `node`, which imports the slot.
        case ask
        /// The slot moves, and this node has only some of the keys.
        case splitSlot
        /// The node cannot serve the slot now. `text` is the reason.
        case unavailable
        /// `text` is an error that may soon be over, such as LOADING.
        case refused
        /// The node lacks the script of EVALSHA. `text` is the error.
        case missingScript
        /// A script was undone, and must run across shards. The watches stay. This notice needs `ClusterFeature.scriptsAcrossShards`.
        case otherShards
    }

    let kind: Kind
    let slot: Int
    let node: NodeID?
    let text: String

    init(_ kind: Kind, slot: Int = 0, node: NodeID? = nil, _ text: String = "") {
        self.kind = kind
        self.slot = slot
        self.node = node
        self.text = text
    }

    /// Whether the node cannot serve the slot, and no planned step of the cluster is the reason.
    var isOutage: Bool {
        kind == .unavailable && text == Self.downText || kind == .refused && ErrorKind(text) == .loading
    }

    private static let downText = "the cluster is down"

    /// Returns nil for a refusal that will not pass.
    init?(_ refusal: CommandRefusal) {
        guard refusal.willPass else { return nil }
        self = refusal.outage.map { Redirect(.unavailable, $0) } ?? Redirect(.refused, refusal.text)
    }

    init(_ route: Route, slot: Int, _ map: SlotMap) {
        self =
            switch route {
            case .moved(let node): Redirect(.moved, slot: slot, node: map.member(node)?.id)
            case .ask(let node): Redirect(.ask, slot: slot, node: map.member(node)?.id)
            case .tryAgain: Redirect(.splitSlot, slot: slot)
            case .handOver: Redirect(.unavailable, slot: slot, "its slot is being handed over")
            case .unassigned: Redirect(.unavailable, slot: slot, "no node serves slot \(slot)")
            case .here, .down, .downForWrites, .readOnly: Redirect(.unavailable, slot: slot, Self.downText)
            }
    }
}

enum RemoteNotice: Equatable {
    case redirect(Redirect)
    /// The command would block for so long, or without a limit. It must be tried again with these arguments replaced.
    case waiting(milliseconds: Int64?, replacements: [Int: [UInt8]])
    /// Follows `waiting`. The command has not run again.
    case ready

    static var typeByte: UInt8 { UInt8(ascii: "@") }

    /// - Parameter line: without the type byte and the line break.
    init?(_ line: Bytes) {
        let words = line.text.split(separator: " ")
        switch words.first {
        case "D":
            guard words.count >= 4, let kind = Int(words[1]).flatMap(Redirect.Kind.init), let slot = Int(words[2]),
                (0..<slotCount).contains(slot)
            else { return nil }
            self = .redirect(Redirect(kind, slot: slot, node: NodeID(words[3]), words[4...].joined(separator: " ")))
        case "W" where words.count % 2 == 0:
            var replacements: [Int: [UInt8]] = [:]
            for place in stride(from: 2, to: words.count, by: 2) {
                guard let index = Int(words[place]) else { return nil }
                replacements[index] = Array(words[place + 1].utf8)
            }
            self = .waiting(milliseconds: Int64(words[1]).map { max(0, $0) }, replacements: replacements)
        case "R": self = .ready
        default: return nil
        }
    }

    var encoded: [UInt8] {
        let line =
            switch self {
            case .redirect(let redirect):
                "D \(redirect.kind.rawValue) \(redirect.slot) \(redirect.node?.description ?? "-") \(redirect.text)"
            case .waiting(let milliseconds, let replacements):
                "W \(milliseconds?.description ?? "-")" + replacements.map { " \($0) \($1.text)" }.joined()
            case .ready: "R"
            }
        return [Self.typeByte] + line.utf8 + "\r\n".utf8
    }
}
