// `cluster-seeds`: a node that reaches no other node, or no majority of its cluster, asks its seeds who they are, again and
// again.
//
// A new node then joins the cluster of one of them, without CLUSTER MEET. A member only learns the new addresses of the
// members of its own cluster, and gossip spreads the others. So seeds never join two clusters.

struct Seeds: Sendable {
    private var retries = SeedRetries()
    private var answers = SeedAnswers()
    private var seats = SeedSeats()

    /// Asks the seeds if it is time, or joins those that have answered. Called at every tick.
    mutating func tick(_ core: inout ClusterCore) {
        guard !core.configuration.seeds.isEmpty, !core.autopilotRecord.hasLeft else {
            return (retries, answers) = (SeedRetries(), SeedAnswers())
        }
        let isComplete = !core.nodes.indices.contains {
            core.nodes[$0].handshake.map { $0.expectedNode == nil } ?? false
        }
        for seed in answers.takeChoice(isComplete: isComplete, at: core.now) where core.isFree {
            Membership.start(
                Handshake(purpose: .joining(seed.id)),
                ip: seed.ip,
                port: seed.port,
                busPort: seed.busPort,
                &core
            )
        }
        guard !core.awaitsFormation else {
            if core.tickCount % 5 == 1 { askSeeds(&core) }
            if core.tickCount % 20 == 19 { meetNodesThatLackThisOne(&core) }
            return
        }
        guard isIsolated(core) else { return retries = SeedRetries() }
        let isNew = !core.hasOtherMembers
        // If all addresses have changed, the members must find each other before they declare each other dead.
        let answerTime = min(core.configuration.handshakeTimeout, .seconds(2))
        guard retries.areDue(after: isNew ? nil : answerTime, at: core.now) else { return }
        let reason =
            isNew
            ? "This node knows no other node"
            : reachesAnyMember(core) ? "No majority of the known nodes answers" : "No known node answers"
        core.log(retries.isFirst ? .notice : .verbose, "\(reason): meeting the seeds")
        askSeeds(&core)
        retries.scheduleNext(at: core.now, using: &core.random)
    }

    /// Forgets the nodes that have answered, at CLUSTER RESET.
    mutating func reset() {
        answers = SeedAnswers()
        seats = SeedSeats()
    }

    /// The number of seeds that lead to one of these members.
    func seedCount(among members: [NodeIndex], _ core: ClusterCore) -> Int {
        seats.count(of: Set(core.configuration.seeds), among: members.map { core.nodes[$0] })
    }

    /// A node that has crashed in its first handshakes can know nodes that never added it. They answer it as a stranger.
    private func meetNodesThatLackThisOne(_ core: inout ClusterCore) {
        for index in core.nodes.indices where !core.nodes[index].isInHandshake && core.nodes[index].inbound == nil {
            guard let link = core.nodes[index].outbound, core.links[link].answeredPing != nil,
                !core.links[link].hasAnswered
            else { continue }
            core.sendHeartbeat(.meet, on: link, mark: .isAutomatic)
        }
    }

    private mutating func askSeeds(_ core: inout ClusterCore) {
        for seed in core.configuration.seeds {
            if IPAddress.canonical(seed.host) != nil {
                resolved(seed, [seed.host], &core)
            } else {
                core.add(.resolve(seed))
            }
        }
    }

    /// Asks a seed at the addresses that the effect `resolve` has found. `addresses` is empty if the lookup failed.
    mutating func resolved(_ seed: SeedNode, _ addresses: [String], _ core: inout ClusterCore) {
        guard isIsolated(core) || core.awaitsFormation else { return }
        if addresses.isEmpty { core.log(.verbose, "No address was found for the seed \(seed.host)") }
        let ips = addresses.compactMap { IPAddress.canonical($0) }
        if core.awaitsFormation { seats.note(ips, of: seed) }
        for ip in ips where !core.awaitsFormation || !isMember(at: ip, busPort: seed.busPort, core) {
            probe(seed, at: ip, &core)
        }
    }

