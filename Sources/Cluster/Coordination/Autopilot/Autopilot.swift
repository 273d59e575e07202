// The autopilot on one node. Every node reports and follows orders. One of them also coordinates: it asks all working
// members, decides on one step, and orders it.
//
// Two nodes may both take themselves for the coordinator for a moment. That does no harm: each node checks an order
// against its own state, and a majority decides every change of a slot's owner.

internal import ApusCluster

struct Autopilot: ClusterService {
    var orders = Orders()
    private var formation = Formation()
    /// Nil unless this node coordinates.
    private var coordinator: AutopilotCoordinator?
    /// The last report, which allows one order.
    private var reported: (coordinator: NodeID, round: UInt64, time: Instant)?
    /// The coordinator's last status.
    private var news: (status: AutopilotStatus, time: Instant)?

    /// CLUSTER PLAN.
    func status(at now: Instant, _ core: ClusterCore) -> AutopilotStatus {
        if let obstacle = core.autopilotObstacle { return AutopilotStatus(state: .off, reason: obstacle) }
        if core.autopilotRecord.hasLeft, core.autopilotRecord.isDraining {
            return AutopilotStatus(state: .off, reason: "This node is drained, and waits to be forgotten.")
        }
        if core.autopilotRecord.hasLeft {
            return AutopilotStatus(
                state: .off,
                reason: "This node has left its cluster. CLUSTER MEET adds it to one, and CLUSTER RESET makes it new."
            )
        }
        if core.autopilotRecord.pause.isPaused {
            return AutopilotStatus(state: .paused, reason: "CLUSTER AUTOPILOT RESUME ends the pause.")
        }
        if let news, now - news.time <= AutopilotCoordinator.patience * 2, news.status.state != .paused {
            return news.status
        }
        return AutopilotStatus(state: .waiting, reason: "No coordinator has asked this node during the last seconds.")
    }

    /// CLUSTER AUTOPILOT PAUSE and RESUME. The coordinator learns of it before its next step. A running step is finished.
    static func pause(_ isPaused: Bool, _ core: inout ClusterCore) throws(ClusterError) {
        if let obstacle = core.autopilotObstacle { throw .autopilot(obstacle) }
        core.log(.notice, "An administrator has \(isPaused ? "paused" : "resumed") the autopilot")
        core.changeRecord { $0.pause.set(isPaused: isPaused) }
    }

    /// CLUSTER DRAIN: lets a node hand over its slots or its role, and leave.
    ///
    /// - Parameter name: the id of the node; nil for this one.
    static func drain(_ name: String?, isOn: Bool, _ core: inout ClusterCore) throws(ClusterError) {
        if let obstacle = core.autopilotObstacle { throw .autopilot(obstacle) }
        let index = try name.map { (name) throws(ClusterError) in try core.node(named: name) } ?? .myself
        guard !isOn || core.hasOtherMembers && !core.isUnformed else {
            throw .autopilot("There is no cluster that could take over from this node.")
        }
        guard index != .myself else { return setDraining(isOn, &core) }
        guard core.nodes[index].flags.isDisjoint(with: [.failed, .suspected]), core.send(.drain(isOn), to: index) else {
            throw .autopilot("The node does not answer. If it is new, try again. CLUSTER FORGET removes a dead node.")
        }
    }

    private static func setDraining(_ isOn: Bool, _ core: inout ClusterCore) {
        guard !core.autopilotRecord.hasLeft, isOn != core.autopilotRecord.isDraining else { return }
        core.log(.notice, isOn ? "An administrator drains this node" : "An administrator lets this node stay")
        core.changeRecord { $0.isDraining = isOn }
        if core.configuration.allNodesVote { core.schedule(.pongBroadcast) }
    }

    mutating func reset(_ state: inout ClusterState) {
        orders.cancelTask(&state.core)
        self = Autopilot()
    }

    // MARK: Ticks and packets

    mutating func tick(_ state: inout ClusterState) {
        if orders.advanceTask(&state) { self = Autopilot() }
        guard state.core.autopilotObstacle == nil else { return coordinator = nil }
        // CLUSTER DRAIN needs an answered link, also to a member that has just joined.
        for index in state.nodes.indices where state.nodes[index].inbound != nil {
            _ = state.core.answeredLink(to: index)
        }
        orders.updateRecord(&state)
        formation.askForVerdict(&state)
        if state.core.tickCount % 50 == 0 { returnIfForgotten(&state) }
        if state.core.autopilotCoordinator == state.myself.id, !state.core.autopilotRecord.hasLeft {
            coordinate(&state)
        } else {
            coordinator = nil
        }
    }

