// A primary waits after a restart, so that it wipes no replica that has more data. `ClusterState+Positions` has the
// stricter rules for a write quorum.

extension ClusterState {
    /// Whether this node waits to be replaced by a replica. Meanwhile, replicas must not synchronize from this node.
    public var isYielding: Bool { restartWait != nil }

    /// Whether this node sends no packets so that it is declared dead, because some members do not know offers.
    var playsDead: Bool { restartWait?.needsReplica == true && !decidesByMajority }

    /// Lets a replica replace this primary after a restart that may have lost changes.
    ///
    /// - Parameter trustsFiles: whether the files should have all changes. They are still compared with the replicas,
    ///   because they may be those of a backup.
    public mutating func yieldAfterRestart(trustsFiles: Bool = false) {
        reentry.start?.trustsFiles = trustsFiles
        if !isYielding { waitForReplicas() }
    }

    /// Begins the wait, or begins it again because there are further replicas.
    ///
    /// - Parameter hasGoneBack: whether the files are known to be an old copy.
    mutating func waitForReplicas(hasGoneBack: Bool = false) {
        let (hasQuorum, start) = (configuration.replicaWriteQuorum > 0, reentry.start)
        guard hasQuorum || !configuration.usesClassicMembership, myself.isVotingPrimary, !shardMembers.isEmpty else {
            return
        }
        let hasGoneBack = hasGoneBack || restartWait?.hasGoneBack == true
        let trustsFiles = start?.trustsFiles == true && !hasGoneBack && restartWait?.rule != .prefersReplica
        let rule: RestartWait.Rule = !hasQuorum ? .protectsCopies : trustsFiles ? .comparesFiles : .prefersReplica
        var wait = RestartWait(rule: rule, start: now, hasLoadedKeys: start?.hasLoadedKeys == true)
        wait.hasGoneBack = hasGoneBack
        restartWait = wait
        if let history = start?.loaded?.history { noteIfBlank(loaded: history) }
        reentry.start?.hasCompared = true
        for index in shardMembers { nodes[index].wasInShardAtStart = true }
        (deferred.healthCheck, deferred.durableSave) = (true, true)
        guard rule == .prefersReplica else { return }
        log(
            .notice,
            "The last changes before the restart may be missing here, so a replica should replace this node "
                + "(replica-write-quorum)"
        )
    }

    /// Applies the event `loaded`.
    mutating func noteLoaded(history: UInt64, offset: UInt64) {
        replication.noteLoaded(history: history, offset: offset)
        reentry.start?.loaded = (history, offset)
        if restartWait?.hasGoneBack == true { replication.noteOutdatedFiles() }
        noteIfBlank(loaded: history)
    }

    /// A node that was without data after an earlier restart has files by now, but they prove nothing.
    private mutating func noteIfBlank(loaded history: UInt64) {
        guard let wait = restartWait else { return }
        guard wait.hasGoneBack || (history == 0 || !lateCopies.isEmpty) && !wait.hasLoadedKeys else { return }
        restartWait?.isBlank = true
        (lateCopies, deferred.save) = (possibleCopies.map { nodes[$0].id }, true)
    }

    /// Ends the wait for a replacement if this node has the best data. Called at every tick.
    mutating func endYielding() {
        guard let wait = restartWait else { return awaitLateCopies() }
        guard myself.isVotingPrimary else { return stopYielding() }
        guard decidesByMajority else { return endSilence(wait) }
        if wait.rule == .protectsCopies { resumeUnlessBehind(wait) } else { resumeIfBest(wait) }
    }

    mutating func stopYielding() {
        if !lateCopies.isEmpty { (lateCopies, deferred.save) = ([], true) }
        guard isYielding else { return }
        let wasSilent = !takesPart
        restartWait = nil
        survey.end()
        report(obstacle: nil)
        (deferred.healthCheck, deferred.save, deferred.slotMap) = (true, true, true)
        if wasSilent, takesPart { closeInboundLinks() }
    }

    /// With members that do not know offers, the wait ends with a timeout.
    private mutating func endSilence(_ wait: RestartWait) {
        if wait.rule == .protectsCopies {
            guard position.hasData else { return }
            let isAwaited = { (node: ClusterNode) in node.bytesReceived == nil ? !node.isFailed : node.mayHaveKeys }
            guard shardMembers.contains(where: { isAwaited(nodes[$0]) }) else { return goOn(after: wait) }
        }
        guard wait.needsReplica else { return stopYielding() }
        guard now >= wait.deadline(configuration) else { return }
        log(.warning, "No replica has replaced this node. It goes on with the data that it has loaded")
        goOn(after: wait)
    }

