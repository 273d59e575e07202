// Failure detection: a node suspects another (PFAIL) that does not answer. If a majority suspects it, it is dead
// (FAIL).

struct FailureDetector: Sendable {
    private var auditorReports = AuditorReports()

    /// Must be called when a member is removed from the table.
    mutating func remove(_ index: NodeIndex) { auditorReports.remove(index) }

    // MARK: PINGs

    /// Picks five random nodes, and sends a PING to the one that has been silent longest among those that have a link
    /// and owe no PONG. Called once a second.
    func pingLongestSilent(_ core: inout ClusterCore) {
        let candidates = core.nodes.indices
        var choice: NodeIndex?
        for _ in 0..<5 {
            guard let index = candidates.randomElement(using: &core.random), index != .myself else { continue }
            guard core.nodes[index].outbound != nil, core.nodes[index].pingSent == nil, !core.nodes[index].isInHandshake
            else { continue }
            if let choice, isSilentLonger(choice, than: index, core) { continue }
            choice = index
        }
        if let choice, let link = core.nodes[choice].outbound { core.sendHeartbeat(.ping, on: link) }
    }

    private func isSilentLonger(_ node: NodeIndex, than other: NodeIndex, _ core: ClusterCore) -> Bool {
        guard let sign = core.lastSign(of: node) else { return true }
        guard let otherSign = core.lastSign(of: other) else { return false }
        return sign <= otherSign
    }

    mutating func watchForSilence(_ core: inout ClusterCore) {
        let timeout = core.nodeTimeout
        let (timeoutAgo, halfTimeoutAgo) = (core.now - timeout, core.now - timeout / 2)
        // Frugal gossip contains more recent signs of life than classic gossip. So this node would send its PINGs
        // later, and notice a dead node later. A shorter interval compensates for that.
        let interval = core.configuration.gossipRules == .classic ? timeout / 2 : timeout * 3 / 8
        let due = core.now - (core.configuration.pingInterval ?? interval)
        let overdue = due - timeout / 4
        let candidates = core.nodes.indices
        // With a bandwidth limit, nodes late in the loop may get no PING. Vary the start, so that no node is always
        // late.
        let first = core.outbox.heartbeatLimiter.isLimited ? Int(core.tickCount &* 7919) % candidates.count : 0
        for step in candidates.indices {
            let index = candidates[(first + step) % candidates.count]
            guard index != .myself, core.nodes[index].flags.isDisjoint(with: [.withoutAddress, .handshake]) else {
                continue
            }
            guard let silentSince = core.silentSince(index) else {
                let isDue =
                    core.lastSign(of: index).map { $0 < (core.outbox.heartbeatLimiter.isExhausted ? overdue : due) }
                    ?? true
                if isDue, let link = core.nodes[index].outbound { core.sendHeartbeat(.ping, on: link) }
                continue
            }
            guard silentSince < halfTimeoutAgo else { continue }
            if let link = core.nodes[index].outbound, core.links[link].createdAt < timeoutAgo {
                // Perhaps only the connection is broken. There is time to try a new one before the node timeout.
                core.closeLink(link)
            }
            suspectIfSilent(index, &core)
        }
    }

    /// Applies a PONG, which proves that the node is alive.
    func receivePong(from index: NodeIndex, _ header: BusHeader, on link: LinkID, _ core: inout ClusterCore) {
        if !core.links[link].unansweredSince.isEmpty {
            let ping = core.links[link].unansweredSince.removeFirst()
            let sent = ping.sent
            // A node that does not know this one yet has not noted the timeout.
            if header.membership?.addressee == core.myself.id.prefix { core.noteConfirmation(of: ping, by: index) }
            let flags = header.handOver.contains(.isCapable) ? header.handOver : []
            if let run = header.membership?.run { core.nodes[index].presence.noteAnswer(of: run, toPingAt: sent) }
            if index == core.myself.replicaOf { Successors.noteOffsetOfPrimary(header, pingSent: sent, &core) }
            if !flags.contains(.withholdsLease) { core.noteContact(with: index, at: sent) }
            core.nodes[index].leaseTimes.knowsRivalSince =
                flags.contains(.knowsRival) ? core.nodes[index].leaseTimes.knowsRivalSince ?? core.now : nil
        }
        core.nodes[index].pongReceived = core.now
        core.nodes[index].heardThrough = nil
        core.nodes[index].pingSent = nil
        if core.nodes[index].isSuspected {
            core.nodes[index].flags.remove(.suspected)
            core.record(.recovered, index)
            core.schedule([.save, .healthCheck])
        } else if core.nodes[index].isFailed {
            clearFailure(of: index, &core)
        }
    }

    /// Clears FAIL for a node that answers again. A primary with slots keeps the flag for twice the node timeout,
    /// because a replica may be replacing it.
    private func clearFailure(of index: NodeIndex, _ core: inout ClusterCore) {
        let node = core.nodes[index]
        let isSettled = node.failedAt.map { core.now - $0 > core.nodeTimeout * 2 } ?? true
        guard !node.isVotingPrimary || isSettled else { return }
        core.nodes[index].flags.remove(.failed)
        core.log(.notice, "Node \(node.id) answers again and is alive")
        core.record(.recovered, index)
        core.noteChangeOfLivingMembers()
        core.schedule([.save, .healthCheck])
    }

