// The state that one protocol keeps about each member.

/// A value for each member, which is `initial` until it is set.
///
/// `NodeTable` reuses indices, so `ClusterState.removeMember` must reach each of these tables. A node in handshake
/// leaves without that call, and must get no value.
struct PerMember<Value: Sendable>: Sendable {
    private let initial: Value
    private var values: [Value] = []

    init(initially initial: Value) { self.initial = initial }

    subscript(member: NodeIndex) -> Value {
        get { Int(member.rawValue) < values.count ? values[Int(member.rawValue)] : initial }
        set {
            while values.count <= Int(member.rawValue) { values.append(initial) }
            values[Int(member.rawValue)] = newValue
        }
    }

    mutating func remove(_ member: NodeIndex) { if Int(member.rawValue) < values.count { self[member] = initial } }

    mutating func removeAll() { values.removeAll() }
}
