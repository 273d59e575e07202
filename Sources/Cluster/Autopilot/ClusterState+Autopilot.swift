// Connects the autopilot to ticks, packets and the administrator's commands.

internal import ApusProtocol

extension ClusterState {
    /// Why the autopilot cannot run here; nil if it can.
    private var autopilotObstacle: String? {
        if !configuration.autopilot.isOn { return "cluster-autopilot is off." }
        if !configuration.isBusAuthenticated { return "The autopilot needs cluster-secret or tls-cluster." }
        guard !decidesByMajority else { return nil }
        let stranger = nodes.indices.first { nodes[$0].handOverFlags == [] } ?? .myself
        return "The autopilot needs members that are all Apus, and \(address(of: stranger)) is another server."
    }

    /// The member that plans: the living owner of slots with the least id, or any member while no slot has an owner.
    public var autopilotCoordinator: NodeID? {
        workingMembers.lazy.filter { [self] in isUnformed || !nodes[$0].slots.isEmpty }.map { [self] in nodes[$0].id }
            .min()
    }

    var isUnformed: Bool { slots.assignedCount == 0 }

    /// CLUSTER PLAN.
    public func autopilotStatus(at now: Instant) -> AutopilotStatus {
        if let obstacle = autopilotObstacle { return AutopilotStatus(state: .off, reason: obstacle) }
        if autopilot.record.hasLeft {
            return AutopilotStatus(
                state: .off,
                reason: "This node has left its cluster. CLUSTER MEET adds it to one, and CLUSTER RESET makes it new."
            )
        }
        if autopilot.record.pause.isPaused {
            return AutopilotStatus(state: .paused, reason: "CLUSTER AUTOPILOT RESUME ends the pause.")
        }
        if let news = autopilot.news, now - news.time <= Coordinator.patience * 2, news.status.state != .paused {
            return news.status
        }
        return AutopilotStatus(state: .waiting, reason: "No coordinator has asked this node during the last seconds.")
    }

    /// CLUSTER AUTOPILOT PAUSE and RESUME. The coordinator learns of it before its next step. A running step is finished.
    public mutating func pauseAutopilot(_ isPaused: Bool) throws(ClusterError) {
        if let obstacle = autopilotObstacle { throw .autopilot(obstacle) }
        log(.notice, "An administrator has \(isPaused ? "paused" : "resumed") the autopilot")
        changeRecord { $0.pause.set(isPaused: isPaused) }
    }

    /// CLUSTER DRAIN: lets a node hand over its slots or its role, and leave.
    ///
    /// - Parameter name: the id of the node; nil for this one.
    public mutating func drain(_ name: String?, isOn: Bool, at now: Instant) throws(ClusterError) {
        self.now = now
        if let obstacle = autopilotObstacle { throw .autopilot(obstacle) }
        let index = try name.map { (name) throws(ClusterError) in try node(named: name) } ?? .myself
        guard !isOn || hasOtherMembers && !isUnformed else {
            throw .autopilot("There is no cluster that could take over from this node.")
        }
        guard index != .myself else { return setDraining(isOn) }
        guard nodes[index].flags.isDisjoint(with: [.failed, .suspected]), send(.drain(isOn), to: index) else {
            throw .autopilot("The node does not answer. CLUSTER FORGET removes a dead node.")
        }
    }

    private mutating func setDraining(_ isOn: Bool) {
        guard !autopilot.record.hasLeft, isOn != autopilot.record.isDraining else { return }
        log(.notice, isOn ? "An administrator drains this node" : "An administrator lets this node stay")
        changeRecord { $0.isDraining = isOn }
        if configuration.allNodesVote { deferred.pongBroadcast = true }
    }

    // MARK: Ticks and packets

    mutating func tickAutopilot() {
        advanceTask()
        guard autopilotObstacle == nil else { return autopilot.coordinator = nil }
        updateRecord()
        askForVerdict()
        if tickCount % 50 == 0 { returnIfForgotten() }
        if autopilotCoordinator == myself.id, !autopilot.record.hasLeft {
            coordinate()
        } else {
            autopilot.coordinator = nil
        }
    }

    private mutating func updateRecord() {
        let record = autopilot.record
        if record.hasLeft, !record.isDraining, hasOtherMembers, !isUnformed { changeRecord { $0.hasLeft = false } }
        let ownerCount = nodes.indices.count { !nodes[$0].slots.isEmpty }
        // The slots of a dissolved shard may have gone to the others while this one lacked its replicas.
        let mayLackShare = ownerCount < exchange(&autopilot.ownerCount, with: ownerCount) && !autopilot.hasShed(at: now)
        // A shard that was being dissolved may stay after all.
        let hasShrunk = !isBusy && exchange(&autopilot.hasGivenSlots, with: false)
        guard record.isGrowing || mayLackShare || hasShrunk || myself.slots.isEmpty else { return }
        changeRecord { [myself] in
            $0.isGrowing = myself.isPrimary && myself.slots.count < slotCount / max(1, ownerCount)
        }
    }

