// Chooses which nodes share a shard, so that the loss of one host or one zone leaves each shard a copy.

internal import ApusCluster

enum Placement {
    typealias Member = ClusterLayout.Member

    /// Groups `members` into `count` shards. The first node of each is its primary. Roles and slots are ignored.
    static func shards(of members: [Member], count: Int) -> [[Member]] {
        let zones = groups(members, by: \.zone).map { interleaved(groups($0, by: \.host)) }
        var shards = [[Member]](repeating: [], count: count)
        for (index, member) in interleaved(zones).enumerated() { shards[index % count].append(member) }
        var seats = Seats(shards, of: members)
        while seats.swapForBetter() {}
        return seats.shards.map { $0.map { members[$0.index] } }
    }

    /// Returns the working primary with slots that `replica` should copy: one that has the fewest replicas, and among
    /// those the one whose shard is farthest from it.
    static func primary(for replica: Member, in layout: ClusterLayout) -> Member? {
        func rank(_ primary: Member) -> (Int, Int) {
            let replicas = layout.replicas(of: primary.id).filter { $0.isUp && $0.id != replica.id }
            return (replicas.count, closeness(of: replica, to: [primary] + replicas))
        }
        return layout.primaries.filter { $0.isUp && !$0.slots.isEmpty }.min { rank($0) < rank($1) }
    }

    /// A shared host counts more than any number of shared zones.
    static func closeness(of member: Member, to others: [Member]) -> Int {
        others.reduce(0) { sum, other in
            sum
                + closeness(
                    sharingHost: other.host == member.host,
                    zone: !other.zone.isEmpty && other.zone == member.zone
                )
        }
    }

    /// A shared host weighs more than any number of shared zones.
    fileprivate static func closeness(sharingHost host: Bool, zone: Bool) -> Int {
        (host ? 1 << 16 : 0) + (zone ? 1 : 0)
    }

    /// The groups are in the order of their first members.
    private static func groups(_ members: [Member], by key: (Member) -> String) -> [[Member]] {
        var seen: Set<String> = []
        let byKey = Dictionary(grouping: members, by: key)
        return members.map(key).filter { seen.insert($0).inserted }.compactMap { byKey[$0] }
    }

    /// Returns the first member of each group, then the second of each, and so on.
    private static func interleaved(_ groups: [[Member]]) -> [Member] {
        (0..<(groups.map(\.count).max() ?? 0)).flatMap { rank in groups.compactMap { $0.dropFirst(rank).first } }
    }
}

/// Shards whose hosts and zones are numbers, because a large cluster compares a million pairs of nodes.
private struct Seats {
    struct Seat {
        /// The position among all members.
        let index: Int
        let host: Int
        /// Nil for a node without a zone.
        let zone: Int?
    }

    private(set) var shards: [[Seat]]

    init(_ shards: [[Placement.Member]], of members: [Placement.Member]) {
        func numbers<Key>(by key: (Placement.Member) -> Key) -> [Key: Int] where Key: Hashable {
            Dictionary(zip(members.map(key), members.indices)) { first, _ in first }
        }
        let (indices, hosts, zones) = (numbers(by: \.id), numbers(by: \.host), numbers(by: \.zone))
        self.shards = shards.map { shard in
            shard.map {
                Seat(
                    index: indices[$0.id] ?? 0,
                    host: hosts[$0.host] ?? 0,
                    zone: $0.zone.isEmpty ? nil : zones[$0.zone]
                )
            }
        }
    }

    /// Exchanges nodes of different shards wherever that separates them better. Returns whether it has exchanged any.
    mutating func swapForBetter() -> Bool {
        let places = shards.indices.flatMap { shard in shards[shard].indices.map { (shard: shard, rank: $0) } }
        var hasSwapped = false
        // Replicas come first, because an exchange of replicas keeps the primaries spread.
        let replicas = places.filter { $0.rank > 0 }
        for candidates in [replicas, places] where !hasSwapped {
            for one in replicas where closeness(of: shards[one.shard][one.rank], at: one) > 0 {
                for other in candidates where other.shard != one.shard {
                    let (a, b) = (shards[one.shard][one.rank], shards[other.shard][other.rank])
                    guard a.host != b.host || a.zone != b.zone,
                        closeness(of: b, at: one) + closeness(of: a, at: other) < closeness(of: a, at: one)
                            + closeness(of: b, at: other)
                    else { continue }
                    (shards[one.shard][one.rank], shards[other.shard][other.rank], hasSwapped) = (b, a, true)
                }
            }
        }
        return hasSwapped
    }

    /// As `Placement.closeness`, if `seat` took this place.
    private func closeness(of seat: Seat, at place: (shard: Int, rank: Int)) -> Int {
        var sum = 0
        for (rank, other) in shards[place.shard].enumerated() where rank != place.rank {
            sum += Placement.closeness(
                sharingHost: other.host == seat.host,
                zone: other.zone != nil && other.zone == seat.zone
            )
        }
        return sum
    }
}
