// The measured costs of slots, and the choice of those that fit into the memory of another node.

internal import ApusCluster
internal import ApusProtocol

/// The memory and CPU time of each slot on this node.
public struct SlotCosts: Sendable {
    public var bytes = [Double](repeating: 0, count: slotCount)
    /// The CPU time during the measurement, in any unit.
    public var time = [Double](repeating: 0, count: slotCount)

    public init() {}

    /// The free memory that slots of this size need on their target. The size is an estimate from samples.
    static func room(for byteCount: Double) -> Int { Int(min(max(0, byteCount) * 1.25, 0x1p46)) }

    /// Returns the planned slots if they fit. Otherwise returns at most as many that do, the largest first, because those
    /// have the fewest targets to choose from.
    func slots(fitting room: Int, preferring planned: SlotSet, among owned: SlotSet) -> SlotSet {
        let planned = planned.intersection(owned)
        guard Self.room(for: planned.reduce(0) { $0 + bytes[$1] }) > room else { return planned }
        var (chosen, byteCount) = (SlotSet(), 0.0)
        for slot in owned.sorted(by: { (bytes[$0], $0) > (bytes[$1], $1) }) where chosen.count < planned.count {
            guard Self.room(for: byteCount + bytes[slot]) <= room else { continue }
            chosen.insert(slot)
            byteCount += bytes[slot]
        }
        return chosen
    }

    /// The room that the smallest of the slots needs.
    func leastRoom(among owned: SlotSet) -> Int { Self.room(for: owned.map { bytes[$0] }.min() ?? 0) }
}
