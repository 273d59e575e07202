// The cluster of this node, and the one that it has left. Both are pairs of a line `vars` in nodes.conf. Redis and
// Valkey skip pairs that they do not know.

struct Identity: Equatable, Sendable {
    /// Earlier resets keep their members in the list up to this length.
    private static let formerMemberLimit = 1000

    /// Nil while the node has neither other members nor slots.
    private(set) var cluster: ClusterID?
    private(set) var formerCluster: ClusterID?
    /// The nodes that CLUSTER RESET has removed, newest first. They may still take this node for a member.
    private(set) var formerMembers: [NodeID] = []

    /// Adopts `other` if there is no id yet, or if it is the older one. Returns whether the id has changed.
    mutating func join(_ other: ClusterID) -> Bool {
        guard cluster.map({ other < $0 }) ?? true else { return false }
        cluster = other
        return true
    }

    mutating func leave(members: [NodeID]) {
        defer { cluster = nil }
        guard !members.isEmpty else { return }
        formerCluster = cluster
        formerMembers = members + formerMembers.prefix(max(0, Self.formerMemberLimit - members.count))
    }

    /// Returns whether the node was a former member.
    mutating func readmit(_ id: NodeID) -> Bool {
        guard let position = formerMembers.firstIndex(of: id) else { return false }
        formerMembers.remove(at: position)
        if formerMembers.isEmpty { formerCluster = nil }
        return true
    }

    // MARK: nodes.conf

    /// The pairs, each with a leading space.
    var text: String {
        var text = cluster.map { " clusterId \($0)" } ?? ""
        if let formerCluster { text += " formerClusterId \(formerCluster)" }
        guard !formerMembers.isEmpty else { return text }
        return text + " formerMembers " + formerMembers.map(\.description).joined(separator: ",")
    }

    /// Adds a pair, and ignores unknown names. Returns false if the value is invalid.
    mutating func read(_ name: Substring, _ value: Substring) -> Bool {
        switch name {
        case "clusterId":
            cluster = ClusterID(value)
            return cluster != nil
        case "formerClusterId":
            formerCluster = ClusterID(value)
            return formerCluster != nil
        case "formerMembers":
            let words = value.split(separator: ",")
            formerMembers = words.compactMap { NodeID($0) }
            return formerMembers.count == words.count
        default: return true
        }
    }
}
