// The knowledge about copies that must outlast a restart, as pairs of a line `vars` in nodes.conf. Other servers skip them.

struct CopyRecord: Equatable, Sendable {
    /// The silent replicas that may have the only data of this primary's shard.
    var lateCopies: [NodeID] = []
    /// Whether this primary has found its files outdated, and waits for a replica.
    var hasGoneBack = false
    /// The new nodes that have taken the places of members, by the ids of those.
    var successors: [NodeID: NodeID] = [:]

    /// The pairs, each with a leading space.
    var text: String {
        let pairs =
            lateCopies.map { " lateCopy \($0)" } + (hasGoneBack ? [" outdatedFiles 1"] : [])
            + successors.sorted { $0.key < $1.key }.map { " replaced \($0.key):\($0.value)" }
        return pairs.joined()
    }

    /// Adds a pair, and ignores unknown names. Returns false if the value is invalid.
    mutating func read(_ name: Substring, _ value: Substring) -> Bool {
        switch name {
        case "lateCopy":
            guard let id = NodeID(value) else { return false }
            lateCopies.append(id)
        case "outdatedFiles": hasGoneBack = value != "0"
        case "replaced":
            guard let ids = value.split(separator: ":").parsed(by: { NodeID($0) }), ids.count == 2 else { return false }
            successors[ids[0]] = ids[1]
        default: break
        }
        return true
    }
}
