// The state of the autopilot on one node. Every node reports and follows orders, and one of them also coordinates.

struct Autopilot: Sendable {
    /// An order that takes time.
    enum Task: Sendable {
        /// This replica leaves its shard when the others have all that it has confirmed, which is at most `offset`.
        case departing(to: NodeID?, since: Instant, offset: UInt64?)
        case measuring(for: NodeID, Shedding, since: Instant)
        /// This node measures the memory of its slots, to move some that fit into their target.
        case sizing(SlotSet, for: NodeID, room: Int, since: Instant)
        /// This node has said farewell, and resets itself when the message has left.
        case leaving(since: Instant)
    }

    var record = AutopilotRecord()
    var usage = NodeUsage()
    var task: Task?
    /// The last report, which allows one order.
    var reported: (coordinator: NodeID, round: UInt64, time: Instant)?
    /// The coordinator's last status.
    var news: (status: AutopilotStatus, time: Instant)?
    var shedAt: Instant?
    var failedToShedAt: Instant?
    /// The room that the smallest slot needed, when no slot fitted into the target of a move.
    var misfit: (room: Int, time: Instant)?
    /// The number of shards at the last tick.
    var ownerCount = 0
    /// Whether this node was ordered to move slots, and has not compared the rest with its share yet.
    var hasGivenSlots = false

    var coordinator: Coordinator?
    var seats = SeedSeats()
    /// The proposal of this founder, with the nodes that have not promised yet.
    var proposal: (missing: Set<NodeID>, since: Instant)?

    func hasShed(at now: Instant) -> Bool { shedAt.isAfter(now - .seconds(24 * 3600)) }
}

/// Knows which nodes stand behind the seeds. A cluster forms only with most of them, so two cannot form.
struct SeedSeats: Sendable {
    private struct Seat: Hashable {
        let ip: String
        let busPort: UInt16
    }

    private var addresses: [SeedNode: [String]] = [:]
    private var occupants: [Seat: NodeID] = [:]

    mutating func note(_ ips: [String], of seed: SeedNode) { if !ips.isEmpty { addresses[seed] = ips } }
    mutating func note(_ id: NodeID, at ip: String, busPort: UInt16) { occupants[Seat(ip: ip, busPort: busPort)] = id }

    func occupant(of ip: String, busPort: UInt16) -> NodeID? { occupants[Seat(ip: ip, busPort: busPort)] }

    /// A name with several addresses counts if most of them, in one address family, belong to `founders`.
    func count(of seeds: Set<SeedNode>, among founders: [ClusterNode]) -> Int {
        let (ids, places) = (Set(founders.map(\.id)), Set(founders.map { Seat(ip: $0.ip, busPort: $0.busPort) }))
        return seeds.count { seed in
            Dictionary(grouping: Set(addresses[seed] ?? []), by: IPAddress.isIPv6).values.contains { family in
                let seats = family.map { Seat(ip: $0, busPort: seed.busPort) }
                return 2 * seats.count { places.contains($0) || occupants[$0].map(ids.contains) == true } > seats.count
            }
        }
    }
}
