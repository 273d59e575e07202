// Knows which nodes stand behind the seeds. A cluster forms only with most of them, so two cannot form.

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
