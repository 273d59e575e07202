// Forms a cluster once. The founder proposes a part to each node. A node saves its promise, and makes no other.
//
// When all have promised, the founder saves its verdict and tells it. Only the founder can give an attempt up, and only
// before that. Each attempt includes most of the seeds, so two attempts share a node, which promises only to one.

internal import ApusCluster
internal import ApusProtocol

struct Formation: Sendable {
    /// The proposal of this founder, with the nodes that have not promised yet.
    private var proposal: (missing: Set<NodeID>, since: Instant)?

    /// Begins an attempt if enough nodes have reported. Returns what the formation waits for.
    mutating func propose(_ reports: [NodeID: Report], _ state: inout ClusterState) -> String {
        let settings = state.configuration.autopilot
        let founders = state.core.workingMembers.filter {
            reports[state.nodes[$0].id]?.flags.isDisjoint(with: [.holdsKeys, .hasLeft]) == true
        }
        .map { (index: $0, address: state.core.address(of: $0)) }.sorted { $0.address < $1.address }.map(\.index)
        let needed = max(settings.nodeCount, settings.replicaCount + 1)
        guard founders.count >= needed, founders.contains(.myself) else {
            if let holder = state.core.workingMembers.first(where: {
                reports[state.nodes[$0].id]?.flags.contains(.holdsKeys) == true
            }) {
                return
                    "\(founders.count) of \(needed) nodes have met. \(state.core.address(of: holder)) does not count, "
                    + "because it has keys or has set data files aside. Its log names the remedy."
            }
            return "\(founders.count) of \(needed) nodes have met."
        }
        let seeds = Set(state.configuration.seeds)
        let seatCount = state.seedCount(among: founders)
        guard seeds.isEmpty || 2 * seatCount > seeds.count else {
            return "\(seatCount) of \(seeds.count) seeds have met, which is no majority."
        }

        let shardCount = min(
            founders.count / (settings.replicaCount + 1),
            state.configuration.allowsCrossSlot ? 1 : slotCount
        )
        var parts: [NodeID: Promise.Part] = [:]
        for (rank, shard) in ReplicaPlacement.shards(of: founders.map(state.core.place(of:)), count: shardCount)
            .enumerated()
        {
            let share = SlotSet(slotCount * rank / shardCount..<slotCount * (rank + 1) / shardCount)
            parts[shard[0].id] = .primary(share, epoch: min(state.core.epochs.current, 1 << 31) + UInt64(rank) + 1)
            for replica in shard.dropFirst().prefix(settings.replicaCount) {
                parts[replica.id] = .replica(of: shard[0].id)
            }
        }
        let name = NodeID.random(using: &state.core.random)
        for index in founders {
            let promise = Promise(name: name, founder: state.myself.id, part: parts[state.nodes[index].id] ?? .spare)
            if index == .myself {
                state.core.changeRecord { $0.promise = promise }
            } else {
                state.core.send(.proposal(promise), to: index)
            }
        }
        proposal = (Set(founders.filter { $0 != .myself }.map { state.nodes[$0].id }), state.core.now)
        if founders.count == 1 { decideFormation(name, &state) }
        return "\(founders.count) nodes are agreeing on their parts."
    }

    func receive(proposal: Promise, from sender: NodeIndex, on link: LinkID, _ core: inout ClusterCore) {
        guard core.awaitsFormation, core.autopilotRecord.promise == nil, !core.barsFormation,
            proposal.founder == core.nodes[sender].id
        else { return }
        core.changeRecord { $0.promise = proposal }
        core.send(.promise(name: proposal.name), on: link)
    }

    mutating func receivePromise(_ name: NodeID, from sender: NodeIndex, on link: LinkID, _ state: inout ClusterState) {
        guard let own = state.core.autopilotRecord.promise, own.name == name,
            state.core.autopilotRecord.formation != name
        else {
            return state.core.send(
                .verdict(name: name, isFormed: state.core.autopilotRecord.formation == name),
                on: link
            )
        }
        proposal?.missing.remove(state.nodes[sender].id)
        if proposal?.missing.isEmpty == true, state.core.isUnformed { decideFormation(name, &state) }
    }

    private mutating func decideFormation(_ name: NodeID, _ state: inout ClusterState) {
        proposal = nil
        state.core.announce("Form the cluster.", because: "\(state.core.workingMembers.count) nodes have met.")
        state.core.changeRecord { $0.formation = name }
        // Groups of new nodes may have older ids. If the cluster took one of them later, a node that it does not know
        // yet would keep the present id, and count as another cluster with the same slots.
        state.backdateClusterID()
        for index in state.core.workingMembers where index != .myself {
            state.core.send(.verdict(name: name, isFormed: true), to: index)
        }
        takePart(&state)
    }

    /// Any node that has taken part can say that the cluster has formed, but only the founder that it has not.
    func receiveVerdict(_ name: NodeID, isFormed: Bool, from sender: NodeIndex, _ state: inout ClusterState) {
        guard let promise = state.core.autopilotRecord.promise, promise.name == name else { return }
        if isFormed {
            state.core.changeRecord { $0.formation = name }
            takePart(&state)
        } else if promise.founder == state.nodes[sender].id, state.core.autopilotRecord.formation != name {
            state.core.changeRecord { $0.promise = nil }
        }
    }

    /// Called at every tick.
    mutating func askForVerdict(_ state: inout ClusterState) {
        guard let promise = state.core.autopilotRecord.promise else { return }
        guard state.core.autopilotRecord.formation != promise.name else { return takePart(&state) }
        guard promise.founder != state.myself.id else {
            if let proposal, state.core.now - proposal.since < AutopilotCoordinator.patience { return }
            self.proposal = nil
            return state.core.changeRecord { $0.promise = nil }
        }
        // An administrator who forgets the founder says that it will not return. In a cluster that has formed without
        // this node, the promise is worthless; it is checked seldom, so that a verdict on its way comes first.
        let isTooLate = state.core.slots.assignedCount == slotCount && state.core.tickCount % 50 == 0
        guard let founder = state.nodes.index(of: promise.founder), !isTooLate else {
            return state.core.changeRecord { $0.promise = nil }
        }
        state.core.send(.promise(name: promise.name), to: founder)
        if let other = state.nodes.indices.randomElement(using: &state.core.random), other != .myself {
            state.core.send(.promise(name: promise.name), to: other)
        }
    }

    private func takePart(_ state: inout ClusterState) {
        switch state.core.autopilotRecord.promise?.part {
        case .primary(let share, let epoch) where state.myself.isPrimary:
            state.core.nodes[.myself].configEpoch = max(state.myself.configEpoch, epoch)
            state.core.epochs.current = max(state.core.epochs.current, epoch)
            let unowned = SlotSet(share.filter { state.core.slots.owner(of: $0) == nil })
            state.core.assignToMyself(unowned)
            state.core.schedule(.pongBroadcast)
        case .replica(let id) where state.myself.isPrimary && state.myself.slots.isEmpty:
            guard let primary = state.nodes.index(of: id) else {
                // Gossip brings the primary within moments, unless it was forgotten.
                if state.core.slots.assignedCount < slotCount { return }
                break
            }
            try? state.replicate("\(state.nodes[primary].id)", hasKeys: state.core.holdsKeys, at: state.core.now)
        default: break
        }
        state.core.changeRecord {
            $0.promise = nil
            $0.isGrowing = false
        }
    }
}
