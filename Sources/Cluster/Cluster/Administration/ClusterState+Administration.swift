// CLUSTER commands about nodes, epochs and roles. `ClusterState+SlotAdministration.swift` has the commands about slots.

extension ClusterState {
    public enum EpochBump: Equatable, Sendable {
        case bumped(UInt64)
        case still(UInt64)
    }

    /// CLUSTER MEET: begins a handshake with the node at this address, even if the node is a member already.
    ///
    /// - Parameters:
    ///   - busPort: the bus port; nil means the client port + 10000.
    ///   - isForced: whether to join two clusters even if that deletes keys.
    public mutating func meet(
        ip address: String,
        port portText: String,
        busPort busPortText: String?,
        isForced: Bool = false,
        at now: Instant
    ) throws(ClusterError) {
        core.now = now
        // The order of the checks is that of Redis 7.0.
        guard let givenPort = Int64(decimal: portText) else { throw .invalidBasePort(portText) }
        var givenBusPort = givenPort
        if let busPortText {
            guard let number = Int64(decimal: busPortText) else { throw .invalidBusPort(busPortText) }
            givenBusPort = number
        }
        guard let ip = IPAddress.canonical(address), let port = UInt16(exactly: givenPort), port != 0,
            let busPort = busPortText == nil
                ? ClusterConfiguration.defaultBusPort(for: port) : UInt16(exactly: givenBusPort),
            busPort != 0
        else { throw .invalidNodeAddress("\(address):\(portText)") }
        Membership.start(Handshake(purpose: .meeting(isForced: isForced)), ip: ip, port: port, busPort: busPort, &core)
    }

    /// CLUSTER MEET with the address of a known node.
    package mutating func meetAgain(_ index: NodeIndex) {
        let (ip, busPort) = (core.nodes[index].ip, core.nodes[index].busPort)
        let port = core.nodes[index].ports(onTLSBus: core.configuration.usesTLS).first
        Membership.start(Handshake(purpose: .meeting(isForced: false)), ip: ip, port: port, busPort: busPort, &core)
    }

    /// CLUSTER FORGET: removes a node. Gossip cannot add it again for `cluster-blacklist-ttl`.
    ///
    /// - Parameter everywhere: whether to repeat the removal until every member has confirmed it, including members
    ///   that cannot be reached now.
    public mutating func forget(_ text: String, everywhere: Bool = false, at now: Instant) throws(ClusterError) {
        core.now = now
        guard let id = NodeID(text) else { throw .unknownNode(text) }
        guard let index = core.nodes.index(of: id) else {
            // Another node may have spread the removal before the administrator sent the command here.
            guard core.removedNodes.isBlocked(id, at: now) else { throw .unknownNode(text) }
            if everywhere { Removals.removeEverywhere(id, &core) }
            return
        }
        guard index != .myself else { throw .cannotForgetMyself }
        guard index != core.myself.replicaOf else { throw .cannotForgetPrimary }
        core.log(.notice, "Removing node \(id) at the request of CLUSTER FORGET or of the autopilot")
        removeMember(index, blockingFor: core.configuration.blacklistTime)
        RollExchange.overrule(includesSilent: false, &lease, &core)
        if everywhere { Removals.removeEverywhere(id, &core) }
    }

    /// CLUSTER RESET: leaves the cluster and the shard, unassigns all slots, and makes this node a primary. `hard` also
    /// resets the epochs and chooses a new random id.
    ///
    /// - Parameter hasKeys: whether this node has data. A primary must be empty, a replica deletes its copy.
    public mutating func reset(hard: Bool, hasKeys: Bool, at now: Instant) throws(ClusterError) {
        core.now = now
        if core.myself.isPrimary {
            guard !hasKeys else { throw .resetWithKeys }
        } else {
            becomeEmptyPrimary()
        }
        // Nodes that have left must not form a second cluster with the seeds of the first, also after a second reset.
        let hasLeft =
            core.configuration.autopilot.isOn
            && (core.autopilotRecord.hasLeft || core.hasOtherMembers && !core.isUnformed)
        reentry.willReset(core)
        membership.leaveCluster(&core)
        core.slots.closeAll()
        for index in core.nodes.indices { core.setOwner(of: core.nodes[index].slots, to: nil) }
        for index in core.nodes.indices where index != .myself { removeMember(index) }
        core.nodes[.myself].flags.remove(.attractsReplicas)
        (core.removedNodes, core.journal) = (RemovedNodes(), SlotJournal())
        core.autopilotRecord = AutopilotRecord(hasLeft: hasLeft)
        forEachService { $0.reset(&$1) }
        seeds.reset()
        reentry.reset(&core)
        failover.reset()
        resignation.end(&core)
        withdrawOffers()
        handOver.reset(&core)
        voter.reset()
        readiness = Readiness()
        core.nodes.roll = VoterRoll()
        core.epochs.lastWon = nil
        if hard {
            core.standing.isNew = true
            restart.forgetStart(&core)
            core.epochs.current = 0
            core.epochs.lastVote = 0
            core.nodes[.myself].configEpoch = 0
            let former = core.myself.id
            core.nodes.rename(.myself, to: .random(using: &core.random))
            core.nodes[.myself].shard = .random(using: &core.random)
            core.log(.notice, "Reset: this node was \(former) and is \(core.myself.id) now")
        }
        core.schedule([.durableSave, .healthCheck, .slotMap])
    }

