// The planner's view of a cluster, its goals, and its steps.

package import ApusCluster

/// The members of a cluster with their places, roles and slots.
package struct ClusterLayout: Equatable, Sendable {
    package struct Member: Equatable, Sendable {
        package var id: NodeID
        /// The name in plans and refusals, usually the address.
        package var name: String
        package var host: String
        /// Empty if the node has no `availability-zone`.
        package var zone = ""
        /// Nil for a primary.
        package var primary: NodeID?
        package var slots = SlotSet()
        package var isUp = true
        /// False for a newcomer that some member does not know yet.
        package var hasJoined = true
        /// The replication offset. Among replicas, the highest has the newest data.
        package var offset: Int64 = 0

        package init(id: NodeID, name: String, host: String) { (self.id, self.name, self.host) = (id, name, host) }
    }

    /// The order decides between equal choices, so equal layouts give equal plans.
    package var members: [Member]

    package init(_ members: [Member]) { self.members = members }

    package var primaries: [Member] { members.filter { $0.primary == nil } }

    package func replicas(of primary: NodeID) -> [Member] { members.filter { $0.primary == primary } }
    package func member(_ id: NodeID) -> Member? { members.first { $0.id == id } }
    package func name(of id: NodeID) -> String { member(id)?.name ?? id.description }

    /// Changes the layout as the cluster changes when the step is carried out.
    package mutating func apply(_ step: PlanStep) {
        switch step {
        case .meet(let ids):
            let ids = Set(ids)
            for index in members.indices where ids.contains(members[index].id) { members[index].hasJoined = true }
        case .assign(let slots, let owner), .move(let slots, _, let owner):
            for index in members.indices { members[index].slots.subtract(slots) }
            change(owner) { $0.slots.formUnion(slots) }
        case .replicate(let replica, let primary): change(replica) { $0.primary = primary }
        case .failOver(let replica):
            guard let former = member(replica)?.primary.flatMap(member) else { return }
            for other in replicas(of: former.id) + [former] {
                change(other.id) { ($0.primary, $0.slots) = (replica, SlotSet()) }
            }
            change(replica) { ($0.primary, $0.slots) = (nil, former.slots) }
        case .forget(let id): members.removeAll { $0.id == id }
        }
    }

    private mutating func change(_ id: NodeID, _ body: (inout Member) -> Void) {
        if let index = members.firstIndex(where: { $0.id == id }) { body(&members[index]) }
    }
}

package enum PlanGoal: Sendable {
    /// The role of a node that joins.
    package enum Role: Equatable, Sendable {
        case primary
        /// Without a primary, the planner chooses the shard that needs a replica most.
        case replica(of: NodeID?)
    }

    /// All members become one cluster, with this many replicas for each primary.
    case form(replicas: Int)
    case join([NodeID], as: Role)
    case remove([NodeID])
    /// All primaries get equal shares, within `tolerance` of the mean. `weights` has a number for each slot.
    case balance(weights: [Double], tolerance: Double)
    case move(SlotSet, to: NodeID)
    case promote(NodeID)
}

/// One change of a cluster. A step that is carried out twice has the effect of one.
package enum PlanStep: Equatable, Sendable {
    case meet([NodeID])
    /// Gives out slots that have no owner.
    case assign(SlotSet, to: NodeID)
    case replicate(NodeID, primary: NodeID)
    case move(SlotSet, from: NodeID, to: NodeID)
    case failOver(to: NodeID)
    case forget(NodeID)
}

extension SlotSet {
    /// Such as `slot 5`, or `4096 slots (0-4095)`. Long lists of ranges are shortened.
    package var summary: String {
        guard count != 1 else { return "slot \(self)" }
        let words = description.split(separator: " ")
        return "\(count) slots (\(words.prefix(4).joined(separator: " "))\(words.count > 4 ? " …" : ""))"
    }
}

/// Why a goal cannot be reached, as a sentence for the operator.
package struct PlanRefusal: Error, Equatable, CustomStringConvertible {
    package let description: String

    init(_ description: String) { self.description = description }
}
