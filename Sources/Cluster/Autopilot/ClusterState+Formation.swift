// Forms a cluster once. The founder proposes a part to each node. A node saves its promise, and makes no other.
//
// When all have promised, the founder saves its verdict and tells it. Only the founder can give an attempt up, and only
// before that. Each attempt includes most of the seeds, so two attempts share a node, which promises only to one.

internal import ApusProtocol

extension ClusterState {
    /// Whether this node waits for a cluster, and so keeps asking its seeds although it knows other nodes.
    var awaitsFormation: Bool { configuration.autopilot.isOn && isUnformed && !autopilot.record.hasLeft }

    /// Begins an attempt if enough nodes have reported. Returns what the formation waits for.
    mutating func proposeFormation(_ reports: [NodeID: Report]) -> String {
        let settings = configuration.autopilot
        let founders = workingMembers.filter {
            reports[nodes[$0].id]?.flags.isDisjoint(with: [.holdsKeys, .hasLeft]) == true
        }
        .sorted { address(of: $0) < address(of: $1) }
        let needed = max(settings.nodeCount, settings.replicaCount + 1)
        guard founders.count >= needed, founders.contains(.myself) else {
            return "\(founders.count) of \(needed) nodes have met."
        }
        let seeds = Set(configuration.seeds)
        let seatCount = autopilot.seats.count(of: seeds, among: founders.map { nodes[$0] })
        guard seeds.isEmpty || 2 * seatCount > seeds.count else {
            return "\(seatCount) of \(seeds.count) seeds have met, which is no majority."
        }

        let shardCount = min(
            founders.count / (settings.replicaCount + 1),
            configuration.allowsCrossSlot ? 1 : slotCount
        )
        var parts: [NodeID: Promise.Part] = [:]
        for (rank, shard) in Placement.shards(of: founders.map(place(of:)), count: shardCount).enumerated() {
            let share = SlotSet(slotCount * rank / shardCount..<slotCount * (rank + 1) / shardCount)
            parts[shard[0].id] = .primary(share, epoch: min(currentEpoch, 1 << 31) + UInt64(rank) + 1)
            for replica in shard.dropFirst().prefix(settings.replicaCount) {
                parts[replica.id] = .replica(of: shard[0].id)
            }
        }
        let name = NodeID.random(using: &random)
        for index in founders {
            let promise = Promise(name: name, founder: myself.id, part: parts[nodes[index].id] ?? .spare)
            if index == .myself { changeRecord { $0.promise = promise } } else { send(.proposal(promise), to: index) }
        }
        autopilot.proposal = (Set(founders.filter { $0 != .myself }.map { nodes[$0].id }), now)
        if founders.count == 1 { decideFormation(name) }
        return "\(founders.count) nodes are agreeing on their parts."
    }

    mutating func receive(proposal: Promise, from sender: NodeIndex, on link: LinkID) {
        guard awaitsFormation, autopilot.record.promise == nil, !keyReport.holdsKeys,
            proposal.founder == nodes[sender].id
        else { return }
        changeRecord { $0.promise = proposal }
        send(.promise(name: proposal.name), on: link)
    }

    mutating func receivePromise(_ name: NodeID, from sender: NodeIndex, on link: LinkID) {
        guard let own = autopilot.record.promise, own.name == name, autopilot.record.formation != name else {
            return send(.verdict(name: name, isFormed: autopilot.record.formation == name), on: link)
        }
        autopilot.proposal?.missing.remove(nodes[sender].id)
        if autopilot.proposal?.missing.isEmpty == true, isUnformed { decideFormation(name) }
    }

    private mutating func decideFormation(_ name: NodeID) {
        autopilot.proposal = nil
        announce("Form the cluster.", because: "\(workingMembers.count) nodes have met.")
        changeRecord { $0.formation = name }
        // Groups of new nodes may have older ids. If the cluster took one of them later, a node that it does not know
        // yet would keep the present id, and count as another cluster with the same slots.
        join(identity.cluster?.backdated)
        for index in workingMembers where index != .myself { send(.verdict(name: name, isFormed: true), to: index) }
        takePart()
    }

    /// Any node that has taken part can say that the cluster has formed, but only the founder that it has not.
    mutating func receiveVerdict(_ name: NodeID, isFormed: Bool, from sender: NodeIndex) {
        guard let promise = autopilot.record.promise, promise.name == name else { return }
        if isFormed {
            changeRecord { $0.formation = name }
            takePart()
        } else if promise.founder == nodes[sender].id, autopilot.record.formation != name {
            changeRecord { $0.promise = nil }
        }
    }

    /// Called at every tick.
    mutating func askForVerdict() {
        guard let promise = autopilot.record.promise else { return }
        guard autopilot.record.formation != promise.name else { return takePart() }
        guard promise.founder != myself.id else {
            if let proposal = autopilot.proposal, now - proposal.since < Coordinator.patience { return }
            autopilot.proposal = nil
            return changeRecord { $0.promise = nil }
        }
        // An administrator who forgets the founder says that it will not return. In a cluster that has formed without
        // this node, the promise is worthless; it is checked seldom, so that a verdict on its way comes first.
        let isTooLate = slots.assignedCount == slotCount && tickCount % 50 == 0
        guard let founder = nodes.index(of: promise.founder), !isTooLate else {
            return changeRecord { $0.promise = nil }
        }
        send(.promise(name: promise.name), to: founder)
        if let other = nodes.indices.randomElement(using: &random), other != .myself {
            send(.promise(name: promise.name), to: other)
        }
    }

    private mutating func takePart() {
        switch autopilot.record.promise?.part {
        case .primary(let share, let epoch) where myself.isPrimary:
            nodes[.myself].configEpoch = max(myself.configEpoch, epoch)
            currentEpoch = max(currentEpoch, epoch)
            for slot in share where slots.owner(of: slot) == nil { setOwner(of: slot, to: .myself) }
            deferred.pongBroadcast = true
        case .replica(let id) where myself.isPrimary && myself.slots.isEmpty:
            guard let primary = nodes.index(of: id) else {
                // Gossip brings the primary within moments, unless it was forgotten.
                if slots.assignedCount < slotCount { return }
                break
            }
            try? replicate("\(nodes[primary].id)", hasKeys: keyReport.holdsKeys, at: now)
        default: break
        }
        changeRecord { ($0.promise, $0.isGrowing) = (nil, false) }
    }
}
