// Chooses the roles with which a damaged cluster goes on. It asks no node, so the same survey gives the same plan.

internal import ApusCluster

struct RecoveryPlan {
    /// A shard of the recovered cluster.
    struct Shard {
        let primary: Survey.Node
        var replicas: [Survey.Node] = []
        /// Those of the replicas that are in another shard now, or in none.
        var newReplicas: [Survey.Node] = []
        /// The lost slots that it takes over.
        var newSlots = SlotSet()
        /// Closed slots that an earlier run has given to other shards, for lack of spare nodes.
        var movedSlots = SlotSet()
        /// The shard as it is now; nil for a new one.
        var former: Damage.Shard?
    }

    let damage: Damage
    /// The slots whose data come from the source.
    let lostSlots: SlotSet
    private(set) var shards: [Shard]
    private var spares: [Survey.Node]

    init(_ damage: Damage, lostSlots: SlotSet, partialSlots: SlotSet) {
        (self.damage, self.lostSlots) = (damage, lostSlots)
        shards = damage.shards.compactMap { shard in
            shard.leader.map { leader in
                Shard(primary: leader, replicas: shard.survivors.filter { $0.id != leader.id }, former: shard)
            }
        }
        let placed = Set(damage.shards.flatMap(\.survivors).map(\.id))
        // Primaries come first, so that an interrupted run finds the shard that it has begun.
        let loose = damage.survey.witnesses.filter {
            !placed.contains($0.id) && ($0.info.keyCount == 0 || !$0.isPrimary)
        }
        spares = loose.sorted {
            (damage.survey.replicas(of: $0.id).count, $0.isPrimary ? 1 : 0) > (
                damage.survey.replicas(of: $1.id).count, $1.isPrimary ? 1 : 0
            )
        }
        for index in shards.indices {
            shards[index].newReplicas = shards[index].replicas.filter {
                !$0.isPrimary && $0.line.primary != shards[index].former?.owner.id
            }
            fill(index, upTo: damage.writeQuorum)
        }
        let vacant = damage.shards.filter { $0.leader == nil }.map(\.slots) + [damage.survey.uncoveredSlots]
        let importing = SlotSet(shards.flatMap(\.primary.line.importing.keys)).intersection(partialSlots)
        for slots in vacant.map({ $0.subtracting(importing) }) where !slots.isEmpty { place(slots) }
        let guests = damage.shards.filter { $0.hasPrimary && !$0.slots.subtracting(lostSlots).isEmpty }
            .reduce(into: SlotSet()) { $0.formUnion($1.slots.intersection(lostSlots).subtracting(partialSlots)) }
        if !guests.isEmpty, addShard() { shards[shards.count - 1].movedSlots = guests }
        for index in shards.indices { borrow(for: index) }
        checkInvariants()
    }

    private func checkInvariants() {
        let members = shards.flatMap { [$0.primary] + $0.replicas }
        assert(Set(members.map(\.id)).count == members.count, "each node has one role")
        assert(members.allSatisfy(\.isUp), "only nodes that answer get a role")
        assert(
            shards.map(\.newSlots.count).reduce(0, +)
                == shards.reduce(into: SlotSet()) { $0.formUnion($1.newSlots) }.count,
            "no slot gets two owners"
        )
    }

    /// The shards that cannot get their write quorum.
    var thinShards: [Shard] { shards.filter { $0.replicas.count < damage.writeQuorum } }

    /// Gives slots to a new shard of spare nodes, or else to the shards that are left, in equal parts.
    private mutating func place(_ slots: SlotSet) {
        if addShard() { return shards[shards.count - 1].newSlots = slots }
        for (rank, slot) in slots.enumerated() where !shards.isEmpty {
            shards[rank * shards.count / slots.count].newSlots.insert(slot)
        }
    }

    /// Returns false if there are too few spare nodes.
    private mutating func addShard() -> Bool {
        let place = spares.firstIndex { primary in
            primary.isPrimary && (shards.isEmpty || spares.count { $0.canFollow(primary) } >= damage.writeQuorum)
        }
        guard let place else { return false }
        shards.append(Shard(primary: spares.remove(at: place)))
        fill(shards.count - 1, upTo: damage.writeQuorum)
        return true
    }

    private mutating func fill(_ index: Int, upTo count: Int) {
        while shards[index].replicas.count < count, let spare = farthest(of: spares, from: index) {
            spares.removeAll { $0.id == spare.id }
            add(spare, to: index)
        }
    }

    /// Takes replicas from healthy shards that keep their write quorum without them.
    private mutating func borrow(for index: Int) {
        while shards[index].replicas.count < damage.writeQuorum {
            let surplus = shards.filter { $0.former?.hasPrimary == true && $0.newReplicas.isEmpty }
                .map { $0.replicas.filter(\.isLinked) }.filter { $0.count > damage.writeQuorum }
            guard let replica = farthest(of: Array(surplus.joined()), from: index) else { return }
            for other in shards.indices { shards[other].replicas.removeAll { $0.id == replica.id } }
            add(replica, to: index)
        }
    }

    private mutating func add(_ replica: Survey.Node, to index: Int) {
        shards[index].replicas.append(replica)
        shards[index].newReplicas.append(replica)
    }

    private func farthest(of nodes: [Survey.Node], from index: Int) -> Survey.Node? {
        let primary = shards[index].primary
        func closeness(_ node: Survey.Node) -> Int {
            node.line.primary == primary.id ? -1 : (node.ip == primary.ip ? 2 : 0) + (node.zone == primary.zone ? 1 : 0)
        }
        return nodes.filter { $0.canFollow(primary) }.min { closeness($0) < closeness($1) }
    }
}

extension Survey.Node {
    /// Nodes that were given up together and have returned refuse each other for a while.
    fileprivate func canFollow(_ primary: Survey.Node) -> Bool {
        id != primary.id && knows(primary.id) && primary.knows(id)
    }
}
