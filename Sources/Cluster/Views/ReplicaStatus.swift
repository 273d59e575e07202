// The replicas of a cluster of one shard report their state to all members, as INFO reports it to a Sentinel. Headers
// lack this: a replica can answer on the bus without having a connection to its primary, or any data.
//
// Only the replies of SENTINEL rest on these messages. Elections ask for positions themselves.

struct ReplicaStatus: Equatable, Sendable {
    let primary: NodeID
    let position: DataPosition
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
        guard words.count >= 6, let primary = NodeID(words[0]), let position = DataPosition(word: words[1]),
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

/// The last status of a node, and the link on which it came. The link is nil for this node's own status.
struct ReceivedStatus: Sendable {
    let status: ReplicaStatus
    let link: LinkID?
}

extension ReplicaStatus {
    /// Sends the status of this replica if it has changed, and once per second. Called at every tick.
    ///
    /// - Parameter linkDownTime: for how long this node has not got the changes of its primary; nil while it gets them.
    static func share(linkDownTime: Duration?, isAnnounced: Bool, _ failover: Failover, _ core: inout ClusterCore) {
        guard let primary = core.myself.replicaOf, core.takesPart else { return }
        let obstacle = failover.obstacleOfData(toReplacing: primary, core)
        // The server learns of a new primary a moment after this state machine.
        let linkDownTime = linkDownTime ?? (core.replication.isSynchronized ? nil : .zero)
        let status = ReplicaStatus(
            primary: core.nodes[primary].id,
            position: core.position,
            linkDownMilliseconds: linkDownTime.map { UInt32(clamping: $0.wholeMilliseconds) },
            mayStand: obstacle == nil,
            writeQuorum: core.configuration.replicaWriteQuorum,
            isAnnounced: isAnnounced
        )
        guard status != core.myself.lastStatus?.status || core.tickCount % 10 == 0 else { return }
        core.nodes[.myself].lastStatus = ReceivedStatus(status: status, link: nil)
        let packet = BusMessage.light(.module(status.message)).encoded()
        for index in core.nodes.indices where index != .myself && core.nodes[index].hasMajorityRules {
            if let link = core.answeredLink(to: index) { core.send(packet, of: .module, on: link) }
        }
    }

    static func receive(_ status: ReplicaStatus, from sender: NodeIndex, on link: LinkID, _ core: inout ClusterCore) {
        core.nodes[sender].lastStatus = ReceivedStatus(status: status, link: link)
    }

    /// The status of a node as a replica of `primary`; nil if it has another primary, or may have restarted since.
    static func status(of index: NodeIndex, following primary: NodeIndex, _ core: ClusterCore) -> ReplicaStatus? {
        let node = core.nodes[index]
        guard node.replicaOf == primary else { return nil }
        guard let last = node.lastStatus else { return estimatedStatus(of: node, following: core.nodes[primary], core) }
        return last.link == node.inbound && last.status.primary == core.nodes[primary].id ? last.status : nil
    }

    /// An older version sends no status. Its offset shows at least whether it has ever copied a primary.
    private static func estimatedStatus(of node: ClusterNode, following primary: ClusterNode, _ core: ClusterCore)
        -> ReplicaStatus?
    {
        guard node.replicationOffset > 0 else { return nil }
        return ReplicaStatus(
            primary: primary.id,
            position: DataPosition(standing: .intact, offset: node.replicationOffset),
            linkDownMilliseconds: primary.isFailed || primary.isSuspected ? 0 : nil,
            mayStand: !node.flags.contains(.noFailover),
            writeQuorum: core.configuration.replicaWriteQuorum,
            isAnnounced: true
        )
    }
}