    /// A node that was replaced while it was dead finds that primaries answer it as a stranger. It meets one again, and
    /// becomes a spare.
    private mutating func returnIfForgotten() {
        let patience = configuration.nodeTimeout * 2 + .seconds(5)
        guard myself.slots.isEmpty, !autopilot.record.hasLeft, !(autopilot.news?.time).isAfter(now - patience) else {
            return
        }
        let stranger = nodes.indices.first { index in
            guard let id = nodes[index].outbound, !nodes[index].slots.isEmpty, !nodes[index].isInHandshake else {
                return false
            }
            return !links[id].hasAnswered && now - links[id].createdAt > patience
                && nodes[index].bytesReceived.isAfter(now - patience)
        }
        guard let node = stranger.map({ nodes[$0] }) else { return }
        log(.notice, "The cluster has forgotten this node, which meets node \(node.id) again")
        let port = node.ports(onTLSBus: configuration.usesTLS).first
        start(Handshake(purpose: .meeting(isForced: false)), ip: node.ip, port: port, busPort: node.busPort)
    }

    mutating func receive(_ message: AutopilotMessage, from sender: NodeIndex, on link: LinkID) {
        guard configuration.isBusAuthenticated, !links[link].hasFormerSecret, sender != .myself else { return }
        switch message {
        case .survey(let round, let pause, let status):
            adopt(pause)
            guard nodes[sender].id == autopilotCoordinator else { return }
            (autopilot.news, autopilot.reported) = ((status, now), (nodes[sender].id, round, now))
            send(.report(round: round, report), on: link)
            if status.state == .idle { dropLeftovers() }
        case .report(let round, let report):
            adopt(report.pause)
            autopilot.coordinator?.add(report, from: nodes[sender].id, round: round)
            if autopilot.coordinator?.hasAllReports == true { concludeRound() }
        case _ where autopilotObstacle != nil: return
        case .order(let round, let order):
            guard let last = autopilot.reported.take(), (last.coordinator, last.round) == (nodes[sender].id, round),
                now - last.time <= Coordinator.patience
            else { return }
            carryOut(order, on: link)
        case .proposal(let promise): receive(proposal: promise, from: sender, on: link)
        case .promise(let name): receivePromise(name, from: sender, on: link)
        case .verdict(let name, let isFormed): receiveVerdict(name, isFormed: isFormed, from: sender)
        case .drain(let isOn): setDraining(isOn)
        case .farewell: if nodes[sender].slots.isEmpty { forgetForAutopilot(sender) }
        }
    }

    /// A node that was away may have missed removals. An idle coordinator knows no node that has been dead for so long.
    private mutating func dropLeftovers() {
        let limit = now - configuration.autopilot.replacementDelay - configuration.nodeTimeout * 2
        for index in nodes.indices where index != .myself && index != myself.replicaOf && nodes[index].slots.isEmpty {
            let node = nodes[index]
            guard !node.flags.isDisjoint(with: [.failed, .suspected, .withoutAddress]),
                node.lastHeard ?? node.createdAt < limit
            else { continue }
            log(.notice, "Removing node \(node.id), which the cluster has forgotten")
            removedNodes.block(node.id, until: now + configuration.blacklistTime)
            removeNode(index)
        }
    }

    private mutating func adopt(_ pause: PauseSwitch) { changeRecord { $0.pause = max($0.pause, pause) } }

    mutating func changeRecord(_ change: (inout AutopilotRecord) -> Void) {
        var record = autopilot.record
        change(&record)
        guard record != autopilot.record else { return }
        (autopilot.record, deferred.durableSave) = (record, true)
    }

    /// Returns false if there is no link on which the member would accept the message.
    @discardableResult
    mutating func send(_ message: AutopilotMessage, to index: NodeIndex) -> Bool {
        guard nodes[index].hasMajorityRules, let link = nodes[index].outbound, links[link].hasAnswered else {
            return false
        }
        send(message, on: link)
        return true
    }

    mutating func send(_ message: AutopilotMessage, on link: LinkID) {
        send(BusMessage.light(.module(message.message)).encoded(), of: .module, on: link)
    }

    func address(of index: NodeIndex) -> String {
        let (ip, port) = (nodes[index].ip, nodes[index].ports(onTLSBus: configuration.usesTLS).first)
        return IPAddress.isIPv6(ip) ? "[\(ip)]:\(port)" : "\(ip):\(port)"
    }
}
