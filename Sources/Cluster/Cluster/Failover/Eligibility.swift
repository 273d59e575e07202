// Tells whether a replica has the data to replace its primary, so that no acknowledged write is lost.
//
// With a `replica-write-quorum` of N, a write is acknowledged when N replicas have it. So a replica has every
// acknowledged write if fewer than N other nodes of the shard may be ahead of it. Nodes of Apus compare positions.
//
// If some members cannot decide by a majority, only offsets are known. They can be compared only in the history of the
// present primary. So a replica that has got another primary announces the offset 0, and is no candidate, until it has
// synchronized.

struct Eligibility: Sendable {
    /// The least offset that a member has announced since it is a primary; nil for a replica.
    var leastOffsetAsPrimary = PerMember<UInt64?>(initially: nil)
    /// When a replica last reported that its primary is dead.
    private var primaryFailureReportedAt = PerMember<Instant?>(initially: nil)

    mutating func adopt(_ header: BusHeader, from member: NodeIndex, at now: Instant) {
        leastOffsetAsPrimary[member] =
            header.replicaOf == nil ? min(header.replicationOffset, leastOffsetAsPrimary[member] ?? .max) : nil
        if header.flags.contains(.primaryFailed) { primaryFailureReportedAt[member] = now }
    }

    mutating func remove(_ member: NodeIndex) {
        leastOffsetAsPrimary.remove(member)
        primaryFailureReportedAt.remove(member)
    }

    // MARK: By positions

    /// Whether this replica has all writes that its dead or yielding primary has acknowledged. Asks the other nodes.
    func hasAllAcknowledgedWrites(of primary: NodeIndex, _ core: inout ClusterCore) -> Bool {
        let (own, yields) = (core.position, core.nodes[primary].yields && !core.nodes[primary].isReplaced)
        guard core.configuration.replicaWriteQuorum > 0 else {
            return !yields || hasBestCopy(replacing: primary, &core)
        }
        if hasProof(core) { return true }
        let others = witnesses(core).filter { !core.nodes[$0].isReplaced } + (yields ? [primary] : [])
        core.ask(others)
        // More nodes have failed than the quorum allows. If all that exist have answered, no better copy can appear.
        guard yields || core.nodes[primary].isReplaced, own.hasData,
            core.survey.superiors(among: others.map { core.nodes[$0].id }, to: own).isEmpty
        else { return false }
        return own.standing == .intact
            || core.survey.position(of: core.nodes[primary].id).map(own.isAhead(of:)) ?? !yields
    }

    /// Whether this replica wins only as the best copy that is left, and the files of the primary are gone. With these
    /// files, persistence decides what is lost, and a graceful restart loses nothing.
    func exceedsQuorum(replacing primary: NodeIndex, _ core: ClusterCore) -> Bool {
        core.configuration.replicaWriteQuorum > 0 && !hasProof(core)
            && (core.nodes[primary].isReplaced || core.holdsKeys && core.nodes[primary].reported.holdsKeys == false)
    }

    /// Whether too few other nodes may be ahead of this replica to have acknowledged a write that it lacks.
    private func hasProof(_ core: ClusterCore) -> Bool {
        let doubts = core.survey.doubts(among: witnesses(core).map { core.nodes[$0].id }, about: core.position)
        return core.position.standing == .intact && doubts.count < core.configuration.replicaWriteQuorum
    }

    private func witnesses(_ core: ClusterCore) -> [NodeIndex] {
        core.shardMembers.filter { core.nodes[$0].succession.coverage != .complete }
    }

    /// Whether this replica should take the role that its primary offers after a restart.
    private func hasBestCopy(replacing primary: NodeIndex, _ core: inout ClusterCore) -> Bool {
        let (own, others) = (core.position, core.possibleCopies + [primary])
        core.ask(others)
        let areKeysLoaded = core.nodes[primary].reported.holdsKeys != false
        // Without keys, a replica is better only if it has seen the deletion of those that the primary has loaded.
        guard own.hasData, core.holdsKeys || areKeysLoaded && own.standing == .intact,
            core.nodes[primary].isFailed || core.survey.position(of: core.nodes[primary].id) != nil
        else { return false }
        return others.allSatisfy { index in
            guard let other = core.survey.position(of: core.nodes[index].id) else {
                return core.nodes[index].isFailed || !core.survey.isNew(at: core.now)
            }
            let isCandidate = index == primary || !core.nodes[index].flags.contains(.noFailover)
            return
                !(isCandidate && other.hasMore(than: own)
                && (areKeysLoaded || core.nodes[index].reported.holdsKeys != false))
        }
    }

    // MARK: By offsets

    /// Whether this replica has all changes that its dead primary has confirmed to clients. Asks the other replicas for
    /// their offsets if that is not known yet.
    func hasAllConfirmedChanges(of primary: NodeIndex, _ core: inout ClusterCore) -> Bool {
        guard core.configuration.replicaWriteQuorum > 0 else { return true }
        // Earlier primaries have acknowledged writes, too. The replicas that confirmed these may announce 0 now.
        guard core.replicationOffset >= leastOffsetAsPrimary[primary] ?? 0 else { return false }
        let others = core.nodes.replicas(of: primary).filter { $0 != .myself }
        // A replica's offset counts only if the replica sent it after it knew that the primary was dead. By that time,
        // a primary that uses a `Lease` has lost it, and acknowledges no more writes.
        let failedAt = core.nodes[primary].failedAt ?? core.now
        let silent = others.filter { primaryFailureReportedAt[$0].map { $0 < failedAt } ?? true }
        let ahead = others.count { !silent.contains($0) && core.nodes[$0].replicationOffset > core.replicationOffset }
        guard silent.count + ahead >= core.configuration.replicaWriteQuorum else { return true }
        for index in silent {
            if let link = core.nodes[index].outbound { core.sendHeartbeat(.ping, on: link) }
        }
        return false
    }
}
