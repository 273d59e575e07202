// Slot maps for the command fuzzer. Most of its keys are in one hash slot, and each map puts that slot into another
// state.

internal import ApusCluster
internal import ApusCoordination
internal import ApusProtocol

/// The state of the slot of `prefix`. The node serves all other slots except 16383, which a second node owns.
enum SlotState: CaseIterable {
    case served, migrating, importing, lost

    /// The hash tag that puts a key into the slot.
    static let prefix = "{k}"

    /// A map for each state.
    static let maps: [SlotState: SlotMap] = {
        let slot = hashSlot(of: "k")
        let (myself, other) = (String(repeating: "a", count: 40), String(repeating: "b", count: 40))
        let others = "0-\(slot - 1) \(slot + 1)-\(slotCount - 2)"
        return Dictionary(
            uniqueKeysWithValues: allCases.map { state in
                let own =
                    switch state {
                    case .served: "\(others) \(slot)"
                    case .migrating: "\(others) \(slot) [\(slot)->-\(other)]"
                    case .importing: "\(others) [\(slot)-<-\(other)]"
                    case .lost: others
                    }
                let rest = state == .served || state == .migrating ? "" : " \(slot)"
                let text = """
                    \(myself) 10.0.0.1:7000@17000 myself,master - 0 0 1 connected \(own)
                    \(other) 10.0.0.2:7000@17000 master - 0 0 2 connected \(slotCount - 1)\(rest)
                    vars currentEpoch 2 lastVoteEpoch 0

                    """
                return (state, map(of: text))
            }
        )
    }()

    /// Returns the slot map of a node that has run for some seconds with this nodes.conf.
    static func map(of text: String, level: FeatureLevel = .current) -> SlotMap {
        guard let saved = try? NodesConfiguration(parsing: Array(text.utf8), busUsesTLS: false) else {
            preconditionFailure("the text is not a valid nodes.conf")
        }
        var configuration = ClusterConfiguration(port: 7000)
        configuration.needsLease = false
        configuration.featureLevel = level
        var state = ClusterState(
            restoring: saved,
            configuration: configuration,
            random: SeededGenerator(seed: 1),
            at: Instant(milliseconds: 0)
        )
        var effects: [ClusterEffect] = []
        for second in 0..<10 {
            let now = Instant(milliseconds: Int64(second) * 1000)
            state.handle(.tick, at: now)
            state.settle(at: now, into: &effects)
        }
        precondition(state.health == .ok, "the node does not serve its slots")
        return state.slotMap
    }

    private static func hashSlot(of text: String) -> Int {
        Array(text.utf8).withBytes { ApusProtocol.hashSlot(of: $0) }
    }
}
