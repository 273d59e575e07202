// Converts the state to the contents of nodes.conf and back.

extension ClusterState {
    /// The contents of nodes.conf for the current state.
    public var nodesConfiguration: String {
        NodesConfiguration(
            entries: core.nodes.indices.filter { !core.nodes[$0].isInHandshake }.map(core.entry(for:)),
            currentEpoch: core.epochs.current,
            lastVoteEpoch: core.epochs.lastVote,
            identity: core.identity,
            handOvers: handOverRecord,
            journal: core.journal,
            autopilot: core.autopilotRecord,
            roll: core.nodes.roll,
            copies: restart.record(core),
            timeouts: core.timeoutRecord,
            serverVersion: core.configuration.serverVersion
        ).text(busUsesTLS: core.configuration.usesTLS)
    }

    /// A node that starts again from its nodes.conf.
    package init(
        restoring saved: NodesConfiguration,
        configuration: ClusterConfiguration,
        services: [any ClusterService],
        random: SeededGenerator,
        at now: Instant
    ) {
        guard let own = saved.entries.first(where: { $0.flags.contains(.myself) }) else {
            preconditionFailure("a parsed nodes.conf has a node that is “myself”")
        }
        var random = random
        let myself = ClusterNode(restoring: own, using: &random, at: now)
        self.init(myself: myself, configuration: configuration, services: services, random: random, at: now)
        for entry in saved.entries where entry.id != own.id && !entry.flags.contains(.handshake) {
            let node = ClusterNode(restoring: entry, using: &core.random, at: now)
            if core.nodes.insert(node) == nil { core.log(.warning, "nodes.conf has more nodes than a cluster may") }
        }
        for entry in saved.entries {
            guard let index = core.nodes.index(of: entry.id) else { continue }
            if entry.flags.contains(.replica), entry.primary != entry.id {
                core.nodes[index].replicaOf = entry.primary.flatMap { core.nodes.index(of: $0) }
            }
            core.setOwner(of: entry.slots, to: index)
        }
        for open in own.migrating { core.slots.migrating[open.slot] = core.nodes.index(of: open.peer) }
        for open in own.importing { core.slots.importing[open.slot] = core.nodes.index(of: open.peer) }
        for index in core.nodes.indices {
            guard let primary = core.nodes[index].replicaOf else { continue }
            core.nodes[index].shard = core.nodes[primary].shard
            core.nodes[primary].flags.insert(.attractsReplicas)
        }
        membership.distrustOwnAddress()
        core.identity = saved.identity
        core.journal = saved.journal
        core.autopilotRecord = saved.autopilot
        core.nodes.roll = saved.roll
        core.restore(saved.timeouts)
        core.epochs.lastVote = saved.lastVoteEpoch
        core.epochs.current = core.nodes.indices.reduce(saved.currentEpoch) { max($0, core.nodes[$1].configEpoch) }
        core.replication.noteStart()
        restart.noteStart(&core)
        core.standing.isNew = !core.hasOtherMembers && core.isUnformed
        reentry.noteStart(&core)
        restart.restore(saved.copies, &core)
        if saved.handOvers.lacksChanges { restart.yieldAfterRestart(&core) }
        handOver.restore(saved.handOvers, &core)
    }

    var handOverRecord: HandOverRecord {
        HandOverRecord(
            openVotes: core.openVotes.all,
            offersRole: handOver.offers.roleEpoch != nil,
            lacksChanges: restart.prefersReplica,
            offers: handOver.offers.prepared
                + handOver.offers.slots.map { SlotTransfer(name: $0.name, slots: $0.slots, sourceEpoch: $0.epoch) },
            imports: handOver.imports.transfers,
            unclaimed: core.slots.unclaimed
        )
    }
}

extension ClusterNode {
    fileprivate init(
        restoring entry: NodesConfiguration.Entry,
        using random: inout SeededGenerator,
        at now: Instant
    ) {
        self.init(
            id: entry.id,
            shard: entry.shard ?? .random(using: &random),
            flags: entry.flags,
            ip: AnnouncedText.host(entry.ip),
            port: entry.port,
            tlsPort: entry.tlsPort,
            busPort: entry.busPort,
            createdAt: now
        )
        if ip.isEmpty { flags.insert(.withoutAddress) }
        announcement = entry.announcement
        if !entry.flags.contains(.replica) { configEpoch = entry.configEpoch }
        if flags.contains(.withoutAddress) { flags.insert(.failed) }
        if flags.contains(.myself) { flags.subtract([.suspected, .failed, .withoutAddress, .handshake]) }
        if flags.contains(.failed) { failedAt = now }
        // The time since the last run is unknown, so all timeouts begin now.
        if entry.pingSent != 0 { pingSent = now }
        if entry.pongReceived != 0 { pongReceived = now }
    }
}
