// Tells the members about the fitness of this node, and keeps their reports. Nodes that work well send nothing.

struct FitnessExchange: Sendable {
    private var told: (fitness: Fitness, time: Instant)?
    private var receivedAt = PerMember<Instant?>(initially: nil)

    mutating func remove(_ member: NodeIndex) { receivedAt.remove(member) }

    /// Sends `core.standing.fitness` if it has changed, and once per second unless it is empty. Called at every tick.
    mutating func tick(_ core: inout ClusterCore) {
        if core.tickCount % 10 == 0 { dropOldReports(&core) }
        let (own, former) = (core.standing.fitness, told?.fitness ?? [])
        let isDue = !own.isEmpty && !(told?.time).isAfter(core.now - .seconds(1))
        guard own != former || isDue else { return }
        if own.isSick != former.isSick { Self.announceChange(of: .myself, to: own, &core) }
        // The members must know whether this node can still vote.
        if own.hasSickDisk, !former.hasSickDisk { core.schedule(.durableSave) }
        told = (own, core.now)
        Self.broadcast(own, &core)
    }

    mutating func receive(_ fitness: Fitness, from sender: NodeIndex, on link: LinkID, _ core: inout ClusterCore) {
        let former = core.nodes[sender].reported.fitness ?? []
        receivedAt[sender] = core.now
        Self.adopt(fitness, of: sender, &core)
        if fitness.isSick != former.isSick { Self.announceChange(of: sender, to: fitness, &core) }
        guard fitness.isSick, core.nodes[sender].isVotingPrimary else { return }
        // An election may follow. A disk that has the same fault shows it only when it is used.
        if !former.isSick { core.schedule(.durableSave) }
        if sender == core.myself.replicaOf, core.nodes[sender].isPrimary {
            core.sendLight(core.standing.fitness.message, on: link)
        }
    }

    static func broadcast(_ fitness: Fitness, _ core: inout ClusterCore) {
        for index in core.nodes.indices
        where index != .myself && core.nodes[index].reported.featureLevel?.supports(.fitness) == true {
            if let link = core.answeredLink(to: index) { core.sendLight(fitness.message, on: link) }
        }
    }

    private mutating func dropOldReports(_ core: inout ClusterCore) {
        let limit = core.now - max(core.nodeTimeout, .seconds(3)) - .seconds(1)
        for index in core.nodes.indices
        where core.nodes[index].reported.fitness != nil && !receivedAt[index].isAfter(limit) {
            Self.adopt(nil, of: index, &core)
        }
    }

    private static func adopt(_ fitness: Fitness?, of member: NodeIndex, _ core: inout ClusterCore) {
        let former = core.nodes[member].reported.fitness ?? []
        core.nodes[member].reported.fitness = fitness
        // The slot map and the `ReplicaRoster` name the sick members.
        let changes = former.symmetricDifference(fitness ?? [])
        if changes.isSick { core.schedule(.slotMap) }
    }

    private static func announceChange(of index: NodeIndex, to fitness: Fitness, _ core: inout ClusterCore) {
        let name = index == .myself ? "This node" : "Node \(core.address(of: index))"
        let text = fitness.isSick ? "\(name) is sick: \(fitness.symptom)." : "\(name) is fit again."
        core.announce(text, about: index, as: fitness.isSick ? .warning : .notice)
    }
}

extension ClusterCore {
    /// Whether a member is known to be sick, or cannot save.
    package func isUnfit(_ index: NodeIndex) -> Bool {
        let fitness = index == .myself ? standing.fitness : nodes[index].reported.fitness ?? []
        return fitness.isSick || fitness.contains(.cannotSave)
    }

    /// Whether new `Commitments` would end this node, or block it. A save that is only late is no such fault.
    var hasFailingNodesFile: Bool {
        !standing.canSave && !standing.fitness.isDisjoint(with: [.diskErrors, .diskStalls, .delays])
    }
}

extension ClusterNode {
    var isSick: Bool { reported.fitness?.isSick == true }
    var isStalling: Bool { reported.fitness?.contains(.processStalls) == true }
    /// True unless the node has told otherwise.
    var canSave: Bool { reported.fitness?.contains(.cannotSave) != true }
}