    /// Ends the wait, and remembers the replicas that may still bring the only copy.
    ///
    /// - Parameter silent: the replicas that have not answered; nil means those that have sent no packet.
    private mutating func goOn(after wait: RestartWait, without silent: [NodeIndex]? = nil) {
        let silent = silent ?? shardMembers.filter { nodes[$0].bytesReceived == nil }
        stopYielding()
        guard wait.rule == .protectsCopies, wait.isBlank, !silent.isEmpty else { return }
        lateCopies = silent.map { nodes[$0].id }
        log(
            .warning,
            "This node goes on without data. A replica that returns with keys before the first write takes over"
        )
    }

    // MARK: Without a write quorum

    /// Offers the role if a replica has more data. Otherwise goes on when the replicas have answered, or are late.
    private mutating func resumeUnlessBehind(_ wait: RestartWait) {
        let (own, members) = (position, possibleCopies)
        ask(members)
        guard own.hasData else { return }
        let isLate = now >= wait.deadline(configuration)
        let better = members.first { index in
            guard let other = survey.position(of: nodes[index].id), other.hasData else { return false }
            guard wait.hasLoadedKeys && !wait.hasGoneBack || nodes[index].holdsKeys != false else { return false }
            return wait.isBlank || other.hasMore(than: own)
        }
        // The autopilot would replace a silent replica, so there the first write must not end the wait for it.
        let awaitsSilent = wait.hasGoneBack || reentry.lacksChanges || wait.isBlank && configuration.autopilot.isOn
        if let better, !isLate || !wait.hasLoadedKeys || awaitsSilent {
            return offerRole(to: better, isOverdue: isLate)
        }
        let silent = members.filter { survey.position(of: nodes[$0].id).map { $0.standing == .loading } ?? true }
        if awaitsSilent, let other = silent.first {
            if isLate { reportMissingChanges(on: nodes[other].id) }
            return
        }
        // A replica that is loading will answer. One that is dead may never.
        let isAnyLoading = silent.contains { survey.position(of: nodes[$0].id) != nil && !nodes[$0].isFailed }
        guard !(isAnyLoading && wait.isBlank), isLate || silent.allSatisfy({ nodes[$0].isFailed }) else { return }
        goOn(after: wait, without: silent)
    }

    private mutating func offerRole(to replica: NodeIndex, isOverdue: Bool) {
        if isOverdue {
            report(
                obstacle:
                    "This node has restarted without its data, and node \(nodes[replica].id) has them. To choose the "
                    + "data, send CLUSTER FAILOVER FORCE to that node, or CLUSTER BUMPEPOCH to this one"
            )
        }
        guard offers.roleEpoch == nil else { return }
        log(.notice, "Node \(nodes[replica].id) has more data than this node has loaded, and should replace it")
        pauseAndOfferRole()
        deferred.pongBroadcast = true
    }

    /// Asks the replicas that were silent after a restart without data, as long as this node has no keys to lose.
    private mutating func awaitLateCopies() {
        guard !lateCopies.isEmpty else { return }
        let members = myself.isVotingPrimary && !keyReport.holdsKeys ? possibleCopies : []
        let late = members.filter { lateCopies.contains(nodes[$0].id) }
        if decidesByMajority { ask(late) }
        let answered = late.filter { index in
            guard decidesByMajority else { return nodes[index].bytesReceived != nil && !nodes[index].isFailed }
            return survey.position(of: nodes[index].id).map { $0.standing != .loading } ?? false
        }
        if answered.contains(where: { decidesByMajority ? nodes[$0].holdsKeys != false : nodes[$0].mayHaveKeys }) {
            restartWait = RestartWait(rule: .protectsCopies, start: now, isBlank: true)
            deferred.healthCheck = true
        } else if late.count - answered.count < lateCopies.count {
            lateCopies = late.filter { !answered.contains($0) }.map { nodes[$0].id }
            deferred.save = true
        }
    }

    /// Whether this replica should take the role that its primary offers after a restart.
    mutating func hasBestCopy(replacing primary: NodeIndex) -> Bool {
        let (own, others) = (position, possibleCopies + [primary])
        ask(others)
        let areKeysLoaded = nodes[primary].holdsKeys != false
        // Without keys, a replica is better only if it has seen the deletion of those that the primary has loaded.
        guard own.hasData, keyReport.holdsKeys || areKeysLoaded && own.standing == .intact,
            nodes[primary].isFailed || survey.position(of: nodes[primary].id) != nil
        else { return false }
        return others.allSatisfy { index in
            guard let other = survey.position(of: nodes[index].id) else {
                return nodes[index].isFailed || !survey.isNew(at: now)
            }
            let isCandidate = index == primary || !nodes[index].flags.contains(.noFailover)
            return !(isCandidate && other.hasMore(than: own) && (areKeysLoaded || nodes[index].holdsKeys != false))
        }
    }
}

extension ClusterNode {
    /// Redis and Valkey do not tell whether they have keys, but they tell their offset.
    fileprivate var mayHaveKeys: Bool { holdsKeys ?? (replicationOffset > 0) }
}
