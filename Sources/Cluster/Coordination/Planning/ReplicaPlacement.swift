// Chooses which nodes share a shard, so that the loss of one host or one zone leaves each shard a copy.

internal import ApusCluster

enum ReplicaPlacement {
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

/// Shards whose hosts and zones are numbers, which are quick to compare.
private struct Seats {
    struct Seat {
        /// The position among all members.
        let index: Int
        let host: Int
        /// Nil for a node without a zone.
        let zone: Int?
    }

    private typealias Position = (shard: Int, rank: Int)

    private(set) var shards: [[Seat]]

    init(_ shards: [[ReplicaPlacement.Member]], of members: [ReplicaPlacement.Member]) {
        func numbers<Key>(by key: (ReplicaPlacement.Member) -> Key) -> [Key: Int] where Key: Hashable {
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
        let (hosts, zones) = (unevenlySpread(by: \.host), unevenlySpread(by: \.zone))
        for candidates in [replicas, places] where !hasSwapped {
            // Each search continues where the last one has ended, because the places before it are often used up.
            var next = 0
            for one in replicas {
                for _ in candidates.indices {
                    guard sharesShard(one, withAnyOf: hosts, zones) else { break }
                    if swapIfBetter(one, candidates[next]) { hasSwapped = true }
                    next = (next + 1) % candidates.count
                }
            }
        }
        return hasSwapped
    }

    /// Returns the hosts or zones with two nodes more in one shard than in another. Only those can be spread better.
    private func unevenlySpread(by group: (Seat) -> Int?) -> Set<Int> {
        var counts: [Int: (shards: Int, least: Int, most: Int)] = [:]
        for shard in shards {
            for (number, count) in Dictionary(shard.compactMap(group).map { ($0, 1) }, uniquingKeysWith: +) {
                let former = counts[number] ?? (0, count, count)
                counts[number] = (former.shards + 1, min(former.least, count), max(former.most, count))
            }
        }
        return Set(counts.filter { $1.most - ($1.shards < shards.count ? 0 : $1.least) > 1 }.keys)
    }

    /// Whether another node of the shard is on the same one of these hosts, or in the same one of these zones.
    private func sharesShard(_ place: Position, withAnyOf hosts: Set<Int>, _ zones: Set<Int>) -> Bool {
        let seat = shards[place.shard][place.rank]
        return shards[place.shard].contains { other in
            other.index != seat.index
                && (other.host == seat.host && hosts.contains(seat.host)
                    || other.zone == seat.zone && seat.zone.map(zones.contains) == true)
        }
    }

    private mutating func swapIfBetter(_ one: Position, _ other: Position) -> Bool {
        let (a, b) = (shards[one.shard][one.rank], shards[other.shard][other.rank])
        let before = closeness(of: a, at: one) + closeness(of: b, at: other)
        guard other.shard != one.shard, closeness(of: b, at: one) + closeness(of: a, at: other) < before else {
            return false
        }
        shards[one.shard][one.rank] = b
        shards[other.shard][other.rank] = a
        return true
    }

    /// As `ReplicaPlacement.closeness`, if `seat` took this place.
    private func closeness(of seat: Seat, at place: Position) -> Int {
        var sum = 0
        for (rank, other) in shards[place.shard].enumerated() where rank != place.rank {
            sum += ReplicaPlacement.closeness(
                sharingHost: other.host == seat.host,
                zone: other.zone != nil && other.zone == seat.zone
            )
        }
        return sum
    }
}
