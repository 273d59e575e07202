// The part of the cluster state that threads need to serve clients. A map is immutable, so each change publishes a new
// map.

public import ApusProtocol
internal import Synchronization

/// The owners of all slots and the cluster state at one moment.
///
/// `servesHere` decides the common case by reading one byte. The slower `route` handles all cases.
public final class SlotMap: Sendable {
    /// Whether a command on a slot can run here without further checks.
    @usableFromInline
    enum Disposition: UInt8 {
        /// Yes: this node owns the slot, it is not MIGRATING, and the cluster state is ok.
        case served
        /// No: `route` must decide.
        case undecided
    }

    /// A node that has completed its handshake.
    public struct Member: Sendable {
        public let index: NodeIndex
        public let id: NodeID
        public let host: String
        public let busPort: Int
        /// Nil for a primary.
        public let primary: NodeIndex?
        /// Nil for this node, and for one that has sent no packet since this one has started.
        public let featureLevel: FeatureLevel?
        /// Whether it is known to have fewer databases than a gateway has by default.
        public let lacksGatewayDatabases: Bool
        /// Whether it is a replica whose process runs only now and then, so that it should not be waited for.
        public let isStallingReplica: Bool
    }

    @usableFromInline let dispositions: [UInt8]
    private let owners: [UInt16]
    private let migrating: [Int: UInt16]
    private let importing: [Int: UInt16]
    /// The slots of this node that another node may have taken. Their commands wait, or are refused if that takes long.
    let undecided: (waiting: SlotSet, refused: SlotSet)
    /// The slots that were offered to this node, and whose keys it may show already.
    let readable: SlotSet

    /// The addresses of the nodes, indexed by `NodeIndex.rawValue`; nil for an index that is not in use.
    private let endpoints: [NodeEndpoint?]
    /// Whether this node is a primary.
    public let isPrimary: Bool
    /// The primary of this node if it is a replica, nil if unknown.
    public let primary: NodeIndex?
    /// The shard of this node. Nil in a map that only allows an import.
    package let shard: ShardID?
    /// Why slots have come to that shard, or have left it.
    package let journal: SlotJournal
    public let health: ClusterHealth
    /// Whether this primary waits for a replica to replace it, because its data may be old.
    package let isYielding: Bool
    public let allowsReadsWhenDown: Bool
    public let allowsShardPubSubWhenDown: Bool
    public let preferredEndpoint: EndpointType
    /// A hash that is equal on all nodes that agree about slot owners, their replicas and their addresses.
    public let topologyHash: UInt64
    public let singleShard: SingleShard
    /// Whether the members have removed this node. It then shows no data, because its users may be outdated.
    public let isForgotten: Bool
    /// Whether a reset has taken this node out of its cluster, and it belongs to no other yet.
    public let hasLeftCluster: Bool
    /// In the order of their indices, so this node is the first.
    public let members: [Member]
    /// The slots of this node; nil if it cannot serve all of them now.
    public let servedSlots: SlotDigest?
    public let ownsAllSlots: Bool
    /// Why the gateway cannot work; nil if it can.
    public let gatewayObstacle: String?
    /// The address of a member whose version has no transactions across shards.
    public let memberWithoutTransactions: String?
    /// Whether all members support that, and the keys may be on several shards.
    public let sendsScriptsAcrossShards: Bool
    /// The least level of this node and of the members that have announced one.
    public let featureLevel: FeatureLevel
    /// The rule on which the owners of slots agree; nil while that is open.
    public let placementRule: PlacementRule?
    /// The placement by which a gateway routes. An owner places its keys by the rule of its own data.
    public let placement: Placement
    /// The databases that all members take for caches.
    public let cacheDatabases: DatabaseMask
    private let cachedOwnership = Mutex<SlotOwnership?>(nil)

