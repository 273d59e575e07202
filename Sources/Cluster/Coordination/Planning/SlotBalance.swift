// Evens out the weight of shards with few moves, and in ranges where possible.

internal import ApusCluster

/// Each exchange makes the difference between two shards smaller, so the balance ends and never moves back and forth.
struct SlotBalance {
    private var shares: [SlotSet]
    private var loads: [Double]
    private let weights: [Double]
    private let mean: Double
    private let fixed: SlotSet

    /// Returns the new slots of each shard.
    ///
    /// - Parameters:
    ///   - weights: a finite number that is not negative for each slot.
    ///   - tolerance: the fraction of the mean by which a shard may differ from it.
    ///   - fixed: the slots that count for their shards, but stay there.
    static func shares(_ shares: [SlotSet], weights: [Double], tolerance: Double, fixed: SlotSet = SlotSet())
        -> [SlotSet]
    {
        let loads = shares.map { $0.reduce(0) { $0 + weights[$1] } }
        // A slot above the fair share gets a shard for itself, and the other shards share the rest.
        var (total, count) = (loads.reduce(0, +), Double(shares.count))
        for weight in shares.joined().map({ weights[$0] }).sorted(by: >) {
            guard count > 1, weight > total / count else { break }
            (total, count) = (total - weight, count - 1)
        }
        var balance = SlotBalance(
            shares: shares,
            loads: loads,
            weights: weights,
            mean: total / max(1, count),
            fixed: fixed
        )
        while balance.exchange(tolerance: tolerance) {}
        return balance.shares
    }

    /// Moves slots to the lightest shard from the heaviest one that can give any. Returns whether it has moved some.
    private mutating func exchange(tolerance: Double) -> Bool {
        let order = loads.indices.sorted { (loads[$1], $0) < (loads[$0], $1) }
        guard let target = order.last else { return false }
        for source in order.dropLast() {
            guard loads[source] > mean * (1 + tolerance) || loads[target] < mean * (1 - tolerance) else { break }
            let slots = choose(from: source, for: target)
            guard !slots.isEmpty else { continue }
            let weight = slots.reduce(0) { $0 + weights[$1] }
            shares[source].subtract(slots)
            shares[target].formUnion(slots)
            (loads[source], loads[target]) = (loads[source] - weight, loads[target] + weight)
            return true
        }
        return false
    }

    private func choose(from source: Int, for target: Int) -> SlotSet {
        let owned = Array(shares[source].subtracting(fixed).reversed())
        // Rounding errors must not pass for a gain.
        let gap = (loads[source] - loads[target]) * (1 - 1e-9)
        var room = min(loads[source] - mean, mean - loads[target])
        var chosen = SlotSet()

        // Heavy slots go first, because they shift most weight with the fewest keys.
        let heavyWeight = max(room / 64, 4 * loads[source] / Double(max(1, owned.count)))
        for slot in owned.filter({ weights[$0] > heavyWeight }).sorted(by: { (weights[$0], $0) > (weights[$1], $1) })
        where weights[slot] <= room {
            chosen.insert(slot)
            room -= weights[slot]
        }
        // Slots without weight move only if they lie between others that move, which keeps the ranges whole.
        var between: [Int] = []
        for slot in owned where weights[slot] <= heavyWeight {
            guard weights[slot] <= room else { break }
            between.append(slot)
            guard weights[slot] > 0 else { continue }
            for slot in between { chosen.insert(slot) }
            between = []
            room -= weights[slot]
        }
        guard chosen.isEmpty else { return chosen }
        let helpful = owned.filter { weights[$0] > 0 && weights[$0] < gap }
        return SlotSet(helpful.min { abs(weights[$0] - gap / 2) < abs(weights[$1] - gap / 2) }.map { [$0] } ?? [])
    }
}
