// CLUSTER commands about nodes, epochs and roles. `ClusterState+SlotAdministration.swift` has the commands about slots.

import ApusProtocol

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
        self.now = now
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
        start(Handshake(purpose: .meeting(isForced: isForced)), ip: ip, port: port, busPort: busPort)
    }

    /// CLUSTER FORGET: removes a node. Gossip cannot add it again for `cluster-blacklist-ttl`.
    ///
    /// - Parameter everywhere: whether to repeat the removal until every member has confirmed it, including members
    ///   that cannot be reached now.
    public mutating func forget(_ text: String, everywhere: Bool = false, at now: Instant) throws(ClusterError) {
        self.now = now
        guard let id = NodeID(text) else { throw .unknownNode(text) }
        guard let index = nodes.index(of: id) else {
            // Another node may have spread the removal before the administrator sent the command here.
            guard removedNodes.isBlocked(id, at: now) else { throw .unknownNode(text) }
            if everywhere { removeEverywhere(id) }
            return
        }
        guard index != .myself else { throw .cannotForgetMyself }
        guard index != myself.replicaOf else { throw .cannotForgetPrimary }
        log(.notice, "An administrator has removed node \(id)")
        removedNodes.block(id, until: now + configuration.blacklistTime)
        removeNode(index)
        overruleRoll(includesSilent: false)
        if everywhere { removeEverywhere(id) }
    }

    /// CLUSTER RESET: leaves the cluster and the shard, unassigns all slots, and makes this node a primary. `hard` also
    /// resets the epochs and chooses a new random id.
    ///
    /// - Parameter hasKeys: whether this node has data. A primary must be empty, a replica deletes its copy.
    public mutating func reset(hard: Bool, hasKeys: Bool, at now: Instant) throws(ClusterError) {
        self.now = now
        if myself.isPrimary {
            guard !hasKeys else { throw .resetWithKeys }
        } else {
            becomeEmptyPrimary()
        }
        // Nodes that have left must not form a second cluster with the seeds of the first, also after a second reset.
        let hasLeft = configuration.autopilot.isOn && (autopilot.record.hasLeft || hasOtherMembers && !isUnformed)
        leaveCluster()
        slots.closeAll()
        for slot in 0..<slotCount where slots.owner(of: slot) != nil { setOwner(of: slot, to: nil) }
        for index in nodes.indices where index != .myself { removeNode(index) }
        nodes[.myself].flags.remove(.attractsReplicas)
        removedNodes = RemovedNodes()
        if case .departing = autopilot.task { add(.limitConfirmations(to: nil)) }
        autopilot = Autopilot()
        autopilot.record.hasLeft = hasLeft
        resetSharing()
        (reentry.isForgotten, reentry.lacksSharedState, copyStatus) = (false, false, CopyStatus())
        withdrawOffers()
        (renewal, postponedRequest, collidingEpoch) = (Renewal(), nil, nil)
        (nodes.roll, wonEpoch) = (VoterRoll(), nil)
        if hard {
            (reentry.isNew, reentry.start) = (true, nil)
            currentEpoch = 0
            lastVoteEpoch = 0
            nodes[.myself].configEpoch = 0
            let former = myself.id
            nodes.rename(.myself, to: .random(using: &random))
            nodes[.myself].shard = .random(using: &random)
            log(.notice, "Reset: this node was \(former) and is \(myself.id) now")
        }
        deferred.durableSave = true
        deferred.healthCheck = true
        deferred.slotMap = true
    }

    private mutating func leaveCluster() {
        guard !configuration.usesClassicMembership else { return }
        let members = nodes.indices.filter { $0 != .myself && !nodes[$0].isInHandshake }
        identity.leave(members: members.map { nodes[$0].id })
        (admissions, seedAnswers) = (Admissions(), SeedAnswers())
        if !shardMembers.isEmpty { nodes[.myself].shard = .random(using: &random) }
        add(.forgetConfirmations)
    }

    /// CLUSTER REPLICATE: becomes the replica of a primary, whose data replaces that of this node.
    ///
    /// - Parameter hasKeys: whether this node has data. A primary must be empty.
    public mutating func replicate(_ text: String, hasKeys: Bool, at now: Instant) throws(ClusterError) {
        self.now = now
        let primary = try node(named: text)
        guard primary != .myself else { throw .cannotReplicateMyself }
        guard nodes[primary].isPrimary else { throw .cannotReplicateReplica }
        guard myself.isReplica || (myself.slots.isEmpty && !hasKeys) else { throw .notEmptyEnoughToReplicate }
        let isEmpty = myself.isPrimary
        follow(primary)
        // A primary that has lost its slots keeps the id of its former shard.
        if isEmpty { replication.noteNewPrimary(at: DataPosition(standing: .empty), upToDateAt: nil) }
    }

    /// CLUSTER REPLICATE NO ONE: becomes a primary without slots and without data.
    public mutating func replicateNoOne(at now: Instant) {
        self.now = now
        guard myself.isReplica else { return }
        log(.notice, "An administrator has made this node a primary without slots")
        becomeEmptyPrimary()
        deferred.durableSave = true
        deferred.pongBroadcast = true
    }

    /// CLUSTER SET-CONFIG-EPOCH: sets the config epoch of this node before it knows other nodes. If each node of a new
    /// cluster gets a different epoch, no epoch collisions have to be resolved.
    public mutating func setConfigEpoch(_ epoch: Int64, at now: Instant) throws(ClusterError) {
        self.now = now
        guard epoch >= 0 else { throw .invalidConfigEpoch(epoch) }
        guard nodes.count == 1 else { throw .otherNodesKnown }
        guard myself.configEpoch == 0 else { throw .configEpochSet }
        nodes[.myself].configEpoch = UInt64(epoch)
        currentEpoch = max(currentEpoch, UInt64(epoch))
        deferred.durableSave = true
        deferred.healthCheck = true
    }

    /// CLUSTER BUMPEPOCH: takes a new config epoch without a vote, unless this node alone has the greatest one and that
    /// is not 0. It also ends the offers of this node, which then serves their slots again.
    public mutating func bumpEpoch(at now: Instant) -> EpochBump {
        self.now = now
        overruleRoll(includesSilent: true)
        if withdrawOffers() {
            log(.warning, "An administrator has ended the hand-over. This node keeps its slots")
            outrunUnknownEpoch()
            deferred.pongBroadcast = true
            return .bumped(myself.configEpoch)
        }
        return bumpEpochWithoutConsensus() ? .bumped(myself.configEpoch) : .still(myself.configEpoch)
    }

    /// CLUSTER SAVECONFIG.
    public mutating func saveConfiguration() { deferred.durableSave = true }

    /// CLUSTER COUNT-FAILURE-REPORTS.
    public mutating func countFailureReports(of text: String, at now: Instant) throws(ClusterError) -> Int {
        self.now = now
        return failureReportCount(of: try node(named: text))
    }

    /// CLUSTER REPLICAS.
    public func replicas(of text: String) throws(ClusterError) -> [NodeIndex] {
        let index = try node(named: text)
        guard nodes[index].isPrimary else { throw .notPrimary }
        return nodes.sorted(nodes.replicas(of: index))
    }

    func node(named text: String) throws(ClusterError) -> NodeIndex {
        guard let id = NodeID(text), let index = nodes.index(of: id) else { throw .unknownNode(text) }
        return index
    }
}

extension Int64 {
    /// Parses as Redis does: only a minus as sign, no spaces, no leading zeros.
    fileprivate init?(decimal text: String) {
        guard let value = Int64(text), String(value) == text else { return nil }
        self = value
    }
}