    /// CLUSTER REPLICATE: becomes the replica of a primary, whose data replaces that of this node.
    ///
    /// - Parameter hasKeys: whether this node has data. A primary must be empty.
    public mutating func replicate(_ text: String, hasKeys: Bool, at now: Instant) throws(ClusterError) {
        core.now = now
        let primary = try core.node(named: text)
        guard primary != .myself else { throw .cannotReplicateMyself }
        guard core.nodes[primary].isPrimary else { throw .cannotReplicateReplica }
        guard core.myself.isReplica || (core.myself.slots.isEmpty && !hasKeys) else { throw .notEmptyEnoughToReplicate }
        let isEmpty = core.myself.isPrimary
        follow(primary)
        // A primary that has lost its slots keeps the id of its former shard.
        if isEmpty { core.replication.noteNewPrimary(at: CopyPosition(standing: .empty), upToDateAt: nil) }
    }

    /// CLUSTER REPLICATE NO ONE: becomes a primary without slots and without data.
    public mutating func replicateNoOne(at now: Instant) {
        core.now = now
        guard core.myself.isReplica else { return }
        core.log(.notice, "An administrator has made this node a primary without slots")
        becomeEmptyPrimary()
        core.schedule([.durableSave, .pongBroadcast])
    }

    /// CLUSTER SET-CONFIG-EPOCH: sets the config epoch of this node before it knows other nodes. If each node of a new
    /// cluster gets a different epoch, no epoch collisions have to be resolved.
    public mutating func setConfigEpoch(_ epoch: Int64, at now: Instant) throws(ClusterError) {
        core.now = now
        guard epoch >= 0 else { throw .invalidConfigEpoch(epoch) }
        guard core.nodes.count == 1 else { throw .otherNodesKnown }
        guard core.myself.configEpoch == 0 else { throw .configEpochSet }
        core.nodes[.myself].configEpoch = UInt64(epoch)
        core.epochs.current = max(core.epochs.current, UInt64(epoch))
        core.schedule([.durableSave, .healthCheck])
    }

    /// CLUSTER BUMPEPOCH: takes a new config epoch without a vote, unless this node alone has the greatest one and that
    /// is not 0. It also ends the offers of this node, which then serves their slots again.
    public mutating func bumpEpoch(at now: Instant) -> EpochBump {
        core.now = now
        RollExchange.overrule(includesSilent: true, &lease, &core)
        if withdrawOffers() {
            core.log(.warning, "An administrator has ended the hand-over. This node keeps its slots")
            core.outrunUnknownEpoch()
            core.schedule(.pongBroadcast)
            return .bumped(core.myself.configEpoch)
        }
        return core.bumpEpochWithoutConsensus() ? .bumped(core.myself.configEpoch) : .still(core.myself.configEpoch)
    }

    /// CLUSTER RECOVERY OUTRANK. A majority that was given up can hold elections of its own when it returns, so this node
    /// takes an epoch that is far ahead.
    public mutating func outrankLostNodes(at now: Instant) {
        _ = bumpEpoch(at: now)
        core.epochs.current = min(core.epochs.current, .max - 100_000) + 100_000
        core.outrunUnknownEpoch()
        core.schedule(.pongBroadcast)
    }

    /// CLUSTER SAVECONFIG.
    public mutating func saveConfiguration() { core.schedule(.durableSave) }

    /// CLUSTER COUNT-FAILURE-REPORTS.
    public mutating func countFailureReports(of text: String, at now: Instant) throws(ClusterError) -> Int {
        core.now = now
        return failureDetector.failureReportCount(of: try core.node(named: text), &core)
    }

    /// CLUSTER REPLICAS.
    public func replicas(of text: String) throws(ClusterError) -> [NodeIndex] {
        let index = try core.node(named: text)
        guard core.nodes[index].isPrimary else { throw .notPrimary }
        return core.nodes.sorted(core.nodes.replicas(of: index))
    }

    /// Makes the id of this cluster outrank those of other groups of new nodes.
    package mutating func backdateClusterID() { Recognition.join(core.identity.cluster?.backdated, &core) }
}

extension Int64 {
    /// Parses as Redis does: only a minus as sign, no spaces, no leading zeros.
    fileprivate init?(decimal text: String) {
        guard let value = Int64(text), String(value) == text else { return nil }
        self = value
    }
}
