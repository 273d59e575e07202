// The replicas of a cluster of one shard report their state to all members, as INFO reports it to a Sentinel. Headers
// lack this: a replica can answer on the bus without having a connection to its primary, or any data.
//
// Only the replies of SENTINEL rest on these messages. Elections ask for positions themselves.

struct ReplicaStatus: Equatable, Sendable {
    let primary: NodeID
    let position: CopyPosition
    /// For how long the replica has not got the changes of its primary; nil while it gets them.
    let linkDownMilliseconds: UInt32?
    /// Whether its settings and the age of its data let it ask for votes.
    let mayStand: Bool
    /// Its `replica-write-quorum`.
    let writeQuorum: Int
    /// Its `replica-announced`.
    let isAnnounced: Bool

    private static let module = ModuleMessage.moduleID("apuswatch")

    var isLinkUp: Bool { linkDownMilliseconds == nil }

    var message: ModuleMessage {
        let link = linkDownMilliseconds.map(String.init) ?? "up"
        let text = "\(primary) \(position.word) \(link) \(mayStand) \(writeQuorum) \(isAnnounced)"
        return ModuleMessage(module: Self.module, type: 0, payload: Array(text.utf8))
    }
}

extension ReplicaStatus {
    /// Nil if the message belongs to another module, or has a format that this version does not know.
    init?(_ message: ModuleMessage) {
        guard message.module == Self.module, message.type == 0, message.payload.count <= 1024 else { return nil }
        let words = String(decoding: message.payload, as: UTF8.self).split(separator: " ")
        guard words.count >= 6, let primary = NodeID(words[0]), let position = CopyPosition(word: words[1]),
            words[2] == "up" || UInt32(words[2]) != nil, let mayStand = Bool(String(words[3])),
            let writeQuorum = Int(words[4]), let isAnnounced = Bool(String(words[5]))
        else { return nil }
        self.init(
            primary: primary,
            position: position,
            linkDownMilliseconds: UInt32(words[2]),
            mayStand: mayStand,
            writeQuorum: writeQuorum,
            isAnnounced: isAnnounced
        )
    }
}