    private func isMember(at ip: String, busPort: UInt16, _ core: ClusterCore) -> Bool {
        let occupant = seats.occupant(of: ip, busPort: busPort)
        return core.workingMembers.contains {
            core.nodes[$0].id == occupant || core.nodes[$0].ip == ip && core.nodes[$0].busPort == busPort
        }
    }

    private func probe(_ seed: SeedNode, at ip: String, _ core: inout ClusterCore) {
        // All members may have the same list of seeds, so this node can be one of them.
        guard let rank = core.configuration.seeds.firstIndex(of: seed),
            ip != core.myself.ip || seed.busPort != core.configuration.listeningBusPort
        else { return }
        // A part of a cluster looks only for the members that it knows. It must not take in a node that the others have removed.
        guard core.awaitsFormation || !reachesAnyMember(core) else {
            return Addresses.locateMember(ip: ip, port: seed.port, busPort: seed.busPort, &core)
        }
        let handshake = Handshake(purpose: .seedProbe(rank: rank), isProbing: true)
        Membership.start(handshake, ip: ip, port: seed.port, busPort: seed.busPort, &core)
    }

    /// Applies the answer of the seed whose temporary entry is `index`.
    mutating func noteAnswer(
        ofSeed index: NodeIndex,
        rank: Int,
        with heartbeat: Heartbeat,
        from header: BusHeader,
        on id: LinkID,
        _ membership: inout Membership,
        _ core: inout ClusterCore
    ) {
        if core.awaitsFormation {
            seats.note(header.sender, at: core.nodes[index].ip, busPort: core.nodes[index].busPort)
        }
        if let known = core.nodes.index(of: header.sender) {
            if known != .myself { Addresses.updateAddress(of: known, from: header, on: id, &core) }
            return
        }
        var seed = core.gossipEntry(about: index)
        (seed.id, seed.flags) = (header.sender, header.flags.intersection([.primary, .replica]))
        guard !Recognition.wasRemoved(header, core) else {
            return membership.report(.wasRemoved, of: seed.id, at: "\(seed.ip):\(seed.port)", &core)
        }
        // The seed has joined while this node was down, and its gossip has the addresses of the others.
        if core.hasOtherMembers, Recognition.isOfThisCluster(header, heartbeat, core) {
            return core.addNode(gossiped: seed)
        }
        let assigned = Recognition.slotUse(of: header, heartbeat, core).assigned
        guard core.isFree, !assigned.overlaps(core.slotUse.assigned) else {
            return membership.report(.otherCluster, of: seed.id, at: "\(seed.ip):\(seed.port)", &core)
        }
        let isInCluster = header.membership.map { !$0.flags.contains(.isFree) } ?? !header.seesClusterFailing
        let standing: SeedAnswers.Standing = isInCluster ? .inCluster : assigned.isEmpty ? .new : .hasSlots
        answers.add(seed, rank: rank, standing, at: core.now)
    }

    /// Whether this node needs its seeds. Small groups that have found each other would otherwise stay apart for good.
    private func isIsolated(_ core: ClusterCore) -> Bool {
        guard !core.isFree else { return !reachesAnyMember(core) }
        return 2 * (1 + core.nodes.indices.count { isReached($0, core) }) <= core.memberCount
    }

    private func reachesAnyMember(_ core: ClusterCore) -> Bool { core.nodes.indices.contains { isReached($0, core) } }

    /// Whether the node is another member, and has sent something in the last two node timeouts.
    private func isReached(_ index: NodeIndex, _ core: ClusterCore) -> Bool {
        guard index != .myself, !core.nodes[index].isInHandshake, let heard = core.nodes[index].bytesReceived else {
            return false
        }
        return core.now - heard <= core.nodeTimeout * 2
    }
}
