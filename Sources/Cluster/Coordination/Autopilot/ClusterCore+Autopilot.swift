// The tables as the autopilot sees them, and its effects.

internal import ApusCluster
internal import ApusProtocol

extension ClusterCore {
    /// Why the autopilot cannot run here; nil if it can.
    var autopilotObstacle: String? {
        if !configuration.autopilot.isOn { return "cluster-autopilot is off." }
        if !configuration.isBusAuthenticated { return "The autopilot needs cluster-secret or tls-cluster." }
        guard !decidesByMajority else { return nil }
        let stranger = nodes.indices.first { nodes[$0].lacksMajorityRules } ?? .myself
        return "The autopilot needs members that are all Apus, and \(address(of: stranger)) is another server."
    }

    /// The member that plans: the living owner of slots with the least id, or any member while no slot has an owner.
    var autopilotCoordinator: NodeID? {
        workingMembers.filter { isUnformed || !nodes[$0].slots.isEmpty }.map { nodes[$0].id }.min()
    }

    /// Why no step may be taken now, and whether that usually ends within moments.
    func obstacle(to reports: [NodeID: Report]) -> (String, isPassing: Bool)? {
        if configuration.autopilot.waitsForRecovery { return ("`apus cluster recover` has not finished.", false) }
        let members = workingMembers
        let voterCount = members.count { nodes.isVoter($0) && reports[nodes[$0].id] != nil }
        guard isUnformed || voterCount >= nodes.quorum else {
            return (
                "The coordinator reaches no majority of the \(nodes.roll.namesVoters ? "voters" : "primaries"). "
                    + "If they are gone for good, run `apus cluster recover`.", false
            )
        }
        lazy var replicaRoles = Set(nodes.indices.map { Self.role(following: nodes[$0].id) })
        for index in members {
            guard let report = reports[nodes[index].id] else {
                return ("\(address(of: index)) does not report.", false)
            }
            if !report.flags.contains(.isOn) { return ("\(address(of: index)) has the autopilot off.", false) }
            if report.flags.contains(.hasOpenSlots) {
                return ("\(address(of: index)) has a slot that moves key by key.", false)
            }
            if report.flags.isSuperset(of: [.isBusy, .awaitsCopy]) {
                return (AutopilotDecision.awaitedCopy(of: address(of: index)).reason, false)
            }
            if report.flags.contains(.isBusy) {
                return ("\(address(of: index)) is changing its slots or its role.", true)
            }
            if !sees(index, in: report.role, replicaRoles: replicaRoles) {
                return ("The news of \(address(of: index)) are on their way.", true)
            }
        }
        guard !isUnformed, slots.assignedCount < slotCount else { return nil }
        return ("Some slots have no owner. If their nodes are lost, run `apus cluster recover`.", false)
    }

    func fleet(_ reports: [NodeID: Report]) -> Fleet {
        let members = nodes.indices.filter { !nodes[$0].isInHandshake }.map { index in
            let node = nodes[index]
            let isExpired = node.isFailed && now - (node.failedAt ?? now) >= configuration.autopilot.replacementDelay
            return Fleet.Member(
                place: place(of: index),
                shard: node.shard,
                report: node.isFailed ? nil : reports[node.id],
                isExpired: isExpired || node.isFailed && node.isReplaced,
                successor: node.succession.successor,
                isSick: isUnfit(index)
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
    ///
    /// - Parameter replicaRoles: the roles that replicas of the known nodes would have.
    private func sees(_ index: NodeIndex, in reported: String, replicaRoles: @autoclosure () -> Set<String>) -> Bool {
        guard nodes[index].isReplica, nodes[index].replicaOf == nil else { return reported == role(of: index) }
        return reported.hasPrefix("@") && !replicaRoles().contains(reported)
    }

    private static func role(following primary: NodeID) -> String { "@" + primary.description.prefix(8) }

    /// A short text that differs if two nodes see a member in different roles.
    func role(of index: NodeIndex) -> String {
        let node = nodes[index]
        guard node.isReplica else { return node.slots.isEmpty ? "-" : "\(node.slots.count)/\(node.configEpoch)" }
        return node.replicaOf.map { Self.role(following: nodes[$0].id) } ?? "@"
    }

    // MARK: Effects

    mutating func changeRecord(_ change: (inout AutopilotRecord) -> Void) {
        var record = autopilotRecord
        change(&record)
        guard record != autopilotRecord else { return }
        autopilotRecord = record
        schedule(.durableSave)
    }

    mutating func announce(_ step: String, because reason: String) {
        announce("Autopilot: \(step) \(reason)", as: .notice)
    }

    /// Returns false if there is no link on which the member would accept the message.
    @discardableResult
    mutating func send(_ message: AutopilotMessage, to index: NodeIndex) -> Bool {
        guard nodes[index].hasMajorityRules, let link = answeredLink(to: index) else { return false }
        send(message, on: link)
        return true
    }

    mutating func send(_ message: AutopilotMessage, on link: LinkID) {
        sendLight(message.message, on: link)
    }
}
