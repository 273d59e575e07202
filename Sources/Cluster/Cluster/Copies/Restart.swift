// A primary waits after a restart, so that it wipes no replica that has more data.

struct Restart: Sendable {
    /// Nil if the process has started without nodes.conf.
    private var start: StartFacts?
    /// Nil unless this primary may have less data than a replica.
    private var wait: RestartWait?
    /// The replicas that may have the only data of this shard, and have not answered since this primary restarted.
    private(set) var lateCopies: [NodeID] = []
    /// Whether this node has counted a member among its shard when it compared its loaded data with theirs.
    private var wasInShardAtStart = PerMember(initially: false)

    /// Whether the files may lack acknowledged changes, so that a replica should take over.
    var prefersReplica: Bool { wait?.rule == .prefersReplica }
    /// Whether this primary waits with a write quorum, because its files may be old.
    var doubtsFiles: Bool { wait.map { $0.rule != .protectsCopies } ?? false }

    /// Whether a member has heard of a change that this primary made before its restart.
    var hadChanges: Bool { start?.recollectedOffset ?? 0 > 0 }

    /// Whether files that should have all changes end before one that a member knows of, so they are an old copy.
    private var lacksChanges: Bool {
        guard let start, start.trustsFiles, !start.hasServed, let loaded = start.loaded else { return false }
        return start.recollectedOffset > loaded.offset
    }

    func publish(to standing: inout Standing) {
        standing.hasRestarted = start != nil
        standing.isUnproven = start.map { !$0.hasServed && !$0.hasCompared } ?? false
        standing.isYielding = wait != nil
        standing.yieldsWithKeys = wait?.hasLoadedKeys == true
        standing.needsReplica = wait?.needsReplica == true
    }

    mutating func remove(_ member: NodeIndex) { wasInShardAtStart.remove(member) }

    // MARK: The files

    /// Records a start from nodes.conf. The tables must have its contents.
    mutating func noteStart(_ core: inout ClusterCore) {
        start = StartFacts(epoch: core.epochs.current)
        publish(to: &core.standing)
        for index in core.shardMembers { wasInShardAtStart[index] = true }
    }

    func record(_ core: ClusterCore) -> CopyRecord {
        var record = CopyRecord(lateCopies: lateCopies, hasGoneBack: wait?.hasGoneBack == true)
        for index in core.nodes.indices {
            record.successors[core.nodes[index].id] = core.nodes[index].succession.successor
        }
        return record
    }

    mutating func restore(_ record: CopyRecord, _ core: inout ClusterCore) {
        for index in core.nodes.indices.dropFirst() {
            core.nodes[index].succession.successor = record.successors[core.nodes[index].id]
        }
        if record.hasGoneBack { waitForReplicas(hasGoneBack: true, &core) }
        lateCopies = record.lateCopies
    }

    mutating func noteLoadedKeys(_ core: inout ClusterCore) {
        start?.hasLoadedKeys = true
        if core.myself.isPrimary { wait?.hasLoadedKeys = true }
        publish(to: &core.standing)
    }

    /// Applies the event `loaded`.
    mutating func noteLoaded(history: UInt64, offset: UInt64, _ core: inout ClusterCore) {
        core.replication.noteLoaded(history: history, offset: offset)
        start?.loaded = (history, offset)
        if wait?.hasGoneBack == true { core.replication.noteOutdatedFiles() }
        noteIfBlank(loaded: history, &core)
    }

    /// A node that was without data after an earlier restart has files by now, but they prove nothing.
    private mutating func noteIfBlank(loaded history: UInt64, _ core: inout ClusterCore) {
        guard let wait else { return }
        guard wait.hasGoneBack || (history == 0 || !lateCopies.isEmpty) && !wait.hasLoadedKeys else { return }
        self.wait?.isBlank = true
        publish(to: &core.standing)
        lateCopies = core.possibleCopies.map { core.nodes[$0].id }
        core.schedule(.save)
    }

    /// Records that this node serves clients as a primary.
    mutating func noteService(_ core: inout ClusterCore) {
        start?.hasServed = true
        publish(to: &core.standing)
    }

