// The work of the coordinator: it asks all working members, decides on one step, and orders it.
//
// Two nodes may both take themselves for the coordinator for a moment. That does no harm: each node checks an order
// against its own state, and a majority decides every change of a slot's owner.

internal import ApusProtocol

extension ClusterState {
    /// The members whose reports a round needs, with this node.
    var workingMembers: [NodeIndex] {
        let absent: NodeFlags =
            isUnformed ? [.failed, .suspected, .handshake, .withoutAddress] : [.failed, .handshake]
        return nodes.indices.filter { nodes[$0].flags.isDisjoint(with: absent) }
    }

    /// Called at every tick of the coordinator.
    mutating func coordinate() {
        if autopilot.coordinator == nil { autopilot.coordinator = Coordinator(firstRound: random.next() >> 44) }
        if autopilot.coordinator?.isOverdue(at: now) == true { concludeRound() }
        let beginsRound = autopilot.coordinator?.beginRound(at: now) == true
        guard let coordinator = autopilot.coordinator, coordinator.isAsking else { return }
        let survey = AutopilotMessage.survey(round: coordinator.round, autopilot.record.pause, autopilotStatus(at: now))
        let members = workingMembers
        autopilot.coordinator?.memberCount = members.count
        // A member may have lacked a link, or have known another coordinator, so it is asked again.
        for index in members where index != .myself && coordinator.reports[nodes[index].id] == nil {
            send(survey, to: index)
        }
        guard beginsRound else { return }
        let (own, id) = (report, myself.id)
        autopilot.coordinator?.add(own, from: id, round: coordinator.round)
        if members.count == 1 { concludeRound() }
    }

    mutating func concludeRound() {
        guard var coordinator = autopilot.coordinator, coordinator.isAsking else { return }
        let (status, isHurried) = status(after: &coordinator)
        coordinator.endRound(isHurried: isHurried, at: now)
        if status.state == .waiting, status != autopilot.news?.status {
            log(.verbose, "Autopilot: waiting. \(status.reason)")
        }
        (autopilot.coordinator, autopilot.news) = (coordinator, (status, now))
    }

    /// Takes the next step if there is one.
    private mutating func status(after coordinator: inout Coordinator) -> (AutopilotStatus, isHurried: Bool) {
        guard !autopilot.record.pause.isPaused else { return (AutopilotStatus(state: .paused), false) }
        if let (reason, isPassing) = obstacle(to: coordinator.reports) {
            let isRecent = coordinator.hasOrdered(after: now - .seconds(10))
            if isPassing, isRecent, let last = autopilot.news?.status, last.state == .working { return (last, true) }
            return (
                AutopilotStatus(state: isUnformed ? .forming : .waiting, reason: reason),
                isPassing && isRecent || isUnformed
            )
        }
        guard !isUnformed else {
            return (AutopilotStatus(state: .forming, reason: proposeFormation(coordinator.reports)), true)
        }
        guard let decision = coordinator.decide(fleet(coordinator.reports), configuration, at: now) else {
            let limit = "cluster-allow-cross-slot allows no further shard, so further nodes are spares."
            return (AutopilotStatus(state: .idle, reason: configuration.allowsCrossSlot ? limit : ""), false)
        }
        switch decision.step {
        case nil:
            return (AutopilotStatus(state: .waiting, reason: decision.reason), autopilot.news?.status.state == .working)
        case .forget(let id):
            announce(decision.sentence, because: decision.reason)
            if let index = nodes.index(of: id) { forgetForAutopilot(index) }
        case .order(let order, let id):
            announce(decision.sentence, because: decision.reason)
            guard let index = nodes.index(of: id) else { break }
            if index == .myself {
                carryOut(order, on: nil)
            } else {
                send(.order(round: coordinator.round, order), to: index)
            }
        }
        return (AutopilotStatus(state: .working, step: decision.sentence, reason: decision.reason), true)
    }

