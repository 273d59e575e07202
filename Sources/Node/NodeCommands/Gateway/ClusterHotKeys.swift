// Merges the replies of all members to HOTKEYS GET and SAMPLE.

internal import ApusCluster
internal import ApusLink
internal import ApusProtocol

enum ClusterHotKeys {
    /// - Parameter limit: 0 for none.
    static func keys(_ shares: [Reply], limit: Int) -> Reply {
        guard shares.contains(where: { $0 != .null }) else { return .null }
        // Clients may read a key on its replicas, too.
        let groups = Dictionary(grouping: shares.flatMap(\.elements)) {
            [$0[1].bytes ?? [], Array("\($0[3].number)".utf8)]
        }
        let keys = groups.values.map { Reply.map($0[0].elements.prefix(5) + [.integer($0.map { $0[5] }.sum)]) }
        return .array(Array(keys.sorted { $0[5].number > $1[5].number }.prefix(limit > 0 ? limit : .max)))
    }

    /// Returns nil if no member has a profile.
    static func profile(_ shares: [Reply], limit: Int?) -> Reply? {
        let profiles = shares.map { $0[0] }.filter { $0[0].text == "tracking-active" }
        guard let first = profiles.first else { return nil }
        let fields = profiles.map(\.fields)
        return .array([
            .map(
                first.pairs.flatMap { name, _ in
                    [name, merged(name.text, fields.compactMap { $0[name.text] }, limit: limit)]
                }
            )
        ])
    }

    private static func merged(_ name: String, _ values: [Reply], limit: Int?) -> Reply {
        switch name {
        case "tracking-active", "sample-ratio", "collection-duration-ms":
            return .integer(values.map(\.number).max() ?? 0)
        case "collection-start-time-unix-ms": return .integer(values.map(\.number).min() ?? 0)
        case "selected-slots":
            var slots = SlotSet()
            for range in values.flatMap(\.elements) {
                for slot in stride(
                    from: max(0, range[0].number),
                    through: min(slotCount - 1, range.elements.last?.number ?? 0),
                    by: 1
                ) { slots.insert(slot) }
            }
            return .array(
                slots.ranges.map { .array([$0.lowerBound, $0.upperBound - 1].prefix($0.count).map(Reply.integer)) }
            )
        case _ where name.hasPrefix("by-"):
            let weights = Dictionary(values.flatMap(\.pairs).map { ($0.bytes ?? [], $1.number) }, uniquingKeysWith: &+)
            return .array(
                weights.sorted { $0.value > $1.value }.prefix(limit ?? .max).flatMap { [.string($0), .integer($1)] }
            )
        default: return .integer(values.sum)
        }
    }
}
