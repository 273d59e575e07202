// Computes the steps from a layout to a goal. A plan depends on nothing else, so no progress is stored: after an
// interruption, the same goal gives the steps that are left.

internal import ApusCluster
internal import ApusProtocol

package struct Planner {
    private typealias Member = ClusterLayout.Member

    /// The layout after `steps`.
    private var layout: ClusterLayout
    private var steps: [PlanStep] = []

    package static func plan(_ layout: ClusterLayout, for goal: PlanGoal) throws(PlanRefusal) -> [PlanStep] {
        var planner = Planner(layout: layout)
        switch goal {
        case .form(let replicas): try planner.form(replicas: replicas)
        case .join(let ids, let role): try planner.join(ids, as: role)
        case .remove(let ids): try planner.remove(ids)
        case .balance(let weights, let tolerance): try planner.balance(weights, tolerance: tolerance)
        case .move(let slots, let target): try planner.move(slots, to: target)
        case .promote(let id): try planner.promote(id)
        }
        return planner.steps
    }

    private mutating func add(_ step: PlanStep) {
        steps.append(step)
        layout.apply(step)
    }

    private func working(_ id: NodeID) throws(PlanRefusal) -> Member {
        guard let member = layout.member(id) else { throw PlanRefusal("The node \(id) is no member of the cluster.") }
        guard member.isUp else { throw PlanRefusal("\(member.name) does not answer, and the change needs it.") }
        return member
    }

    private mutating func meetNewcomers() {
        let newcomers = layout.members.filter { !$0.hasJoined }.map(\.id)
        if !newcomers.isEmpty { add(.meet(newcomers)) }
    }

    // MARK: Forming and growing

    private mutating func form(replicas: Int) throws(PlanRefusal) {
        let count = layout.members.count
        guard (0..<count).contains(replicas), count / (replicas + 1) <= slotCount else {
            throw PlanRefusal("\(count) nodes cannot form a cluster with \(replicas) replicas for each primary.")
        }
        let shards = ReplicaPlacement.shards(of: layout.members, count: count / (replicas + 1))
        // Failovers and moves change a complete cluster, so it need not match `shards`.
        let isComplete =
            layout.members.allSatisfy { $0.hasJoined && $0.slots.isEmpty == ($0.primary != nil) }
            && layout.members.reduce(0) { $0 + $1.slots.count } == slotCount
        if isComplete, layout.primaries.count == shards.count { return }

        for (index, shard) in shards.enumerated() {
            let share = SlotSet(slotCount * index / shards.count..<slotCount * (index + 1) / shards.count)
            let primary = shard[0]
            let fits = primary.primary == nil && primary.slots.subtracting(share).isEmpty
            let misfit = shard.dropFirst().first { !$0.slots.isEmpty || $0.primary ?? primary.id != primary.id }
            if let misfit = fits ? misfit : primary {
                throw PlanRefusal("\(misfit.name) has other slots or another role already. CLUSTER RESET empties it.")
            }
            // No later step reads the layout's slots or roles, and `add` would visit all members.
            if primary.slots != share { steps.append(.assign(share.subtracting(primary.slots), to: primary.id)) }
        }
        meetNewcomers()
        for shard in shards {
            for replica in shard.dropFirst() where replica.primary == nil {
                steps.append(.replicate(replica.id, primary: shard[0].id))
            }
        }
    }

    private mutating func join(_ ids: [NodeID], as role: PlanGoal.Role) throws(PlanRefusal) {
        meetNewcomers()
        guard case .replica(let wanted) = role else { return }
        for id in ids {
            let newcomer = try working(id)
            guard newcomer.slots.isEmpty else { throw PlanRefusal("\(newcomer.name) is a primary with slots.") }
            if wanted == nil, newcomer.primary != nil { continue }
            guard let chosen = wanted ?? ReplicaPlacement.primary(for: newcomer, in: layout)?.id, chosen != id else {
                throw PlanRefusal("There is no primary that \(newcomer.name) could copy.")
            }
            let primary = try working(layout.member(chosen)?.primary ?? chosen)
            if newcomer.primary != primary.id { add(.replicate(id, primary: primary.id)) }
        }
    }

    // MARK: Shrinking

    private mutating func remove(_ ids: [NodeID]) throws(PlanRefusal) {
        for primary in layout.primaries where ids.contains(primary.id) && !primary.slots.isEmpty {
            let heirs = layout.replicas(of: primary.id).filter { $0.isUp && !ids.contains($0.id) }
            if let heir = heirs.max(by: { $0.offset < $1.offset }) { add(.failOver(to: heir.id)) }
        }
        for member in layout.members where ids.contains(member.id) {
            guard let owner = layout.member(member.primary ?? member.id), !owner.isUp, !owner.slots.isEmpty else {
                continue
            }
            throw PlanRefusal(
                "\(owner.name) owns slots and does not answer, so \(member.name) may have the last copy of their keys. "
                    + "Start the primary again, or fail over to one of its replicas. If it is gone for good, run "
                    + "`apus cluster recover`."
            )
        }
        try drain(layout.primaries.filter { ids.contains($0.id) })
        for replica in layout.members where replica.isUp && !ids.contains(replica.id) {
            guard replica.primary.map(ids.contains) == true else { continue }
            if let primary = ReplicaPlacement.primary(for: replica, in: layout) {
                add(.replicate(replica.id, primary: primary.id))
            }
        }
        // A replica refuses to forget its primary, so the replicas go first.
        let leaving = layout.members.filter { ids.contains($0.id) }
        guard leaving.count < layout.members.count else { throw PlanRefusal("A cluster cannot lose all its nodes.") }
        for member in leaving.filter({ $0.primary != nil }) + leaving.filter({ $0.primary == nil }) {
            add(.forget(member.id))
        }
    }

    /// Gives the slots of `leaving` to the other primaries, so that those with the fewest slots get most.
    private mutating func drain(_ leaving: [Member]) throws(PlanRefusal) {
        for source in leaving where !source.slots.isEmpty {
            let targets = layout.primaries.filter { target in target.isUp && !leaving.contains { $0.id == target.id } }
            guard !targets.isEmpty else { throw PlanRefusal("No primary is left for the slots of \(source.name).") }
            var counts = targets.map(\.slots.count)
            for _ in 0..<source.slots.count { counts[counts.indices.min { counts[$0] < counts[$1] } ?? 0] += 1 }
            var rest = Array(source.slots)[...]
            for (target, count) in zip(targets, counts) where count > target.slots.count {
                add(.move(SlotSet(rest.prefix(count - target.slots.count)), from: source.id, to: target.id))
                rest.removeFirst(count - target.slots.count)
            }
        }
    }

    // MARK: Slots and roles

    private mutating func balance(_ weights: [Double], tolerance: Double) throws(PlanRefusal) {
        let primaries = layout.primaries.filter { $0.isUp || !$0.slots.isEmpty }
        for primary in primaries { _ = try working(primary.id) }
        let shares = SlotBalance.shares(primaries.map(\.slots), weights: weights, tolerance: tolerance)
        for (target, share) in zip(primaries, shares) { try move(share, to: target.id) }
    }

    private mutating func move(_ slots: SlotSet, to id: NodeID) throws(PlanRefusal) {
        let target = try working(id)
        guard target.primary == nil else { throw PlanRefusal("\(target.name) is a replica, so it cannot own slots.") }
        var unowned = slots
        for source in layout.primaries where source.slots.overlaps(slots) {
            unowned.subtract(source.slots)
            if source.id != id { add(.move(source.slots.intersection(slots), from: try working(source.id).id, to: id)) }
        }
        if !unowned.isEmpty { add(.assign(unowned, to: id)) }
    }

    private mutating func promote(_ id: NodeID) throws(PlanRefusal) {
        if try working(id).primary != nil { add(.failOver(to: id)) }
    }
}