    /// A node that was replaced while it was dead finds that primaries answer it as a stranger. It meets one again, and
    /// becomes a spare.
    private func returnIfForgotten(_ state: inout ClusterState) {
        let patience = state.core.nodeTimeout * 2 + .seconds(5)
        guard state.myself.slots.isEmpty, !state.core.autopilotRecord.hasLeft,
            !(news?.time).isAfter(state.core.now - patience)
        else { return }
        let stranger = state.nodes.indices.first { index in
            guard let id = state.nodes[index].outbound, !state.nodes[index].slots.isEmpty,
                !state.nodes[index].isInHandshake
            else { return false }
            return !state.core.links[id].hasAnswered && state.core.now - state.core.links[id].createdAt > patience
                && state.nodes[index].bytesReceived.isAfter(state.core.now - patience)
        }
        guard let stranger else { return }
        state.core.log(
            .notice,
            "The cluster has forgotten this node, which meets node \(state.nodes[stranger].id) again"
        )
        state.meetAgain(stranger)
    }

    mutating func receive(
        _ message: ModuleMessage,
        from sender: NodeIndex,
        on link: LinkID,
        _ state: inout ClusterState
    ) {
        guard let message = AutopilotMessage(message) else { return }
        guard state.configuration.isBusAuthenticated, !state.core.links[link].hasFormerSecret, sender != .myself else {
            return
        }
        switch message {
        case .survey(let round, let pause, let status):
            adopt(pause, &state.core)
            guard state.nodes[sender].id == state.core.autopilotCoordinator else { return }
            news = (status, state.core.now)
            reported = (state.nodes[sender].id, round, state.core.now)
            state.core.send(.report(round: round, orders.report(state)), on: link)
            if status.state == .idle || status.isHealed { dropLeftovers(&state) }
        case .report(let round, let report):
            adopt(report.pause, &state.core)
            coordinator?.add(report, from: state.nodes[sender].id, round: round)
            if coordinator?.hasAllReports == true { concludeRound(&state) }
        case _ where state.core.autopilotObstacle != nil: return
        case .order(let round, let order):
            guard let last = reported.take(), (last.coordinator, last.round) == (state.nodes[sender].id, round),
                state.core.now - last.time <= AutopilotCoordinator.patience
            else { return }
            orders.carryOut(order, on: link, &state)
        case .proposal(let promise): formation.receive(proposal: promise, from: sender, on: link, &state.core)
        case .promise(let name): formation.receivePromise(name, from: sender, on: link, &state)
        case .verdict(let name, let isFormed): formation.receiveVerdict(name, isFormed: isFormed, from: sender, &state)
        case .drain(let isOn): Self.setDraining(isOn, &state.core)
        case .farewell: if state.nodes[sender].slots.isEmpty { forget(sender, &state) }
        }
    }

    /// A node that was away may have missed removals, and a new coordinator has never heard of nodes that had lost their
    /// address before it joined. A healed cluster has no member that has been dead or replaced for so long.
    private func dropLeftovers(_ state: inout ClusterState) {
        let limit = state.core.now - state.core.nodeTimeout * 2
        for index in state.nodes.indices
        where index != .myself && index != state.myself.replicaOf && state.nodes[index].slots.isEmpty {
            let node = state.nodes[index]
            guard !node.flags.isDisjoint(with: [.failed, .suspected, .withoutAddress]) else { continue }
            let lastHeard = node.lastHeard ?? node.createdAt
            let successor = node.succession.successor.flatMap(state.nodes.index(of:))
            let replacedAt = max(lastHeard, successor.map { state.nodes[$0].createdAt } ?? lastHeard)
            // The status may be as old as a round, and so from before the successor has joined.
            let isLongReplaced = node.isReplaced && replacedAt < limit - AutopilotCoordinator.patience
            guard isLongReplaced || lastHeard < limit - state.configuration.autopilot.replacementDelay else { continue }
            state.core.log(.notice, "Removing node \(node.id), which the cluster has forgotten")
            state.removeMember(index, blockingFor: state.configuration.blacklistTime)
        }
    }

