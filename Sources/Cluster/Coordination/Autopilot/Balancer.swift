// Chooses the steps that even out a cluster whose shards are complete: primaries over the sites, and weight over the shards.

internal import ApusCluster
internal import ApusProtocol

struct Balancer {
    private let shards: [Fleet.Shard]
    /// The parts of each shard's weight, in millionths of the cluster's memory and load. A measure that is too small
    /// to matter in any shard is left out.
    private let weights: [(memory: Int, load: Int)]

    private static let least = (bytes: 16 << 20, load: 100)

    init(_ fleet: Fleet) {
        shards = fleet.shards
        func shares(_ amounts: [Int], least: Int) -> [Int] {
            let total = Double(amounts.reduce(0, +))
            return amounts.contains { $0 >= least }
                ? amounts.map { Int(Double($0) / total * 1e6) } : amounts.map { _ in 0 }
        }
        let memory = shares(shards.map(\.primary.usage.dataBytes), least: Self.least.bytes)
        weights = Array(zip(memory, shares(shards.map(\.primary.usage.load), least: Self.least.load)))
    }

    // MARK: Primaries

    /// Returns a failover if one site has two primaries more than another that can take one. If that takes several
    /// failovers, the one at the end of the chain comes first.
    func spreadPrimaries() -> AutopilotDecision? {
        let bySite = Dictionary(grouping: shards, by: \.primary.site)
        func count(_ site: String) -> Int { bySite[site]?.count ?? 0 }
        // A site that is of no use to one start is of no use to later ones, which have no more primaries.
        var seen: Set<String> = []
        let starts = bySite.map { (count: $1.count, site: $0) }.sorted { ($1.count, $0.site) < ($0.count, $1.site) }
        for (_, start) in starts where count(start) > 1 && seen.insert(start).inserted {
            var queue = [start][...]
            while let site = queue.popFirst() {
                for shard in bySite[site] ?? [] {
                    for replica in shard.successors where seen.insert(replica.site).inserted {
                        queue.append(replica.site)
                        guard count(replica.site) <= count(start) - 2 else { continue }
                        let reason =
                            "\(start) has \(count(start)) primaries, and \(replica.site) has \(count(replica.site))."
                        return .failOver(to: replica, from: shard.primary, because: reason)
                    }
                }
            }
        }
        return nil
    }

    // MARK: Weight

    /// Returns a move if a shard differs from the mean by more than this fraction. Without memory and load that
    /// matter, the slots are counted.
    ///
    /// A shard that has given slots away gets none back for a day, so a load that comes and goes moves nothing twice.
    func evenOut(tolerance: Double) -> AutopilotDecision? {
        let isWeighed = weights.contains { $0.memory + $0.load > 0 }
        guard isWeighed || !shards.contains(where: { $0.primary.has(.hasShed) }) else { return nil }
        let amounts = isWeighed ? weights.map { $0.memory + $0.load } : shards.map(\.slots.count)
        let mean = Double(amounts.reduce(0, +)) / Double(amounts.count)
        guard
            let heavy = shards.indices.filter({ !shards[$0].primary.has(.cannotShed) }).max(by: {
                amounts[$0] < amounts[$1]
            }),
            let light = shards.indices.filter({ !shards[$0].primary.has(.hasShed) }).min(by: {
                amounts[$0] < amounts[$1]
            }),
            Double(amounts[heavy]) > mean * (1 + tolerance) || Double(amounts[light]) < mean * (1 - tolerance),
            Double(amounts[heavy] - amounts[light]) > max(1, mean * tolerance)
        else { return nil }

        let (source, target) = (shards[heavy].primary, shards[light].primary)
        if source.isSick { return .sickSource(source) }
        let measure =
            !isWeighed
            ? "slots" : weights[heavy].load == 0 ? "memory" : weights[heavy].memory == 0 ? "load" : "memory and load"
        let percents = [heavy, light].map { Int(100 * Double(amounts[$0]) / mean) }
        let reason =
            "\(source.name) has \(percents[0]) % of the mean \(measure), and \(target.name) has \(percents[1]) %."
        let shedding = Shedding(
            memory: weights[heavy].memory,
            load: weights[heavy].load,
            target: amounts[light],
            room: target.usage.freeBytes.map { $0 / 2 }
        )
        var decision: AutopilotDecision =
            if isWeighed {
                .obstacle(on: target, for: min(Policy.moveLimits.bytes, source.usage.dataBytes / 2))
                    ?? .order(
                        .shed(to: target.id, shedding),
                        source,
                        "Move heavy slots from \(source.name) to \(target.name).",
                        because: reason
                    )
            } else {
                .move(
                    min(amounts[heavy] - Int(mean), Int(mean) + 1 - amounts[light]),
                    from: source,
                    to: target,
                    because: reason
                )
            }
        decision.isBalancing = true
        return decision
    }
}

/// The weights of a shard that should give slots away, and of the one that should get them, in one unit.
struct Shedding: Equatable, Sendable {
    let memory: Int
    let load: Int
    let target: Int
    /// The bytes that the target may get; nil if it has no limit.
    var room: Int?

    /// Returns the slots whose move brings both weights closer; none if no move does.
    func choose(among owned: SlotSet, by costs: SlotCosts) -> SlotSet {
        let totals = (bytes: owned.reduce(1) { $0 + costs.bytes[$1] }, time: owned.reduce(1) { $0 + costs.time[$1] })
        var weights = (0..<slotCount).map {
            Double(max(0, memory)) * costs.bytes[$0] / totals.bytes + Double(max(0, load)) * costs.time[$0]
                / totals.time
        }
        // One slot of another shard stands for the whole weight of the target.
        guard let foreign = (0..<slotCount).first(where: { !owned.contains($0) }) else { return SlotSet() }
        weights[foreign] = Double(max(0, target))
        let gap = owned.reduce(0) { $0 + weights[$1] } - weights[foreign]
        // A slot that weighs nearly the whole gap would only turn it around, and noise could send the slot back.
        func canMove(_ slot: Int) -> Bool {
            weights[slot] <= 0.8 * gap && SlotCosts.room(for: costs.bytes[slot]) <= room ?? .max
        }
        // Two large slots part first. After light ones have left, the gap would be too small for that.
        let large = owned.filter { weights[$0] > gap / 3 }.sorted { (weights[$0], $1) > (weights[$1], $0) }
        if gap > 0, let slot = large.dropFirst().first(where: canMove) { return SlotSet([slot]) }

        let fixed = SlotSet(owned.filter { !canMove($0) } + [foreign])
        let shares = SlotBalance.shares([owned, SlotSet([foreign])], weights: weights, tolerance: 0.02, fixed: fixed)
        let chosen = shares[1].intersection(owned)

        var (batch, byteCount) = (SlotSet(), 0.0)
        for slot in chosen.sorted(by: { (weights[$0], $0) > (weights[$1], $1) }).prefix(
            min(Policy.moveLimits.slots, owned.count - 1)
        ) {
            guard SlotCosts.room(for: byteCount + costs.bytes[slot]) <= room ?? .max else { continue }
            byteCount += costs.bytes[slot]
            guard batch.isEmpty || byteCount <= Double(Policy.moveLimits.bytes) else { break }
            batch.insert(slot)
        }
        return batch
    }
}