    /// Why no step may be taken now, and whether that usually ends within moments.
    private func obstacle(to reports: [NodeID: Report]) -> (String, isPassing: Bool)? {
        let members = workingMembers
        let voterCount = members.count { nodes.isVoter($0) && reports[nodes[$0].id] != nil }
        guard isUnformed || voterCount >= nodes.quorum else {
            return (
                "The coordinator reaches no majority of the \(nodes.roll.namesVoters ? "voters" : "primaries").", false
            )
        }
        for index in members {
            guard let report = reports[nodes[index].id] else {
                return ("\(address(of: index)) does not report.", false)
            }
            if !report.flags.contains(.isOn) { return ("\(address(of: index)) has the autopilot off.", false) }
            if report.flags.contains(.hasOpenSlots) {
                return ("\(address(of: index)) has a slot that moves key by key.", false)
            }
            if report.flags.isSuperset(of: [.isBusy, .awaitsCopy]) {
                return (Decision.awaitedCopy(of: address(of: index)).reason, false)
            }
            if report.flags.contains(.isBusy) {
                return ("\(address(of: index)) is changing its slots or its role.", true)
            }
            if !sees(index, in: report.role) { return ("The news of \(address(of: index)) are on their way.", true) }
        }
        guard !isUnformed, slots.assignedCount < slotCount else { return nil }
        return ("Some slots have no owner. If that stays so, run `apus cluster check --fix`.", false)
    }

    private func fleet(_ reports: [NodeID: Report]) -> Fleet {
        let members = nodes.indices.filter { !nodes[$0].isInHandshake }.map { index in
            let node = nodes[index]
            let isExpired = node.isFailed && now - (node.failedAt ?? now) >= configuration.autopilot.replacementDelay
            return Fleet.Member(
                place: place(of: index),
                shard: node.shard,
                report: node.isFailed ? nil : reports[node.id],
                isExpired: isExpired || node.isFailed && node.isReplaced,
                successor: node.succession.successor
            )
        }
        return Fleet(members.sorted { $0.id < $1.id })
    }

    func place(of index: NodeIndex) -> ClusterLayout.Member {
        let node = nodes[index]
        let name = node.flags.contains(.withoutAddress) ? "\(node.id)" : address(of: index)
        var place = ClusterLayout.Member(id: node.id, name: name, host: node.ip)
        // A replica whose primary is unknown names itself, so that it is not taken for a primary.
        place.primary = node.isReplica ? nodes[node.replicaOf ?? index].id : nil
        (place.zone, place.slots) = (node.announcement.availabilityZone, node.slots)
        return place
    }

    /// Whether a member has this role in the view of this node. A replica that was away may still follow a primary that
    /// all others have forgotten.
    private func sees(_ index: NodeIndex, in reported: String) -> Bool {
        guard nodes[index].isReplica, nodes[index].replicaOf == nil else { return reported == role(of: index) }
        return reported.hasPrefix("@") && !nodes.indices.contains { reported == Self.role(following: nodes[$0].id) }
    }

    private static func role(following primary: NodeID) -> String { "@" + primary.description.prefix(8) }

    /// A short text that differs if two nodes see a member in different roles.
    func role(of index: NodeIndex) -> String {
        let node = nodes[index]
        guard node.isReplica else { return node.slots.isEmpty ? "-" : "\(node.slots.count)/\(node.configEpoch)" }
        return node.replicaOf.map { Self.role(following: nodes[$0].id) } ?? "@"
    }

    mutating func announce(_ step: String, because reason: String) {
        log(.notice, "Autopilot: \(step) \(reason)")
        add(.record(Incident(.note, node: myself.id, text: "Autopilot: \(step) \(reason)")))
    }

    mutating func forgetForAutopilot(_ index: NodeIndex) {
        guard index != myself.replicaOf else { return }
        let id = nodes[index].id
        removedNodes.block(id, until: now + configuration.blacklistTime)
        removeNode(index)
        removeEverywhere(id)
    }
}
