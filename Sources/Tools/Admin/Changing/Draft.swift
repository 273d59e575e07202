// Collects the steps of a change. Each plan starts from the layout that the earlier steps leave.

internal import ApusCluster
internal import ApusCoordination

struct Draft {
    let cluster: RemoteCluster
    let survey: Survey
    private(set) var layout: ClusterLayout
    private var newcomers: [Survey.Node] = []
    private var openSlots: [OpenSlot] = []
    private var steps: [PlanStep] = []
    private var sentences: [String] = []

    init(_ cluster: RemoteCluster, _ survey: Survey) {
        (self.cluster, self.survey, layout) = (cluster, survey, survey.layout)
    }

    /// Waits until no slot moves atomically and the nodes agree, as it may be needed after an interrupted change.
    init(steady cluster: RemoteCluster) throws { self.init(cluster, try cluster.steadySurvey()) }

    /// Adds a node that may still have to meet the members.
    mutating func admit(_ node: Survey.Node) {
        var member = node.member
        member.hasJoined = (survey.witnesses + newcomers).allSatisfy { $0.knows(node.id) && node.knows($0.id) }
        layout.members.removeAll { $0.id == node.id }
        layout.members.append(member)
        newcomers.append(node)
    }

    mutating func closeOpenSlots() {
        openSlots = survey.openSlots
        for open in openSlots {
            sentences.append("Finish the interrupted move of slot \(open.slot) to \(layout.name(of: open.heir)).")
            layout.apply(.assign(SlotSet([open.slot]), to: open.heir))
        }
    }

    mutating func add(_ step: PlanStep) {
        steps.append(step)
        sentences.append(layout.sentence(for: step))
        layout.apply(step)
    }

    mutating func plan(_ goal: PlanGoal) throws {
        for open in openSlots {
            guard let remedy = survey.remedy(forStuck: open) else { continue }
            throw AdminError("The move of slot \(open.slot) cannot be finished. \(remedy)")
        }
        do { for step in try Planner.plan(layout, for: goal) { add(step) } } catch {
            throw AdminError(error.description)
        }
        try requireNoFurtherShard()
    }

    /// The nodes would refuse the plan halfway, or not at all if they get their slots before they have met.
    private func requireNoFurtherShard() throws {
        let owners = layout.members.filter { !$0.slots.isEmpty }
        let movesToNewOwner =
            !survey.owners.isEmpty
            && steps.contains { step in
                if case .move(_, _, let target) = step { survey[target]?.line.slots.isEmpty ?? true } else { false }
            }
        guard movesToNewOwner || owners.count > max(1, survey.owners.count),
            let node = (survey.nodes + newcomers).first(where: { !$0.clusterInfo["cluster_allow_cross_slot"].isEmpty })
        else { return }
        throw AdminError(
            "\(node.address) has cluster-allow-cross-slot, which keeps the cluster at one shard. "
                + "Make all other nodes replicas of its primary."
        )
    }

    /// - Parameter replicas: the nodes whose links the change waits for, besides those that its steps make replicas.
    func change(awaiting replicas: [NodeID] = []) -> Change {
        let nodes = Dictionary((survey.nodes + newcomers).map { ($0.id, $0) }) { $1 }
        return Change(plan: sentences) { [self] reporter in
            var runner = StepRunner(cluster, nodes: nodes, steps: steps, reporter)
            for (open, sentence) in zip(openSlots, sentences) {
                reporter.note(sentence)
                try KeyMover(cluster, survey).close(open)
            }
            for (step, sentence) in zip(steps, sentences.dropFirst(openSlots.count)) {
                reporter.note(sentence)
                try runner.run(step)
            }
            try runner.settle(awaiting: replicas)
        }
    }
}

extension RemoteCluster {
    func steadySurvey() throws -> Survey {
        var survey = try survey()
        for owner in survey.owners where owner.isUp {
            guard let mover = try AtomicMover(self, owner), try mover.isBusy else { continue }
            guard try poll(forSeconds: 600, { try !mover.isBusy }) else {
                throw AdminError("\(owner.address) is still moving slots. Try again when it has finished.")
            }
        }
        _ = try poll(forSeconds: 10) {
            survey = try self.survey()
            return survey.dissenters.isEmpty || !survey.uncoveredSlots.isEmpty
        }
        return survey
    }
}
