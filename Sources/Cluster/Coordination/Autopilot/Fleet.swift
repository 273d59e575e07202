// The cluster as the coordinator sees it when all working members have reported: shards, and the nodes outside them.

internal import ApusCluster

struct Fleet {
    struct Member {
        var place: ClusterLayout.Member
        var shard: ShardID
        /// Nil if the node is dead.
        var report: Report?
        /// Whether the node has been dead for so long that it is replaced.
        var isExpired = false
        /// The new node at the address of this dead one.
        var successor: NodeID?
        /// Whether its disk or its process fails, so that it should get no role and no slots.
        var isSick = false

        var id: NodeID { place.id }
        var name: String { place.name }
        var usage: NodeUsage { report?.usage ?? NodeUsage() }
        var isUp: Bool { report != nil }
        var isDraining: Bool { has(.isDraining) }
        /// Whether the node counts for its shard. A dead one does until it has expired.
        var stays: Bool { !isDraining && !isExpired }
        var isAvailable: Bool { isUp && !isDraining }
        var isEmptyPrimary: Bool { place.primary == nil && place.slots.isEmpty && !has(.holdsKeys) }
        /// The zone, or the host of a node that has none.
        var site: String { place.zone.isEmpty ? place.host : place.zone }

        func has(_ flag: Report.Flags) -> Bool { report?.flags.contains(flag) ?? false }
    }

    struct Shard {
        let primary: Member
        /// The replicas, and nodes that will be replicas when they learn of a failover.
        var others: [Member] = []

        var slots: SlotSet { primary.place.slots }
        var members: [Member] { [primary] + others }
        var stayingCount: Int { others.count(where: \.stays) + (primary.stays ? 1 : 0) }
        /// Whether a silent replica may have the only data. Such a shard keeps its slots and its members.
        var awaitsCopy: Bool { primary.has(.awaitsCopy) }
        /// The replicas that stay, and have the data.
        var copies: [Member] { others.filter { $0.stays && $0.has(.isInStep) && $0.place.primary == primary.id } }
        /// The copies that may get the role.
        var successors: [Member] { copies.filter { !$0.isSick } }
    }

    private(set) var shards: [Shard]
    /// The nodes outside the shards: primaries without slots, and their replicas.
    private(set) var loose: [Member] = []
    /// The nodes outside the shards, by the primary that they copy.
    private var followers: [NodeID: [Member]] = [:]

    /// The order of `members` decides between equal choices.
    init(_ members: [Member]) {
        shards = members.filter { !$0.place.slots.isEmpty }.map { Shard(primary: $0) }
        let byPrimary = Dictionary(shards.indices.map { (shards[$0].primary.id, $0) }) { first, _ in first }
        let byShard = Dictionary(shards.indices.map { (shards[$0].primary.shard, $0) }) { first, _ in first }
        for member in members where member.place.slots.isEmpty {
            if let index = member.place.primary.flatMap({ byPrimary[$0] }) ?? byShard[member.shard] {
                var member = member
                if shards[index].awaitsCopy, member.successor == nil { member.isExpired = false }
                shards[index].others.append(member)
            } else {
                loose.append(member)
                if let primary = member.place.primary { followers[primary, default: []].append(member) }
            }
        }
    }

    /// The nodes outside the shards that copy `primary`.
    func followers(of primary: Member) -> [Member] { followers[primary.id] ?? [] }
}