    private func adopt(_ pause: PauseSwitch, _ core: inout ClusterCore) {
        core.changeRecord { $0.pause = max($0.pause, pause) }
    }

    // MARK: Coordinating

    /// Called at every tick of the coordinator.
    private mutating func coordinate(_ state: inout ClusterState) {
        if self.coordinator == nil {
            self.coordinator = AutopilotCoordinator(firstRound: state.core.random.next() >> 44)
        }
        if self.coordinator?.isOverdue(at: state.core.now) == true { concludeRound(&state) }
        let beginsRound = self.coordinator?.beginRound(at: state.core.now) == true
        guard let coordinator, coordinator.isAsking else { return }
        let survey = AutopilotMessage.survey(
            round: coordinator.round,
            state.core.autopilotRecord.pause,
            status(at: state.core.now, state.core)
        )
        let members = state.core.workingMembers
        self.coordinator?.memberCount = members.count
        // A member may have lacked a link, or have known another coordinator, so it is asked again.
        for index in members where index != .myself && coordinator.reports[state.nodes[index].id] == nil {
            state.core.send(survey, to: index)
        }
        guard beginsRound else { return }
        let (own, id) = (orders.report(state), state.myself.id)
        self.coordinator?.add(own, from: id, round: coordinator.round)
        if members.count == 1 { concludeRound(&state) }
    }

    private mutating func concludeRound(_ state: inout ClusterState) {
        guard var coordinator = self.coordinator, coordinator.isAsking else { return }
        let (status, isHurried) = status(after: &coordinator, &state)
        coordinator.endRound(isHurried: isHurried, at: state.core.now)
        if status.state == .waiting, status != news?.status {
            state.core.log(.verbose, "Autopilot: waiting. \(status.reason)")
        }
        self.coordinator = coordinator
        news = (status, state.core.now)
    }

    /// Takes the next step if there is one.
    private mutating func status(after coordinator: inout AutopilotCoordinator, _ state: inout ClusterState) -> (
        AutopilotStatus, isHurried: Bool
    ) {
        guard !state.core.autopilotRecord.pause.isPaused else { return (AutopilotStatus(state: .paused), false) }
        if let (reason, isPassing) = state.core.obstacle(to: coordinator.reports) {
            let isRecent = coordinator.hasOrdered(after: state.core.now - .seconds(10))
            if isPassing, isRecent, let last = news?.status, last.state == .working { return (last, true) }
            return (
                AutopilotStatus(state: state.core.isUnformed ? .forming : .waiting, reason: reason),
                isPassing && isRecent || state.core.isUnformed
            )
        }
        guard !state.core.isUnformed else {
            return (AutopilotStatus(state: .forming, reason: formation.propose(coordinator.reports, &state)), true)
        }
        guard
            let decision = coordinator.decide(
                state.core.fleet(coordinator.reports),
                state.configuration,
                at: state.core.now
            )
        else {
            let limit = "cluster-allow-cross-slot allows no further shard, so further nodes are spares."
            return (AutopilotStatus(state: .idle, reason: state.configuration.allowsCrossSlot ? limit : ""), false)
        }
        switch decision.step {
        case nil:
            let status = AutopilotStatus(state: .waiting, reason: decision.reason, isHealed: coordinator.isHealed)
            return (status, news?.status.state == .working)
        case .forget(let id):
            state.core.announce(decision.sentence, because: decision.reason)
            if let index = state.nodes.index(of: id) { forget(index, &state) }
        case .order(let order, let id):
            state.core.announce(decision.sentence, because: decision.reason)
            guard let index = state.nodes.index(of: id) else { break }
            if index == .myself {
                orders.carryOut(order, on: nil, &state)
            } else {
                state.core.send(.order(round: coordinator.round, order), to: index)
            }
        }
        return (AutopilotStatus(state: .working, step: decision.sentence, reason: decision.reason), true)
    }

    private func forget(_ index: NodeIndex, _ state: inout ClusterState) {
        guard index != state.myself.replicaOf else { return }
        let id = state.nodes[index].id
        state.removeMember(index, blockingFor: state.configuration.blacklistTime)
        Removals.removeEverywhere(id, &state.core)
    }
}
