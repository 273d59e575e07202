// Joins the parts that deal with a sick node: its gauge, the reports of the members, and the resignation.

extension ClusterState {
    package var fitness: Fitness { core.standing.fitness }

    /// Called at every tick.
    mutating func tendFitness() {
        let isBusy = isHandingOver || core.isYielding || core.standing.isRenewing
        resignation.tick(needsRelief: gauge.needsRelief, isBusy: isBusy, &core)
        publishFitness()
        fitnessExchange.tick(&core)
    }

    mutating func setCanSave(_ canSave: Bool) {
        guard exchange(&core.standing.canSave, with: canSave) != canSave else { return }
        publishFitness()
        if canSave { core.schedule(core.myself.isReplica ? .election : .handOver) }
    }

    mutating func receive(_ fitness: Fitness, from sender: NodeIndex, on link: LinkID) {
        fitnessExchange.receive(fitness, from: sender, on: link, &core)
        if fitness.contains(.resigns) { resignation.noteResignation(of: sender, fitness, &core) }
    }

    /// Answers MFSTART. A primary that cannot save an offer resigns instead.
    mutating func receiveManualFailoverStart(from replica: NodeIndex) {
        // A replica that cannot save its election would only make the writers wait.
        guard !resignation.isActive, core.nodes[replica].canSave else { return }
        guard core.standing.canSave || !fitness.isSick else {
            if core.nodes[replica].replicaOf == .myself { resignation.request(core) }
            return
        }
        failover.receiveManualFailoverStart(from: replica, &core)
    }

    private var isHandingOver: Bool {
        failover.manualFailover != nil || !handOver.offers.isEmpty || !handOver.imports.transfers.isEmpty
    }

    private mutating func publishFitness() {
        core.standing.fitness = gauge.fitness.union(core.standing.canSave ? [] : .cannotSave)
            .union(resignation.isPreparing ? .mayResign : [])
    }
}
