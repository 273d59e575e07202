// Renews the lease from the `Contacts` in the tables, and checks whether this node may serve clients.

internal import ApusProtocol

extension Lease {
    /// Computes the end of the lease from the contacts, which prove that other primaries have heard from this node, and
    /// asks for new ones in time. Called at every tick, and when this node replaces its primary.
    mutating func renew(_ core: inout ClusterCore) {
        core.raiseLeaseTimeoutIfConfirmed()
        let former = (end: end, isHeld: isHeld(at: core.now))
        let terms = leaseTerms(core)
        if update(terms, at: core.now), let terms {
            let voters = core.nodes.indices.filter { $0 != .myself && core.nodes.isVoter($0) }
            count(voters.compactMap { core.nodes[$0].leaseTimes.contactedAt }, terms, at: core.now)
            publish(to: &core.standing)
            // Ask for one spare contact, so that the lease survives when one or two new voters enlarge the majority.
            let asked = voters.filter { !core.mayHaveLostVote($0) }
            let age = Lease.renewalAge(nodeTimeout: terms.nodeTimeout)
            contacts.request(among: asked, needed: min(terms.contactsNeeded + 1, asked.count), within: age, &core)
        }
        publish(to: &core.standing)
        if end != former.end { core.add(.renewLease(until: end)) }
        if core.holdsLease != former.isHeld || !core.holdsLease { core.schedule(.healthCheck) }
    }

    mutating func renewAtOnce(_ core: inout ClusterCore) {
        countAgain()
        renew(&core)
    }

    /// Shortens the lease before any member learns of a lower timeout, because its promise then ends sooner.
    mutating func nodeTimeoutDidChange(formerLeaseTimeout former: Duration, _ core: inout ClusterCore) {
        core.nodeTimeoutDidChange(formerLeaseTimeout: former)
        renewAtOnce(&core)
        core.nameTimeoutToAll()
    }

    /// A promoted replica counts only from its next answer. If this node asked it only at the next count, a second failover
    /// before that could end the lease.
    mutating func requestFirstContact(with voter: NodeIndex, _ core: inout ClusterCore) {
        guard end != nil, core.nodes.isVoter(voter) else { return }
        contacts.request(among: [voter], needed: 1, &core)
    }

    /// The conditions for this node's lease; nil if this node would need no lease even if it owned slots.
    private func leaseTerms(_ core: ClusterCore) -> Lease.Terms? {
        let ownsSlots = core.myself.isVotingPrimary
        // Without a roll, this node becomes one more voter when it gets a slot.
        let needed =
            core.isVoter
            ? core.nodes.voterCount / 2
            : core.nodes.roll.namesVoters ? core.nodes.quorum : (core.nodes.voterCount + 1) / 2
        guard core.myself.isPrimary, needed > 0, core.configuration.hasLeases else { return nil }
        return Lease.Terms(
            contactsNeeded: needed,
            ownsSlots: ownsSlots,
            nodeTimeout: core.leaseTimeout,
            canSpareContact: !core.nodes.roll.namesVoters && core.nodes.voterCount.isMultiple(of: 2)
        )
    }

    func publish(to standing: inout Standing) { standing.leaseEnd = end }

    mutating func updateHealth(_ core: inout ClusterCore) {
        core.outbox.noteDone(.healthCheck)
        guard core.healthCheck.begin(isPrimary: core.myself.isPrimary, at: core.now) else { return }
        let hasLapsed = takeLapse()
        let findings = HealthCheck.Findings(
            isPrimary: core.myself.isPrimary,
            isCovered: !core.configuration.requiresFullCoverage || areAllSlotsServed(core),
            reachesMajority: Self.reachableVoterCount(core) >= core.nodes.quorum && !hasLapsed,
            holdsLease: core.holdsLease && !core.isYielding && !core.standing.lacksSharedState
        )
        guard core.healthCheck.update(findings, nodeTimeout: core.nodeTimeout, at: core.now) else { return }
        core.log(.warning, "Cluster state changed: \(core.health == .ok ? "ok" : "fail")")
        if let reason = Self.lackOfMajority(core) { core.log(.warning, reason) }
        core.record(core.health == .ok ? .up : .down, .myself)
        core.schedule(.slotMap)
    }

    /// The diagnosis and its remedy; nil if most voters answer.
    static func lackOfMajority(_ core: ClusterCore) -> String? {
        let count = reachableVoterCount(core)
        guard count < min(core.nodes.quorum, core.nodes.voterCount) else { return nil }
        return
            "This node reaches \(count) of \(core.nodes.voterCount) voters, so too few voters are left for an election. "
            + "Bring back the others. If they are gone for good, run `apus cluster recover`"
    }

    private static func reachableVoterCount(_ core: ClusterCore) -> Int {
        core.nodes.indices.count {
            core.nodes.isVoter($0) && core.nodes[$0].flags.isDisjoint(with: [.failed, .suspected])
        }
    }

    private func areAllSlotsServed(_ core: ClusterCore) -> Bool {
        core.slots.assignedCount == slotCount
            && core.nodes.indices.allSatisfy { !core.nodes[$0].isFailed || core.nodes[$0].slots.isEmpty }
    }
}