    init(_ state: ClusterState) {
        let places = Int(state.nodes.indices.max()?.rawValue ?? 0) + 1
        var endpoints = [NodeEndpoint?](repeating: nil, count: places)
        for index in state.nodes.indices { endpoints[Int(index.rawValue)] = state.nodes[index].endpoint }
        self.endpoints = endpoints
        isPrimary = state.myself.isPrimary
        primary = state.myself.replicaOf
        (shard, journal) = (state.myself.shard, state.core.journal)
        (health, isYielding) = (state.health, state.isYielding)
        allowsReadsWhenDown = state.configuration.allowsReadsWhenDown
        allowsShardPubSubWhenDown = state.configuration.allowsShardPubSubWhenDown
        preferredEndpoint = state.configuration.preferredEndpoint
        topologyHash = state.core.topologyHash
        singleShard = SingleShard(state)
        isForgotten = state.isForgotten
        hasLeftCluster = state.reentry.isOutsideAnyCluster(state.core)
        owners = state.core.slots.owners
        migrating = state.core.slots.migrating.mapValues(\.rawValue)
        importing = state.core.slots.importing.mapValues(\.rawValue)
        undecided = state.handOver.offers.undecidedSlots(state.core)
        readable = state.handOver.imports.readableSlots
        members = state.nodes.indices.sorted().filter { !state.nodes[$0].isInHandshake }.map { index in
            Member(
                index: index,
                id: state.nodes[index].id,
                host: state.nodes[index].ip,
                busPort: Int(state.nodes[index].busPort),
                primary: state.nodes[index].replicaOf,
                featureLevel: state.nodes[index].reported.featureLevel,
                lacksGatewayDatabases: state.nodes[index].reported.lacksGatewayDatabases,
                isStallingReplica: state.nodes[index].isReplica && state.nodes[index].isStalling
            )
        }
        let isServing = state.health == .ok && undecided.refused.isEmpty
        servedSlots = isServing ? state.myself.slots.ranges.reduce(into: SlotDigest()) { $0.add($1) } : nil
        ownsAllSlots = state.myself.slots.count == slotCount
        gatewayObstacle = state.isForgotten ? "the cluster has forgotten this node" : state.foreignMemberObstacle
        memberWithoutTransactions = state.memberWithoutTransactions
        sendsScriptsAcrossShards = state.sendsScriptsAcrossShards
        featureLevel = state.featureLevel
        placementRule = state.core.placementRule
        placement = state.core.placement
        cacheDatabases = state.core.cacheDatabases

        var dispositions = [UInt8](repeating: Disposition.undecided.rawValue, count: slotCount)
        if state.health == .ok {
            for range in state.myself.slots.subtracting(undecided.waiting).subtracting(undecided.refused).ranges {
                dispositions.replaceSubrange(
                    range,
                    with: Array(repeating: Disposition.served.rawValue, count: range.count)
                )
            }
            for slot in migrating.keys { dispositions[slot] = Disposition.undecided.rawValue }
        }
        self.dispositions = dispositions
    }

    /// The same map with the cluster state `fail`.
    private init(withoutLease map: SlotMap) {
        endpoints = map.endpoints
        isPrimary = map.isPrimary
        primary = map.primary
        (shard, journal) = (map.shard, map.journal)
        (health, isYielding) = (.fail, false)
        allowsReadsWhenDown = map.allowsReadsWhenDown
        allowsShardPubSubWhenDown = map.allowsShardPubSubWhenDown
        preferredEndpoint = map.preferredEndpoint
        topologyHash = map.topologyHash
        singleShard = map.singleShard.withoutLease
        isForgotten = map.isForgotten
        hasLeftCluster = map.hasLeftCluster
        members = map.members
        servedSlots = nil
        ownsAllSlots = map.ownsAllSlots
        gatewayObstacle = map.gatewayObstacle
        memberWithoutTransactions = map.memberWithoutTransactions
        sendsScriptsAcrossShards = map.sendsScriptsAcrossShards
        featureLevel = map.featureLevel
        (placementRule, placement) = (map.placementRule, map.placement)
        cacheDatabases = map.cacheDatabases
        owners = map.owners
        migrating = map.migrating
        importing = map.importing
        (undecided, readable) = (map.undecided, map.readable)
        dispositions = [UInt8](repeating: Disposition.undecided.rawValue, count: slotCount)
    }

