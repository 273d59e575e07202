// `cluster-seeds`: a node that reaches no other node meets its seeds, and repeats that until one answers.
//
// So a new node joins without CLUSTER MEET. Members that have all restarted with new addresses find each other too: the
// handshake reveals the id and the new address of the seed, and gossip spreads the addresses of the other members.

extension ClusterState {
    /// Meets the seeds if it is time. Called at every tick.
    mutating func meetSeeds() {
        guard !configuration.seeds.isEmpty, !reachesAnyMember else {
            seedRetries = SeedRetries()
            return
        }
        let isNew = nodes.indices.allSatisfy { $0 == .myself || nodes[$0].isInHandshake }
        guard seedRetries.areDue(after: isNew ? nil : configuration.handshakeTimeout, at: now) else { return }
        log(
            seedRetries.isFirst ? .notice : .verbose,
            isNew ? "This node knows no other node: meeting the seeds" : "No known node answers: meeting the seeds"
        )
        for seed in configuration.seeds {
            if let ip = IPAddress.canonical(seed.host) { meet(seed, at: ip) } else { add(.resolve(seed)) }
        }
        seedRetries.scheduleNext(at: now, using: &random)
    }

    /// Meets a seed at the addresses that the effect `resolve` has found. `addresses` is empty if the lookup failed.
    mutating func resolved(_ seed: SeedNode, _ addresses: [String]) {
        guard configuration.seeds.contains(seed), !reachesAnyMember else { return }
        if addresses.isEmpty { log(.verbose, "No address was found for the seed \(seed.host)") }
        for address in addresses {
            if let ip = IPAddress.canonical(address) { meet(seed, at: ip) }
        }
    }

    private mutating func meet(_ seed: SeedNode, at ip: String) {
        // All members may have the same list of seeds, so this node can be one of them.
        guard ip != myself.ip || seed.busPort != configuration.listeningBusPort else { return }
        _ = startHandshake(ip: ip, port: seed.port, busPort: seed.busPort, flags: .meet)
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
