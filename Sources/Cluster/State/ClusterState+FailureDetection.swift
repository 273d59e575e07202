// Failure detection: a node suspects another (PFAIL) that does not answer. If a majority suspects it, it is dead
// (FAIL).

extension ClusterState {
    /// Applies a PONG, which proves that the node is alive.
    mutating func receivePong(from index: NodeIndex, _ header: BusHeader, on link: LinkID) {
        if !links[link].unansweredSince.isEmpty {
            let sent = links[link].unansweredSince.removeFirst()
            let flags = header.handOver.contains(.isCapable) ? header.handOver : []
            if let run = header.membership?.run { nodes[index].presence.noteAnswer(of: run, toPingAt: sent) }
            if index == myself.replicaOf { noteOffsetOfPrimary(header, pingSent: sent) }
            if !flags.contains(.withholdsLease) { noteContact(with: index, at: sent) }
            nodes[index].knowsRivalSince = flags.contains(.knowsRival) ? nodes[index].knowsRivalSince ?? now : nil
        }
        nodes[index].pongReceived = now
        nodes[index].heardThrough = nil
        nodes[index].pingSent = nil
        if nodes[index].isSuspected {
            nodes[index].flags.remove(.suspected)
            record(.recovered, index)
            deferred.save = true
            deferred.healthCheck = true
        } else if nodes[index].isFailed {
            clearFailure(of: index)
        }
    }

    /// Clears FAIL for a node that answers again. A primary with slots keeps the flag for twice the node timeout,
    /// because a replica may be replacing it.
    private mutating func clearFailure(of index: NodeIndex) {
        let node = nodes[index]
        let isSettled = node.failedAt.map { now - $0 > configuration.nodeTimeout * 2 } ?? true
        guard !node.isVotingPrimary || isSettled else { return }
        nodes[index].flags.remove(.failed)
        log(.notice, "Node \(node.id) answers again and is alive")
        record(.recovered, index)
        deferred.save = true
        deferred.healthCheck = true
    }

    /// The time since which the node has been silent although it owes a PONG; nil if it owes none. Any packet ends the
    /// silence, because a long message can delay the PONG.
    func silentSince(_ index: NodeIndex) -> Instant? {
        nodes[index].pingSent.map { max($0, nodes[index].bytesReceived ?? $0) }
    }

    /// Suspects a node that has not answered for the node timeout.
    mutating func suspectIfSilent(_ index: NodeIndex) {
        guard nodes[index].flags.isDisjoint(with: [.suspected, .failed]), let since = silentSince(index),
            since < now - configuration.nodeTimeout
        else { return }
        suspect(index)
    }

    mutating func suspect(_ index: NodeIndex) {
        nodes[index].flags.insert(.suspected)
        log(.verbose, "Node \(nodes[index].id) has not answered in time and is suspected (PFAIL)")
        record(.suspected, index)
        auditorReports.add(index)
        deferred.healthCheck = true
        deferred.view = true
        // The reports of a majority may have arrived before this node suspected the node itself.
        if isVoter { failIfQuorum(index) }
    }

    /// Reports suspected nodes to the primaries that collect such reports (see `AuditorReports`). Called at every tick.
    mutating func reportToAuditors() {
        guard configuration.gossipRules == .frugal, gossip.suspectedCount > 0 || !auditorReports.isEmpty,
            isVoter, takesPart
        else { return }
        let report = auditorReports.next(
            from: nodes,
            nodeTimeout: configuration.nodeTimeout,
            isLimited: heartbeatLimiter.isExhausted,
            at: now
        )
        guard let report else { return }
        let entries = report.suspects.map(gossipEntry(about:))
        for auditor in report.auditors {
            if let link = nodes[auditor].outbound { send(.pong, with: entries, on: link, to: auditor) }
        }
    }

    /// Applies the report of a voting primary that another node does not answer, or that it answers again.
    mutating func note(isFailing: Bool, _ index: NodeIndex, reportedBy reporter: NodeIndex) {
        guard isFailing else { return nodes[index].failureReports.remove(by: reporter) }
        if nodes[index].failureReports.add(by: reporter, at: now) {
            log(.verbose, "Node \(nodes[reporter].id) reports node \(nodes[index].id) as not reachable")
        }
        // Check this node's own timeout now, so that the decision does not wait for the next tick.
        suspectIfSilent(index)
        failIfQuorum(index)
    }

    /// The number of other primaries that report the node. A report expires after twice the node timeout if it is not
    /// repeated.
    mutating func failureReportCount(of index: NodeIndex) -> Int {
        nodes[index].failureReports.removeExpired(after: configuration.nodeTimeout * 2, at: now)
        return nodes[index].failureReports.count
    }

    private mutating func failIfQuorum(_ index: NodeIndex) {
        guard nodes[index].isSuspected, !nodes[index].isFailed else { return }
        let votes = failureReportCount(of: index) + (isVoter ? 1 : 0)
        guard votes >= nodes.quorum else { return }
        log(
            .notice,
            "Node \(nodes[index].id) is dead (FAIL): \(votes) of \(nodes.voterCount) \(nodes.roll.namesVoters ? "voters" : "primaries") report it"
        )
        fail(index)
    }

    /// Declares the node dead, and tells the connected members.
    mutating func fail(_ index: NodeIndex) {
        markFailed(index)
        broadcast(.fail(nodes[index].id))
    }

    /// Repeats FAIL for a replica that does not know that its primary is dead, because it was down itself.
    mutating func repeatFailure(for replica: NodeIndex, on link: LinkID) {
        guard isVoter, let primary = nodes[replica].replicaOf, nodes[primary].isFailed,
            !nodes[replica].flags.contains(.primaryFailed),
            silentSince(primary).map({ now - $0 > configuration.nodeTimeout }) ?? nodes[primary].ip.isEmpty
        else { return }
        send(.fail(nodes[primary].id), on: link)
    }

    /// Applies FAIL: another member has declared a node dead.
    mutating func receiveFailure(of id: NodeID, from sender: NodeID) {
        guard let index = nodes.index(of: id), index != .myself, !nodes[index].isInHandshake, !nodes[index].isFailed
        else { return }
        log(.notice, "Node \(sender) reports that node \(id) is dead (FAIL)")
        markFailed(index)
    }

    private mutating func markFailed(_ index: NodeIndex) {
        nodes[index].flags.remove(.suspected)
        nodes[index].flags.insert(.failed)
        nodes[index].failedAt = now
        record(.failed, index)
        deferred.save = true
        deferred.healthCheck = true
        if index == myself.replicaOf { deferred.election = true }
    }
}
