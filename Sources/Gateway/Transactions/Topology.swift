// The shards of one slot map, as the gateway needs them.

public import ApusCluster
internal import ApusEngine
public import ApusProtocol

public final class Topology {
    public struct Shard {
        public let primary: NodeIndex
        public let firstSlot: Int
        public fileprivate(set) var slots = SlotDigest()
    }

    public let map: SlotMap
    /// In the order of their first slots.
    public let shards: [Shard]
    /// Commands on data that name no key run at the owner of this slot. It is the own shard, if that has slots.
    public let homeSlot: Int
    private let primaries: Set<NodeID>

    public init(_ map: SlotMap) {
        var (shards, places, start) = ([Shard](), [NodeIndex: Int](), 0)
        for end in 1...slotCount where end == slotCount || map.owner(of: end) != map.owner(of: start) {
            defer { start = end }
            guard let owner = map.owner(of: start) else { continue }
            let place = places[owner] ?? shards.count
            if place == shards.count { shards.append(Shard(primary: owner, firstSlot: start)) }
            places[owner] = place
            shards[place].slots.add(start..<end)
        }
        self.map = map
        self.shards = shards
        primaries = Set(shards.compactMap { map.member($0.primary)?.id })
        homeSlot = (shards.first { map.isMine($0.firstSlot) } ?? shards.first)?.firstSlot ?? 0
    }

    /// The id of the node that owns a slot.
    public func owner(of slot: Int) -> NodeID? { map.owner(of: slot).flatMap(map.member)?.id }

    public var placement: Placement { map.placement }

    /// The slot for a command on data that names no key.
    public func homeSlot(in database: Int) -> Int { placement.slot(ofDatabase: database) ?? homeSlot }

    /// Returns the shards that may have keys of some databases.
    ///
    /// - Parameter departures: see `RetryHints`.
    func shards(with databases: DatabaseMask, _ departures: [KeyName: NodeID]) -> [Shard] {
        guard let (database, slot) = placement.singleShard(among: databases), let owner = map.owner(of: slot) else {
            return shards
        }
        guard let target = departures[KeyName(anyIn: database)].flatMap(map.index) else {
            return [Shard(primary: owner, firstSlot: slot, slots: SlotDigest(databaseSlot: slot))]
        }
        return shards.contains { $0.primary == target } ? shards : shards + [Shard(primary: target, firstSlot: slot)]
    }

    public func isPrimary(_ node: NodeID) -> Bool { primaries.contains(node) }

    /// Whether the same nodes serve the same slots.
    public func hasSameOwners(as other: Topology) -> Bool {
        map.health == other.map.health && placement == other.placement
            && shards.elementsEqual(other.shards) {
                $0.slots == $1.slots && owner(of: $0.firstSlot) == other.owner(of: $1.firstSlot)
            }
    }

    public func areOnOneShard(_ slots: some Collection<Int>) -> Bool {
        guard let first = slots.first.map(map.owner) else { return true }
        return slots.allSatisfy { map.owner(of: $0) == first }
    }
}

extension Placement {
    /// Returns nil unless `databases` are one single-shard database.
    func singleShard(among databases: DatabaseMask) -> (database: Int, slot: Int)? {
        let database = databases.rawValue.trailingZeroBitCount
        return databases == DatabaseMask(database) ? slot(ofDatabase: database).map { (database, $0) } : nil
    }
}

extension SlotDigest {
    /// Stands for a single-shard database. No set of slots has this digest.
    init(databaseSlot slot: Int) {
        self.init()
        add(slotCount + slot..<slotCount + slot + 1)
    }
}

extension KeyName {
    /// Among departed keys, it tells that a single-shard database moves key by key.
    init(anyIn database: Int) { self.init(Array("\0any key".utf8), in: database) }
}