    /// Called when this node gets a new id, of which no member remembers anything.
    mutating func forgetStart(_ core: inout ClusterCore) {
        start = nil
        publish(to: &core.standing)
    }

    func hasGoneBack(from recollection: Recollection, _ core: ClusterCore) -> Bool {
        guard let start, !recollection.slots.isEmpty else { return false }
        if recollection.epoch > max(start.epoch, core.myself.configEpoch) { return true }
        // An administrator can add slots without a new epoch.
        guard !start.hasServed, core.myself.isPrimary, recollection.epoch == core.myself.configEpoch,
            recollection.offset > start.loaded?.offset ?? 0
        else { return false }
        return recollection.slots.contains { core.slots.owner(of: $0) == nil || core.slots.unclaimed.contains($0) }
    }

    /// Waits again if a member knows of replicas or changes that the files lack.
    mutating func compareFiles(
        with recollection: Recollection,
        _ gossip: [GossipEntry],
        from sender: NodeIndex,
        _ core: inout ClusterCore
    ) {
        guard start?.hasServed == false, core.myself.isVotingPrimary, recollection.epoch == core.myself.configEpoch
        else { return }
        let lackedChanges = lacksChanges
        start?.noteRecollectedOffset(recollection.offset)
        let replicas = Recollections.addReplicas(of: recollection, with: gossip, &core)
        guard replicas.contains(where: { !wasInShardAtStart[$0] }) || lacksChanges != lackedChanges else { return }
        core.log(.notice, "The files of this node lack replicas or changes that node \(core.nodes[sender].id) knows of")
        waitForReplicas(&core)
    }

    /// Records that the loaded files are an old copy, which any other data of the shard outrank.
    mutating func discardFiles(_ core: inout ClusterCore) {
        core.replication.noteOutdatedFiles()
        start?.loaded = (0, 0)
    }

    // MARK: The wait

    /// Lets a replica replace this primary after a restart that may have lost changes.
    ///
    /// - Parameter trustsFiles: whether the files should have all changes. They are still compared with the replicas,
    ///   because they may be those of a backup.
    mutating func yieldAfterRestart(trustsFiles: Bool = false, _ core: inout ClusterCore) {
        start?.trustsFiles = trustsFiles
        if !core.isYielding { waitForReplicas(&core) }
    }

    /// Begins the wait, or begins it again because there are further replicas.
    ///
    /// - Parameter hasGoneBack: whether the files are known to be an old copy.
    mutating func waitForReplicas(hasGoneBack: Bool = false, _ core: inout ClusterCore) {
        let hasQuorum = core.configuration.replicaWriteQuorum > 0
        guard core.myself.isVotingPrimary, !core.shardMembers.isEmpty else { return }
        let hasGoneBack = hasGoneBack || self.wait?.hasGoneBack == true
        let trustsFiles = start?.trustsFiles == true && !hasGoneBack && self.wait?.rule != .prefersReplica
        let rule: RestartWait.Rule = !hasQuorum ? .protectsCopies : trustsFiles ? .comparesFiles : .prefersReplica
        var wait = RestartWait(rule: rule, start: core.now, hasLoadedKeys: start?.hasLoadedKeys == true)
        wait.hasGoneBack = hasGoneBack
        self.wait = wait
        if let history = start?.loaded?.history { noteIfBlank(loaded: history, &core) }
        start?.hasCompared = true
        publish(to: &core.standing)
        for index in core.shardMembers { wasInShardAtStart[index] = true }
        core.schedule([.healthCheck, .durableSave])
        guard rule == .prefersReplica else { return }
        core.log(
            .notice,
            "The last changes before the restart may be missing here, so a replica should replace this node "
                + "(replica-write-quorum)"
        )
    }

    /// Ends the wait for a replacement if this node has the best data. Called at every tick.
    mutating func tick(_ handOver: inout HandOver, _ core: inout ClusterCore) {
        guard let wait else { return awaitLateCopies(&core) }
        guard core.myself.isVotingPrimary else { return stopYielding(&handOver, &core) }
        guard core.decidesByMajority else { return endSilence(wait, &handOver, &core) }
        if wait.rule == .protectsCopies {
            resumeUnlessBehind(wait, &handOver, &core)
        } else {
            resumeIfBest(wait, &handOver, &core)
        }
    }