    // MARK: Suspicion and failure

    /// Suspects a node that has not answered for the node timeout.
    private mutating func suspectIfSilent(_ index: NodeIndex, _ core: inout ClusterCore) {
        guard core.nodes[index].flags.isDisjoint(with: [.suspected, .failed]), let since = core.silentSince(index),
            since < core.now - core.nodeTimeout
        else { return }
        suspect(index, &core)
    }

    mutating func suspect(_ index: NodeIndex, _ core: inout ClusterCore) {
        core.nodes[index].flags.insert(.suspected)
        core.log(.verbose, "Node \(core.nodes[index].id) has not answered in time and is suspected (PFAIL)")
        core.record(.suspected, index)
        auditorReports.add(index)
        core.schedule([.healthCheck, .view])
        // The reports of a majority may have arrived before this node suspected the node itself.
        if core.isVoter { failIfQuorum(index, &core) }
    }

    /// Reports suspected nodes to the primaries that collect such reports (see `AuditorReports`). Called at every tick.
    mutating func reportToAuditors(_ core: inout ClusterCore) {
        guard core.configuration.gossipRules == .frugal,
            core.outbox.gossip.suspectedCount > 0 || !auditorReports.isEmpty,
            core.isVoter, core.takesPart
        else { return }
        let report = auditorReports.next(
            from: core.nodes,
            nodeTimeout: core.nodeTimeout,
            isLimited: core.outbox.heartbeatLimiter.isExhausted,
            at: core.now
        )
        guard let report else { return }
        let entries = report.suspects.map(core.gossipEntry(about:))
        for auditor in report.auditors {
            if let link = core.nodes[auditor].outbound { core.send(.pong, with: entries, on: link, to: auditor) }
        }
    }

    /// Applies the report of a voting primary that another node does not answer, or that it answers again.
    mutating func note(isFailing: Bool, _ index: NodeIndex, reportedBy reporter: NodeIndex, _ core: inout ClusterCore) {
        guard isFailing else { return core.nodes[index].failureReports.remove(by: reporter) }
        if core.nodes[index].failureReports.add(by: reporter, at: core.now) {
            core.log(.verbose, "Node \(core.nodes[reporter].id) reports node \(core.nodes[index].id) as not reachable")
        }
        // Check this node's own timeout now, so that the decision does not wait for the next tick.
        suspectIfSilent(index, &core)
        failIfQuorum(index, &core)
    }

    /// The number of other primaries that report the node. A report expires after twice the node timeout if it is not
    /// repeated.
    func failureReportCount(of index: NodeIndex, _ core: inout ClusterCore) -> Int {
        core.nodes[index].failureReports.removeExpired(after: core.nodeTimeout * 2, at: core.now)
        return core.nodes[index].failureReports.count
    }

    private func failIfQuorum(_ index: NodeIndex, _ core: inout ClusterCore) {
        guard core.nodes[index].isSuspected, !core.nodes[index].isFailed else { return }
        let votes = failureReportCount(of: index, &core) + (core.isVoter ? 1 : 0)
        guard votes >= core.nodes.quorum else { return }
        let voters = "\(core.nodes.voterCount) \(core.nodes.roll.namesVoters ? "voters" : "primaries")"
        core.log(.notice, "Node \(core.nodes[index].id) is dead (FAIL): \(votes) of \(voters) report it")
        Self.fail(index, &core)
    }

    /// Declares the node dead, and tells the connected members.
    static func fail(_ index: NodeIndex, _ core: inout ClusterCore) {
        markFailed(index, &core)
        core.broadcast(.fail(core.nodes[index].id))
    }

    /// Repeats FAIL for a replica that does not know that its primary is dead, because it was down itself.
    func repeatFailure(for replica: NodeIndex, on link: LinkID, _ core: inout ClusterCore) {
        guard core.isVoter, let primary = core.nodes[replica].replicaOf, core.nodes[primary].isFailed,
            !core.nodes[replica].flags.contains(.primaryFailed),
            core.silentSince(primary).map({ core.now - $0 > core.nodeTimeout }) ?? core.nodes[primary].ip.isEmpty
        else { return }
        core.send(.fail(core.nodes[primary].id), on: link)
    }

    /// Applies FAIL: another member has declared a node dead.
    func receiveFailure(of id: NodeID, from sender: NodeID, _ core: inout ClusterCore) {
        guard let index = core.nodes.index(of: id), index != .myself, !core.nodes[index].isInHandshake,
            !core.nodes[index].isFailed
        else { return }
        core.log(.notice, "Node \(sender) reports that node \(id) is dead (FAIL)")
        Self.markFailed(index, &core)
    }

    private static func markFailed(_ index: NodeIndex, _ core: inout ClusterCore) {
        core.nodes[index].flags.remove(.suspected)
        core.nodes[index].flags.insert(.failed)
        core.nodes[index].failedAt = core.now
        core.record(.failed, index)
        core.noteChangeOfLivingMembers()
        core.schedule([.save, .healthCheck])
        if index == core.myself.replicaOf { core.schedule(.election) }
    }
}
