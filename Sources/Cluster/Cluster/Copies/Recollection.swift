// A member's memory of a node that has restarted. It is an extension of the PONG to that node, with these words:
//
//     <digest or -> <epoch> <offset> <shard> <slots or -> [<replica>]…

struct Recollection: Equatable, Sendable {
    private static let extensionType: UInt16 = 0x4151
    static let replicaLimit = 64

    /// The digest of the member's shared entries; nil if it has none to give.
    var digest: UInt64?
    /// The node's claim, and the end of the last change that it has announced.
    var epoch: UInt64 = 0
    var offset: UInt64 = 0
    var shard: ShardID
    var slots = SlotSet()
    var replicas: [NodeID] = []

    var pingExtension: PingExtension {
        let words = [digest?.description ?? "-", "\(epoch)", "\(offset)", "\(shard)", slots.isEmpty ? "-" : slots.word]
        let text = (words + replicas.map(\.description)).joined(separator: " ")
        return .unknown(type: Self.extensionType, content: Array(text.utf8))
    }
}

extension Recollection {
    /// Nil if the heartbeat lacks a valid one.
    init?(in heartbeat: Heartbeat) {
        for case .unknown(Self.extensionType, let content) in heartbeat.extensions {
            let words = String(decoding: content.prefix { $0 != 0 }, as: UTF8.self).split(separator: " ")
            guard (5...5 + Self.replicaLimit).contains(words.count), words[0] == "-" || UInt64(words[0]) != nil,
                let epoch = UInt64(words[1]), let offset = UInt64(words[2]), let shard = NodeID(words[3]),
                let slots = words[4] == "-" ? SlotSet() : SlotSet(word: words[4]),
                let replicas = words[5...].parsed(by: { NodeID($0) })
            else { return nil }
            self.init(digest: UInt64(words[0]), epoch: epoch, offset: offset, shard: ShardID(shard))
            self.slots = slots
            self.replicas = replicas
            return
        }
        return nil
    }
}

extension PingExtension {
    private static let changeOffsetType: UInt16 = 0x4152

    /// The extension with which a primary tells how far its data reach.
    static func changeOffset(_ offset: UInt64) -> PingExtension {
        .unknown(type: changeOffsetType, content: (0..<8).map { UInt8(truncatingIfNeeded: offset >> (56 - 8 * $0)) })
    }

    var changeOffset: UInt64? {
        guard case .unknown(Self.changeOffsetType, let content) = self, content.count == 8 else { return nil }
        return content.reduce(0) { $0 << 8 | UInt64($1) }
    }
}
