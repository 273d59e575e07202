// The table of known nodes. Its order does not depend on hashing, so that a seed repeats a simulation exactly.

/// The known nodes by index and by id. A node keeps its index as long as it is known.
///
/// Invariant: index 0 is this node, ids are unique, and `order` contains the indices in use, oldest first.
public struct NodeTable: Sendable {
    /// The maximum number of nodes. Gossip about all of them must fit into one packet.
    static let capacity = 32_000

    /// The nodes by index. An unused index still contains the record of a removed node.
    private var storage: [ClusterNode]
    private var isUsed: [Bool]
    private var freeIndices: [NodeIndex] = []
    private var order: [NodeIndex]
    private var indicesByID: [NodeID: NodeIndex]
    /// Counts the nodes that were added, removed or renamed.
    public private(set) var membershipCount: UInt64 = 0
    /// The voters. It also names those that were forgotten, until a majority has taken them off.
    package internal(set) var roll = VoterRoll()

    init(myself: ClusterNode) {
        storage = [myself]
        isUsed = [true]
        order = [.myself]
        indicesByID = [myself.id: .myself]
    }

    public var count: Int { order.count }
    /// The indices in use, oldest first. It is a copy, so nodes can be added and removed during a loop over it.
    public var indices: [NodeIndex] { order }

    /// Accesses a node in place. A copy would be slow, because records are large, and each packet and tick reads many.
    public subscript(index: NodeIndex) -> ClusterNode {
        _read {
            precondition(isUsed[Int(index.rawValue)], "no node has that index")
            yield storage[Int(index.rawValue)]
        }
        _modify {
            precondition(isUsed[Int(index.rawValue)], "no node has that index")
            yield &storage[Int(index.rawValue)]
        }
    }

    public func index(of id: NodeID) -> NodeIndex? { indicesByID[id] }
    public func contains(_ index: NodeIndex) -> Bool {
        Int(index.rawValue) < storage.count && isUsed[Int(index.rawValue)]
    }

    /// Adds a node and returns its index; nil if its id exists already or the table is full.
    mutating func insert(_ node: ClusterNode) -> NodeIndex? {
        guard indicesByID[node.id] == nil, order.count < NodeTable.capacity else { return nil }
        let index = freeIndices.popLast() ?? NodeIndex(rawValue: UInt16(storage.count))
        if Int(index.rawValue) == storage.count {
            storage.append(node)
            isUsed.append(true)
        } else {
            storage[Int(index.rawValue)] = node
            isUsed[Int(index.rawValue)] = true
        }
        order.append(index)
        indicesByID[node.id] = index
        noteChange()
        return index
    }

    mutating func remove(_ index: NodeIndex) {
        precondition(index != .myself, "a node cannot forget itself")
        assert(self[index].slots.isEmpty, "a slot would keep an unknown owner")
        assert(self[index].outbound == nil && self[index].inbound == nil, "a link would keep an unknown node")
        indicesByID[self[index].id] = nil
        order.removeAll { $0 == index }
        storage[Int(index.rawValue)].forget()
        isUsed[Int(index.rawValue)] = false
        freeIndices.append(index)
        noteChange()
    }

    /// Changes the id of a node. No other node may have it.
    mutating func rename(_ index: NodeIndex, to id: NodeID) {
        precondition(indicesByID[id] == nil, "the id \(id) is taken")
        indicesByID[self[index].id] = nil
        self[index].id = id
        indicesByID[id] = index
        noteChange()
    }

    private var hasMatchingCounts: Bool {
        order.first == .myself && order.count == indicesByID.count && order.count + freeIndices.count == storage.count
    }

    private mutating func noteChange() {
        assert(hasMatchingCounts)
        membershipCount += 1
    }

    func checkInvariants() {
        precondition(hasMatchingCounts)
        for index in order { precondition(indicesByID[self[index].id] == index) }
    }
}
