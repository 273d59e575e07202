// The value of `cluster-recovery`: the work that `apus cluster recover` has begun. It lies in the cluster, so that the
// nodes keep clients away from the lost slots, and the tool can go on from any machine.
//
//     slots=0-99,5461 partial=5461 time=1896134340000 nodes=<id>,<id>

public import ApusCluster
internal import ApusProtocol

public struct RecoveryJournal: Equatable, Sendable, CustomStringConvertible {
    public static let directive = "cluster-recovery"

    /// Their data are not back yet.
    public var slots = SlotSet()
    /// Those of them of which a living node has some keys. These keys stay, and only the missing ones are restored.
    public var partialSlots = SlotSet()
    /// The logical time of the archive to which they return at the latest; 0 for another source.
    public var time: Int64 = 0
    /// The nodes that are given up.
    public var nodes: [NodeID] = []

    public init() {}

    /// Returns nil for other texts, such as the empty one.
    public init?(_ text: String) {
        let words = text.split(separator: " ")
        guard words.map({ $0.prefix { $0 != "=" } }) == ["slots", "partial", "time", "nodes"] else { return nil }
        let values = words.map { $0.drop { $0 != "=" }.dropFirst().split(separator: ",") }
        for (ranges, field) in zip(values, [\Self.slots, \Self.partialSlots]) {
            for range in ranges {
                guard let more = SlotSet(range: range) else { return nil }
                self[keyPath: field].formUnion(more)
            }
        }
        nodes = values[3].compactMap { NodeID($0) }
        guard values[2].count == 1, let time = Int64(values[2][0]), (0..<1 << 48).contains(time),
            nodes.count == values[3].count
        else { return nil }
        self.time = time
    }

    public var description: String {
        let ranges = [slots, partialSlots].map { $0.description.split(separator: " ").joined(separator: ",") }
        return
            "slots=\(ranges[0]) partial=\(ranges[1]) time=\(time) nodes=\(nodes.map(\.description).joined(separator: ","))"
    }
}