    mutating func stopYielding(_ handOver: inout HandOver, _ core: inout ClusterCore) {
        if !lateCopies.isEmpty {
            lateCopies = []
            core.schedule(.save)
        }
        guard core.isYielding else { return }
        let wasSilent = !core.takesPart
        wait = nil
        publish(to: &core.standing)
        core.survey.end()
        handOver.report(obstacle: nil, &core)
        core.schedule([.healthCheck, .save, .slotMap])
        if wasSilent, core.takesPart { core.closeInboundLinks() }
    }

    /// With members that do not know offers, the wait ends with a timeout.
    private mutating func endSilence(_ wait: RestartWait, _ handOver: inout HandOver, _ core: inout ClusterCore) {
        if wait.rule == .protectsCopies {
            guard core.hasData else { return }
            let isAwaited = { (node: ClusterNode) in node.bytesReceived == nil ? !node.isFailed : node.mayHaveKeys }
            guard core.shardMembers.contains(where: { isAwaited(core.nodes[$0]) }) else {
                return goOn(after: wait, &handOver, &core)
            }
        }
        guard wait.needsReplica else { return stopYielding(&handOver, &core) }
        guard core.now >= wait.deadline(core.configuration) else { return }
        core.log(.warning, "No replica has replaced this node. It goes on with the data that it has loaded")
        goOn(after: wait, &handOver, &core)
    }

    /// Ends the wait, and remembers the replicas that may still bring the only copy.
    ///
    /// - Parameter silent: the replicas that have not answered; nil means those that have sent no packet.
    private mutating func goOn(
        after wait: RestartWait,
        without silent: [NodeIndex]? = nil,
        _ handOver: inout HandOver,
        _ core: inout ClusterCore
    ) {
        let silent = silent ?? core.shardMembers.filter { core.nodes[$0].bytesReceived == nil }
        stopYielding(&handOver, &core)
        guard wait.rule == .protectsCopies, wait.isBlank, !silent.isEmpty else { return }
        lateCopies = silent.map { core.nodes[$0].id }
        core.log(
            .warning,
            "This node goes on without data. A replica that returns with keys before the first write takes over"
        )
    }

    // MARK: With a write quorum

    /// Offers the role of this yielding primary if a replica should take over, and goes on if no other node has more
    /// data. A replica that has kept running has until the deadline to take over, unless the files here are trusted.
    private mutating func resumeIfBest(_ wait: RestartWait, _ handOver: inout HandOver, _ core: inout ClusterCore) {
        let deadline = wait.deadline(core.configuration)
        let trustsFiles = wait.rule == .comparesFiles && !lacksChanges
        let (own, members) = (core.position, core.possibleCopies)
        core.ask(members)
        guard own.hasData || wait.rule != .comparesFiles else { return }
        let names = members.map { core.nodes[$0].id }
        let positions = names.compactMap(core.survey.position(of:))
        let isBehind = positions.contains { $0.isAhead(of: own) }
        let prefersReplica = !trustsFiles && core.now < deadline && positions.contains { $0.standing == .intact }
        if isBehind || prefersReplica, !core.standing.offersRole {
            handOver.pauseAndOfferRole(&core)
            core.schedule(.pongBroadcast)
        }
        guard own.hasData, !prefersReplica else { return }
        // With trusted files, a silent replica is the only node of the shard that has failed.
        if let other = core.survey.superiors(among: names, to: own).first,
            isBehind || !trustsFiles || core.now < deadline
        {
            if core.now >= deadline { reportMissingChanges(on: other, &handOver, &core) }
            return
        }
        core.log(.notice, "No replica has more data than this node, which goes on with the data that it has loaded")
        stopYielding(&handOver, &core)
    }

    private func reportMissingChanges(on other: NodeID, _ handOver: inout HandOver, _ core: inout ClusterCore) {
        handOver.report(
            obstacle:
                "This node may have lost changes in its restart, and node \(other) may have them. To choose the "
                + "data, send CLUSTER FAILOVER FORCE to a replica, or CLUSTER BUMPEPOCH to this node",
            &core
        )
    }