    /// A map for the commands of another node that moves `slots` here. It allows no keys of other slots.
    public init(importing slots: SlotSet) {
        (endpoints, migrating, importing) = ([], [:], [:])
        owners = (0..<slotCount).map { slots.contains($0) ? NodeIndex.myself.rawValue : .max }
        (isPrimary, primary, health, isYielding) = (true, nil, .ok, false)
        (shard, journal) = (nil, SlotJournal())
        (allowsReadsWhenDown, allowsShardPubSubWhenDown) = (false, false)
        preferredEndpoint = .ip
        topologyHash = 0
        isForgotten = false
        hasLeftCluster = false
        singleShard = SingleShard()
        members = []
        servedSlots = nil
        ownsAllSlots = false
        gatewayObstacle = nil
        undecided = (SlotSet(), SlotSet())
        readable = SlotSet()
        memberWithoutTransactions = nil
        sendsScriptsAcrossShards = false
        featureLevel = .basic
        (placementRule, placement, cacheDatabases) = (nil, .spread, [])
        dispositions = (0..<slotCount).map {
            (slots.contains($0) ? Disposition.served : Disposition.undecided).rawValue
        }
    }

    /// This map with the cluster state `fail`. It is used when the `Lease` has ended, because another node may then own
    /// the slots.
    public var withoutLease: SlotMap { health == .fail ? self : SlotMap(withoutLease: self) }

    /// Whether every command on the slot runs here without further checks, which is the common case.
    @inlinable
    public func servesHere(_ slot: Int) -> Bool { dispositions[slot] == Disposition.served.rawValue }

    /// Whether this node is a serving primary in both maps, and has the same part in each of the slots.
    package func treats(_ slots: some Sequence<Int>, like other: SlotMap) -> Bool {
        [self, other].allSatisfy { $0.isPrimary && $0.health == .ok && $0.supports(.scriptsAcrossShards) }
            && slots.allSatisfy { slot in
                servesHere(slot) == other.servesHere(slot) && isMine(slot) == other.isMine(slot)
                    && migrating[slot] == other.migrating[slot] && importing[slot] == other.importing[slot]
            }
    }

    /// Whether commands on any slot wait for the result of a hand-over.
    public var hasWaitingSlots: Bool { !undecided.waiting.isEmpty }

    /// Whether commands on the slot wait for the result of a hand-over, which is expected in a moment.
    public func waitsForHandOver(_ slot: Int) -> Bool { undecided.waiting.contains(slot) }

    /// The slots that this node has offered, and that another node may have taken.
    package var offeredSlots: Set<Int> { Set((undecided.waiting.ranges + undecided.refused.ranges).joined()) }

    public func owner(of slot: Int) -> NodeIndex? {
        owners[slot] == .max ? nil : NodeIndex(rawValue: owners[slot])
    }

    /// Whether this node or its primary owns the slot.
    public func isMine(_ slot: Int) -> Bool {
        guard let owner = owner(of: slot) else { return false }
        return owner == .myself || owner == primary
    }

    /// Whether this node or its primary owns the slot, or the slot has an owner and is IMPORTING here.
    public func holds(_ slot: Int) -> Bool {
        isMine(slot) || (owner(of: slot) != nil && importing[slot] != nil)
    }

    public func endpoint(of index: NodeIndex) -> NodeEndpoint? {
        Int(index.rawValue) < endpoints.count ? endpoints[Int(index.rawValue)] : nil
    }

    public func member(_ index: NodeIndex) -> Member? {
        members.prefix(Int(index.rawValue) + 1).last { $0.index == index }
    }

    /// The id of this node. Nil in a map that only allows an import.
    public var ownID: NodeID? { endpoint(of: .myself)?.id }

    public var openSlots: OpenSlots {
        var slots = OpenSlots()
        slots.migrating = migrating.compactMapValues { endpoints[Int($0)]?.id }
        slots.importing = importing.compactMapValues { endpoints[Int($0)]?.id }
        return slots
    }

    /// Computed at its first use, because that visits all slots.
    package var ownership: SlotOwnership {
        cachedOwnership.withLock { cached in
            if let cached { return cached }
            let ownership = SlotOwnership(self)
            cached = ownership
            return ownership
        }
    }

    /// Whether this node owns any slots.
    public var hasSlots: Bool { owners.contains(NodeIndex.myself.rawValue) }

    /// One more than the greatest node index.
    var indexCount: Int { endpoints.count }

    public var migratingSlots: [Int] { migrating.keys.sorted() }
    public func migrationTarget(of slot: Int) -> NodeIndex? { migrating[slot].map { NodeIndex(rawValue: $0) } }
    public func importSource(of slot: Int) -> NodeIndex? { importing[slot].map { NodeIndex(rawValue: $0) } }
}
