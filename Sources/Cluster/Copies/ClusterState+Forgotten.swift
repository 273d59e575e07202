// A node that was away may have users that the cluster has deleted since. So it serves no client until a member has
// compared the shared entries with it. A node that the cluster has forgotten must join again first.

extension ClusterState {
    /// Whether the members have removed this node, so that its shared users may be outdated.
    public var isForgotten: Bool { reentry.isForgotten }

    /// Applies a PONG on the link to a member.
    mutating func noteRegard(of index: NodeIndex, in header: BusHeader, on id: LinkID) {
        if links[id].hasAnswered {
            nodes[index].hasKnownThisNode = true
            // An older version gives no recollection.
            if header.membership?.run == nil { noteSharedStateIsCurrent() }
        }
        if reentry.isForgotten || !links[id].hasAnswered && nodes[index].hasKnownThisNode { checkIfForgotten() }
    }

    mutating func noteSharedStateIsCurrent() {
        guard reentry.lacksSharedState, !reentry.isForgotten else { return }
        (reentry.lacksSharedState, deferred.healthCheck) = (false, true)
    }

    /// Called at every tick.
    mutating func watchMembership() {
        if reentry.isForgotten {
            checkIfForgotten()
            if tickCount % 10 == 0 { for index in membersWithoutThisNode { ping(index) } }
        }
        guard reentry.lacksSharedState, !needsMembers else { return }
        if !hasOtherMembers || healthCheck.hasListenedSinceStart(at: now) { noteSharedStateIsCurrent() }
    }

    /// Whether this node depends on others. The only voter of a cluster serves clients also while all others are down.
    private var needsMembers: Bool {
        configuration.isBusAuthenticated && hasOtherMembers && !(isVoter && nodes.voterCount == 1)
    }

    /// The members that have known this node, and answer it as a stranger now.
    private var membersWithoutThisNode: [NodeIndex] {
        nodes.indices.filter { index in
            guard nodes[index].hasKnownThisNode, let link = nodes[index].outbound else { return false }
            return links[link].answeredPing != nil && !links[link].hasAnswered
        }
    }

    private mutating func checkIfForgotten() {
        let strangers = membersWithoutThisNode
        let friendCount = nodes.indices.count { nodes[$0].outbound.map { links[$0].hasAnswered } ?? false }
        let isForgotten = needsMembers && (strangers.count > friendCount || reentry.isForgotten && friendCount == 0)
        // The shard has done without this copy, which must not hold up an election when it joins again. A single
        // stranger may be a primary that has gone back in time.
        if isForgotten, strangers.count > 1, myself.isReplica, !replication.isLoadingFiles {
            replication.noteNewPrimary(at: DataPosition(standing: .empty), upToDateAt: nil)
        }
        guard isForgotten != reentry.isForgotten else { return }
        log(
            isForgotten ? .warning : .notice,
            isForgotten
                ? "The cluster has forgotten this node. It serves no client until it has joined again"
                : "The members know this node again"
        )
        (reentry.isForgotten, reentry.lacksSharedState) = (isForgotten, true)
        for index in nodes.indices { nodes[index].hasRecollected = false }
        (deferred.healthCheck, deferred.slotMap) = (true, true)
    }
}
