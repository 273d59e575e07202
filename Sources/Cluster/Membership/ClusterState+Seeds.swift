// `cluster-seeds`: a node that reaches no other node asks its seeds who they are, and repeats that until one answers.
//
// A new node then joins the cluster of one of them, without CLUSTER MEET. A member only learns the new addresses of the
// members of its own cluster, and gossip spreads the others. So seeds never join two clusters.

extension ClusterState {
    /// Asks the seeds if it is time, or joins those that have answered. Called at every tick.
    mutating func meetSeeds() {
        guard !configuration.seeds.isEmpty, !autopilot.record.hasLeft else {
            return (seedRetries, seedAnswers) = (SeedRetries(), SeedAnswers())
        }
        let isComplete = !nodes.indices.contains { nodes[$0].handshake.map { $0.expectedNode == nil } ?? false }
        for seed in seedAnswers.takeChoice(isComplete: isComplete, at: now) where isFree {
            start(Handshake(purpose: .joining(seed.id)), ip: seed.ip, port: seed.port, busPort: seed.busPort)
        }
        guard !awaitsFormation else {
            if tickCount % 5 == 1 { askSeeds() }
            if tickCount % 20 == 19 { meetNodesThatLackThisOne() }
            return
        }
        guard !reachesAnyMember else { return seedRetries = SeedRetries() }
        let isNew = !hasOtherMembers
        // If all addresses have changed, the members must find each other before they declare each other dead.
        let answerTime = min(configuration.handshakeTimeout, .seconds(2))
        guard seedRetries.areDue(after: isNew ? nil : answerTime, at: now) else { return }
        log(
            seedRetries.isFirst ? .notice : .verbose,
            isNew ? "This node knows no other node: meeting the seeds" : "No known node answers: meeting the seeds"
        )
        askSeeds()
        seedRetries.scheduleNext(at: now, using: &random)
    }

    /// A node that has crashed in its first handshakes can know nodes that never added it. They answer it as a stranger.
    private mutating func meetNodesThatLackThisOne() {
        for index in nodes.indices where !nodes[index].isInHandshake && nodes[index].inbound == nil {
            guard let link = nodes[index].outbound, links[link].answeredPing != nil, !links[link].hasAnswered else {
                continue
            }
            sendHeartbeat(.meet, on: link, mark: .isAutomatic)
        }
    }

    private mutating func askSeeds() {
        for seed in configuration.seeds {
            if IPAddress.canonical(seed.host) != nil { resolved(seed, [seed.host]) } else { add(.resolve(seed)) }
        }
    }

    /// Asks a seed at the addresses that the effect `resolve` has found. `addresses` is empty if the lookup failed.
    mutating func resolved(_ seed: SeedNode, _ addresses: [String]) {
        guard !reachesAnyMember || awaitsFormation else { return }
        if addresses.isEmpty { log(.verbose, "No address was found for the seed \(seed.host)") }
        let ips = addresses.compactMap { IPAddress.canonical($0) }
        if awaitsFormation { autopilot.seats.note(ips, of: seed) }
        for ip in ips where !awaitsFormation || !isMember(at: ip, busPort: seed.busPort) { probe(seed, at: ip) }
    }

    private func isMember(at ip: String, busPort: UInt16) -> Bool {
        let occupant = autopilot.seats.occupant(of: ip, busPort: busPort)
        return workingMembers.contains {
            nodes[$0].id == occupant || nodes[$0].ip == ip && nodes[$0].busPort == busPort
        }
    }

    private mutating func probe(_ seed: SeedNode, at ip: String) {
        // All members may have the same list of seeds, so this node can be one of them.
        guard let rank = configuration.seeds.firstIndex(of: seed),
            ip != myself.ip || seed.busPort != configuration.listeningBusPort
        else { return }
        let purpose: Handshake.Purpose =
            configuration.usesClassicMembership ? .meeting(isForced: true) : .seedProbe(rank: rank)
        start(Handshake(purpose: purpose, isProbing: true), ip: ip, port: seed.port, busPort: seed.busPort)
    }

    /// Applies the answer of the seed whose temporary entry is `index`.
    mutating func noteAnswer(
        ofSeed index: NodeIndex,
        rank: Int,
        with heartbeat: Heartbeat,
        from header: BusHeader,
        on id: LinkID
    ) {
        if awaitsFormation { autopilot.seats.note(header.sender, at: nodes[index].ip, busPort: nodes[index].busPort) }
        if let known = nodes.index(of: header.sender) {
            if known != .myself { updateAddress(of: known, from: header, on: id) }
            return
        }
        var seed = gossipEntry(about: index)
        (seed.id, seed.flags) = (header.sender, header.flags.intersection([.primary, .replica]))
        guard !wasRemoved(header) else { return report(.wasRemoved, of: seed.id, at: "\(seed.ip):\(seed.port)") }
        // The seed has joined while this node was down, and its gossip has the addresses of the others.
        if hasOtherMembers, isOfThisCluster(header, heartbeat) { return addNode(gossiped: seed) }
        let assigned = slotUse(of: header, heartbeat).assigned
        guard isFree, !assigned.overlaps(slotUse.assigned) else {
            return report(.otherCluster, of: seed.id, at: "\(seed.ip):\(seed.port)")
        }
        let isInCluster = header.membership.map { !$0.flags.contains(.isFree) } ?? !header.seesClusterFailing
        let standing: SeedAnswers.Standing = isInCluster ? .inCluster : assigned.isEmpty ? .new : .hasSlots
        seedAnswers.add(seed, rank: rank, standing, at: now)
    }

    /// Whether a member has sent something in the last two node timeouts.
    private var reachesAnyMember: Bool {
        nodes.indices.contains { index in
            guard index != .myself, !nodes[index].isInHandshake, let heard = nodes[index].bytesReceived else {
                return false
            }
            return now - heard <= configuration.nodeTimeout * 2
        }
    }
}