    // MARK: Without a write quorum

    /// Offers the role if a replica has more data. Otherwise goes on when the replicas have answered, or are late.
    private mutating func resumeUnlessBehind(_ wait: RestartWait, _ handOver: inout HandOver, _ core: inout ClusterCore)
    {
        let (own, members) = (core.position, core.possibleCopies)
        core.ask(members)
        guard own.hasData else { return }
        let isLate = core.now >= wait.deadline(core.configuration)
        let better = members.first { index in
            guard let other = core.survey.position(of: core.nodes[index].id), other.hasData else { return false }
            guard wait.hasLoadedKeys && !wait.hasGoneBack || core.nodes[index].reported.holdsKeys != false else {
                return false
            }
            return wait.isBlank || other.hasMore(than: own)
        }
        // The autopilot would replace a silent replica, so there the first write must not end the wait for it.
        let awaitsSilent = wait.hasGoneBack || lacksChanges || wait.isBlank && core.configuration.autopilot.isOn
        if let better, !isLate || !wait.hasLoadedKeys || awaitsSilent {
            return offerRole(to: better, isOverdue: isLate, &handOver, &core)
        }
        let silent = members.filter {
            core.survey.position(of: core.nodes[$0].id).map { $0.standing == .loading } ?? true
        }
        if awaitsSilent, let other = silent.first {
            if isLate { reportMissingChanges(on: core.nodes[other].id, &handOver, &core) }
            return
        }
        // A replica that is loading will answer. One that is dead may never.
        let isAnyLoading = silent.contains {
            core.survey.position(of: core.nodes[$0].id) != nil && !core.nodes[$0].isFailed
        }
        guard !(isAnyLoading && wait.isBlank), isLate || silent.allSatisfy({ core.nodes[$0].isFailed }) else { return }
        goOn(after: wait, without: silent, &handOver, &core)
    }

    private func offerRole(
        to replica: NodeIndex,
        isOverdue: Bool,
        _ handOver: inout HandOver,
        _ core: inout ClusterCore
    ) {
        if isOverdue {
            handOver.report(
                obstacle:
                    "This node has restarted without its data, and node \(core.nodes[replica].id) has them. "
                    + "To choose the data, send CLUSTER FAILOVER FORCE to that node, or CLUSTER BUMPEPOCH to this one",
                &core
            )
        }
        guard !core.standing.offersRole else { return }
        core.log(
            .notice,
            "Node \(core.nodes[replica].id) has more data than this node has loaded, and should replace it"
        )
        handOver.pauseAndOfferRole(&core)
        core.schedule(.pongBroadcast)
    }

    /// Asks the replicas that were silent after a restart without data, as long as this node has no keys to lose.
    private mutating func awaitLateCopies(_ core: inout ClusterCore) {
        guard !lateCopies.isEmpty else { return }
        let members = core.myself.isVotingPrimary && !core.holdsKeys ? core.possibleCopies : []
        let late = members.filter { lateCopies.contains(core.nodes[$0].id) }
        if core.decidesByMajority { core.ask(late) }
        let answered = late.filter { index in
            guard core.decidesByMajority else {
                return core.nodes[index].bytesReceived != nil && !core.nodes[index].isFailed
            }
            return core.survey.position(of: core.nodes[index].id).map { $0.standing != .loading } ?? false
        }
        if answered.contains(where: {
            core.decidesByMajority ? core.nodes[$0].reported.holdsKeys != false : core.nodes[$0].mayHaveKeys
        }) {
            wait = RestartWait(rule: .protectsCopies, start: core.now, isBlank: true)
            publish(to: &core.standing)
            core.schedule(.healthCheck)
        } else if late.count - answered.count < lateCopies.count {
            lateCopies = late.filter { !answered.contains($0) }.map { core.nodes[$0].id }
            core.schedule(.save)
        }
    }
}

extension ClusterNode {
    /// Redis and Valkey do not tell whether they have keys, but they tell their offset.
    fileprivate var mayHaveKeys: Bool { reported.holdsKeys ?? (replicationOffset > 0) }
}
