// The periodic work of the cluster, every 100 ms: opens links, sends PINGs, ends handshakes that take too long,
// suspects silent nodes, and advances timed tasks such as the lease and elections.

extension ClusterState {
    mutating func tick() {
        tickCount += 1
        if isSyncDue { add(.syncNodesConfiguration) }
        isSyncDue = false
        endYielding()
        heartbeatLimiter.fill(rate: configuration.heartbeatBytesPerSecond, at: now)
        maintainLinks()
        // Gossip comes with PONGs, so a new node that the autopilot waits for sends more PINGs.
        if tickCount % 10 == 0 || configuration.autopilot.isOn && (awaitsFormation || tickCount < 30) {
            pingLongestSilent()
        }
        watchForSilence()
        reportToAuditors()
        tickVoters()
        renewLease()
        repeatRemovals()
        meetSeeds()
        announceKeys()
        askForRecollections()
        watchMembership()
        findSuccessors()
        announceCopy()
        advanceManualFailover()
        followSuccessor()
        tickHandOvers()
        tickAutopilot()
        tickSharing()
        if myself.isReplica {
            leaveReplicaChain()
            coverFormerWitnesses()
            advanceElection()
            migrateToOrphanedPrimary()
        }
        if health == .fail { deferred.healthCheck = true }
    }

    private mutating func maintainLinks() {
        let timeout = configuration.nodeTimeout
        let halfTimeoutMilliseconds = max(1, Int(timeout.wholeMilliseconds) / 2)
        var reconnections = 10 * (nodes.count * 100 / halfTimeoutMilliseconds)
        let recent = now - timeout / 20
        gossip.suspectedCount = 0
        for index in nodes.indices where index != .myself && !nodes[index].flags.contains(.withoutAddress) {
            if nodes[index].isSuspected { gossip.suspectedCount += 1 }
            guard !nodes[index].isInHandshake || watchHandshake(of: index) else { continue }
            if let link = nodes[index].outbound {
                guard !nodes[index].isInHandshake else { continue }
                meetAgainIfOneSided(index, on: link)
                if nodes[index].pingSent != nil, nodes[index].inbound != nil, links[link].awaitsRecognition {
                    links[link].awaitsRecognition = false
                    sendHeartbeat(.ping, on: link)
                }
                continue
            }
            // A node without a link in either direction is probably dead, so quick reconnections are limited per tick.
            if nodes[index].inbound == nil, let last = nodes[index].connectedAt, last > recent {
                guard reconnections > 0 else { continue }
                reconnections -= 1
            }
            openLink(to: index)
        }
    }

    /// Picks five random nodes, and sends a PING to the one that has been silent longest among those that have a link
    /// and owe no PONG. Called once a second.
    private mutating func pingLongestSilent() {
        let candidates = nodes.indices
        var choice: NodeIndex?
        for _ in 0..<5 {
            guard let index = candidates.randomElement(using: &random), index != .myself else { continue }
            guard nodes[index].outbound != nil, nodes[index].pingSent == nil, !nodes[index].isInHandshake else {
                continue
            }
            if let choice, isSilentLonger(choice, than: index) { continue }
            choice = index
        }
        if let choice, let link = nodes[choice].outbound { sendHeartbeat(.ping, on: link) }
    }

    private func isSilentLonger(_ node: NodeIndex, than other: NodeIndex) -> Bool {
        guard let sign = lastSign(of: node) else { return true }
        guard let otherSign = lastSign(of: other) else { return false }
        return sign <= otherSign
    }

    private mutating func watchForSilence() {
        let timeout = configuration.nodeTimeout
        let (timeoutAgo, halfTimeoutAgo) = (now - timeout, now - timeout / 2)
        // Frugal gossip contains more recent signs of life than classic gossip. So this node would send its PINGs
        // later, and notice a dead node later. A shorter interval compensates for that.
        let interval = configuration.gossipRules == .classic ? timeout / 2 : timeout * 3 / 8
        let due = now - (configuration.pingInterval ?? interval)
        let overdue = due - timeout / 4
        let candidates = nodes.indices
        // With a bandwidth limit, nodes late in the loop may get no PING. Vary the start, so that no node is always
        // late.
        let first = heartbeatLimiter.isLimited ? Int(tickCount &* 7919) % candidates.count : 0
        for step in candidates.indices {
            let index = candidates[(first + step) % candidates.count]
            guard index != .myself, nodes[index].flags.isDisjoint(with: [.withoutAddress, .handshake]) else { continue }
            guard let silentSince = silentSince(index) else {
                let isDue = lastSign(of: index).map { $0 < (heartbeatLimiter.isExhausted ? overdue : due) } ?? true
                if isDue, let link = nodes[index].outbound { sendHeartbeat(.ping, on: link) }
                continue
            }
            guard silentSince < halfTimeoutAgo else { continue }
            if let link = nodes[index].outbound, links[link].createdAt < timeoutAgo {
                // Perhaps only the connection is broken. There is time to try a new one before the node timeout.
                closeLink(link)
            }
            suspectIfSilent(index)
        }
    }
}
