// Chooses which nodes share a shard, so that the loss of one host or one zone leaves each shard a copy.

enum Placement {
    typealias Member = ClusterLayout.Member

    /// Groups `members` into `count` shards. The first node of each is its primary. Roles and slots are ignored.
    static func shards(of members: [Member], count: Int) -> [[Member]] {
        let zones = groups(members, by: \.zone).map { interleaved(groups($0, by: \.host)) }
        var shards = [[Member]](repeating: [], count: count)
        for (index, member) in interleaved(zones).enumerated() { shards[index % count].append(member) }
        while swapForBetter(&shards) {}
        return shards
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
    private static func closeness(of member: Member, to others: [Member]) -> Int {
        others.reduce(0) { sum, other in
            sum + (other.host == member.host ? 1 << 16 : 0) + (!other.zone.isEmpty && other.zone == member.zone ? 1 : 0)
        }
    }

    /// Exchanges nodes of different shards wherever that separates them better. Returns whether it has exchanged any.
    private static func swapForBetter(_ shards: inout [[Member]]) -> Bool {
        let places = shards.indices.flatMap { shard in shards[shard].indices.map { (shard: shard, rank: $0) } }
        var hasSwapped = false
        // Replicas come first, because an exchange of replicas keeps the primaries spread.
        let replicas = places.filter { $0.rank > 0 }
        for candidates in [replicas, places] where !hasSwapped {
            for one in replicas {
                for other in candidates where other.shard != one.shard {
                    var (first, second) = (shards[one.shard], shards[other.shard])
                    let (a, b) = (first.remove(at: one.rank), second.remove(at: other.rank))
                    let swapped = closeness(of: b, to: first) + closeness(of: a, to: second)
                    guard swapped < closeness(of: a, to: first) + closeness(of: b, to: second) else { continue }
                    (shards[one.shard][one.rank], shards[other.shard][other.rank], hasSwapped) = (b, a, true)
                }
            }
        }
        return hasSwapped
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
