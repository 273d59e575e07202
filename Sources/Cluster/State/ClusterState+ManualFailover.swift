// Carries out CLUSTER FAILOVER on the replica and on its primary. `ManualFailover` has the steps.

extension ClusterState {
    /// CLUSTER FAILOVER: makes this node, a replica, replace its primary.
    public mutating func failover(_ mode: FailoverMode, at now: Instant) throws(ClusterError) {
        self.now = now
        guard myself.isReplica else { throw .failoverOnPrimary }
        guard let primary = myself.replicaOf else { throw .primaryUnknown }
        let isReachable = !nodes[primary].isFailed && nodes[primary].outbound.map { links[$0].isConnected } ?? false
        guard isReachable || mode != .agreed else { throw .primaryDown }

        endManualFailover()
        election = Election()
        switch mode {
        case .takeOver:
            log(.notice, "An administrator makes this node replace node \(nodes[primary].id) without a vote")
            _ = bumpEpochWithoutConsensus()
            takeOver(from: primary)
            overruleRoll(includesSilent: true)
        case .force:
            log(.notice, "An administrator makes this node ask for votes to replace node \(nodes[primary].id)")
            beginManualFailover(.requestingVotes)
            deferred.election = true
        case .agreed: startAgreedFailover(from: primary, startedBy: "An administrator")
        }
    }

    mutating func startAgreedFailover(from primary: NodeIndex, startedBy actor: String) {
        log(.notice, "\(actor) starts a failover: node \(nodes[primary].id) is asked to pause its writers")
        election = Election()
        beginManualFailover(.awaitingOffset)
        if let link = nodes[primary].outbound { send(.manualFailoverStart, on: link) }
    }

    /// Whether CLUSTER FAILOVER has started the election. Such an election needs neither a dead primary nor a delay.
    var isElectionManual: Bool { manualFailover?.step == .requestingVotes }

    /// The replication offset at which this primary has paused client writes; nil if they are not paused.
    var pausedOffset: UInt64? { manualFailover?.pausedOffset }

    private mutating func beginManualFailover(_ step: ManualFailover.Step) {
        manualFailover = ManualFailover(step: step, end: now + configuration.manualFailoverTimeout)
    }

    // MARK: On the primary

    /// Pauses client writes, because a replica of this node has requested a failover (MFSTART).
    mutating func receiveManualFailoverStart(from replica: NodeIndex) {
        guard myself.isPrimary, !isYielding, nodes[replica].replicaOf == .myself else { return }
        log(.notice, "Replica \(nodes[replica].id) asks for a failover: pausing the writers")
        endManualFailover()
        beginManualFailover(.pausing(for: replica))
        add(.pauseWrites(until: decidesByMajority ? endlessPause : now + configuration.manualFailoverTimeout * 2))
    }

    /// Records that client writes are paused, and tells the replica. From now on, packet headers have the flag `paused`
    /// and this offset, which includes the last writes.
    mutating func writesPaused(at offset: UInt64) {
        guard manualFailover?.notePause(at: offset) == true else { return }
        replicationOffset = offset
        if decidesByMajority, myself.isVotingPrimary { offerRole() }
        pingWaitingReplica()
    }

    private mutating func pingWaitingReplica() {
        guard pausedOffset != nil, let replica = manualFailover?.replica, let link = nodes[replica].outbound else {
            return
        }
        sendHeartbeat(.ping, on: link)
    }

    // MARK: On the replica

    /// Records the replication offset that the paused primary has sent in `header`.
    mutating func primaryPaused(_ header: BusHeader) {
        // A late packet may belong to an earlier offer, which the primary has cancelled with a new epoch.
        let isLate = decidesByMajority && myself.replicaOf.map { nodes[$0].configEpoch > header.configEpoch } ?? false
        guard !isLate, manualFailover?.noteOffset(header.replicationOffset) == true else { return }
        manualFailover?.offerEpoch = header.configEpoch
        log(.notice, "The primary has paused its writers at offset \(header.replicationOffset)")
        requestVotesIfCaughtUp()
    }

    mutating func requestVotesIfCaughtUp() {
        // An offset in another history says nothing about the data of this primary.
        guard manualFailover != nil, replication.isSynchronized || !decidesByMajority,
            manualFailover?.noteData(upTo: replicationOffset) == true
        else { return }
        log(.notice, "This node has all data of the primary and asks for votes")
        election = Election()
        deferred.election = true
    }

    // MARK: On both

    /// Ends a manual failover that has timed out or lost its replica. Otherwise, a paused primary sends its offset
    /// again. Called at every tick.
    mutating func advanceManualFailover() {
        guard let failover = manualFailover else { return }
        if let replica = failover.replica, !nodes.contains(replica) || nodes[replica].replicaOf != .myself {
            return endManualFailover()
        }
        guard now <= failover.end else {
            log(.warning, "The manual failover has taken too long and is cancelled")
            return endManualFailover()
        }
        pingWaitingReplica()
    }

    /// Ends a manual failover, whether it succeeded or not. A primary resumes client writes, unless it must
    /// first cancel its offer.
    mutating func endManualFailover() {
        guard let failover = manualFailover else { return }
        manualFailover = nil
        if offers.roleEpoch != nil {
            deferred.slotMap = true
        } else if failover.replica != nil {
            add(.resumeWrites)
        }
        // Also cancel the election that the manual failover has started.
        guard failover.step == .requestingVotes else { return }
        // The voters close their votes when they hear of this.
        if election.basis != nil { deferred.pongBroadcast = true }
        election = Election()
    }
}
