// A node that was away may have users that the cluster has deleted since. So it serves no client until a member has
// compared the shared entries with it. A node that the cluster has forgotten must join again first.

struct Reentry: Sendable {
    /// Whether the shared users here may be older than those of the members.
    private var lacksSharedState = false
    /// Whether most members that answer have removed this node.
    private(set) var isForgotten = false
    /// Whether CLUSTER RESET has taken this node out of a cluster in this run.
    private var hasLeft = false
    /// Whether a member has taken this node for a member, in this run or by nodes.conf.
    private(set) var hasKnownThisNode = PerMember(initially: false)
    /// Whether a member has answered this process as a member. The answer to an anonymous probe does not count.
    private(set) var hasAcceptedThisRun = PerMember(initially: false)

    func publish(to standing: inout Standing) { standing.lacksSharedState = lacksSharedState }

    /// Records a start from nodes.conf. The tables must have its contents.
    mutating func noteStart(_ core: inout ClusterCore) {
        for index in core.nodes.indices { hasKnownThisNode[index] = true }
        lacksSharedState = core.configuration.isBusAuthenticated && core.hasOtherMembers
        publish(to: &core.standing)
    }

    mutating func remove(_ member: NodeIndex) {
        hasKnownThisNode.remove(member)
        hasAcceptedThisRun.remove(member)
    }

    /// Called before a reset removes the members.
    mutating func willReset(_ core: ClusterCore) { if core.hasOtherMembers { hasLeft = true } }

    /// Whether this node has left a cluster, and has neither joined nor founded another.
    func isOutsideAnyCluster(_ core: ClusterCore) -> Bool {
        (hasLeft || core.autopilotRecord.hasLeft) && !core.hasOtherMembers && core.myself.slots.isEmpty
    }

    mutating func reset(_ core: inout ClusterCore) {
        isForgotten = false
        lacksSharedState = false
        publish(to: &core.standing)
    }

    /// Called at every tick.
    mutating func tick(_ core: inout ClusterCore) {
        if isForgotten {
            checkIfForgotten(&core)
            if core.tickCount % 10 == 0 { for index in membersWithoutThisNode(core) { core.ping(index) } }
        }
        guard lacksSharedState, !needsMembers(core) else { return }
        if !core.hasOtherMembers || core.healthCheck.hasListenedSinceStart(at: core.now) {
            noteSharedStateIsCurrent(&core)
        }
    }

    /// Records that a member has addressed this node by its id.
    mutating func noteRecognition(by member: NodeIndex) { hasKnownThisNode[member] = true }

    /// Applies a PONG on the link to a member.
    mutating func noteRegard(of index: NodeIndex, in header: BusHeader, on id: LinkID, _ core: inout ClusterCore) {
        if core.links[id].hasAnswered {
            hasKnownThisNode[index] = true
            hasAcceptedThisRun[index] = true
            // An older version gives no recollection.
            if header.membership?.run == nil { noteSharedStateIsCurrent(&core) }
        }
        if isForgotten || !core.links[id].hasAnswered && hasKnownThisNode[index] { checkIfForgotten(&core) }
    }

    mutating func noteSharedStateIsCurrent(_ core: inout ClusterCore) {
        guard lacksSharedState, !isForgotten else { return }
        lacksSharedState = false
        publish(to: &core.standing)
        core.schedule(.healthCheck)
    }

    /// Whether this node depends on others. The only voter of a cluster serves clients also while all others are down.
    private func needsMembers(_ core: ClusterCore) -> Bool {
        core.configuration.isBusAuthenticated && core.hasOtherMembers && !(core.isVoter && core.nodes.voterCount == 1)
    }

    /// The members that have known this node, and answer it as a stranger now.
    private func membersWithoutThisNode(_ core: ClusterCore) -> [NodeIndex] {
        core.nodes.indices.filter { index in
            guard hasKnownThisNode[index], let link = core.nodes[index].outbound else { return false }
            return core.links[link].answeredPing != nil && !core.links[link].hasAnswered
        }
    }

    private mutating func checkIfForgotten(_ core: inout ClusterCore) {
        let strangers = membersWithoutThisNode(core)
        let friendCount = core.nodes.indices.count {
            core.nodes[$0].outbound.map { core.links[$0].hasAnswered } ?? false
        }
        let isForgottenNow = needsMembers(core) && (strangers.count > friendCount || isForgotten && friendCount == 0)
        // The shard has done without this copy, which must not hold up an election when it joins again. A single
        // stranger may be a primary that has gone back in time.
        if isForgottenNow, strangers.count > 1, core.myself.isReplica, !core.replication.isLoadingFiles {
            core.replication.noteNewPrimary(at: CopyPosition(standing: .empty), upToDateAt: nil)
        }
        guard isForgottenNow != isForgotten else { return }
        core.log(
            core.autopilotRecord.hasLeft ? .verbose : isForgottenNow ? .warning : .notice,
            isForgottenNow
                ? "The cluster has forgotten this node. It serves no client until it has joined again"
                : "The members know this node again"
        )
        isForgotten = isForgottenNow
        lacksSharedState = true
        publish(to: &core.standing)
        for index in core.nodes.indices { core.nodes[index].hasRecollected = false }
        core.schedule([.healthCheck, .slotMap])
    }
}
