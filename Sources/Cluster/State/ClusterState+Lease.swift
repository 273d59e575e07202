// The lease: a primary that is cut off from the majority refuses its clients before an automatic failover can replace
// it.

extension ClusterState {
    /// Whether the lease lets this node serve clients.
    var holdsLease: Bool { lease.isHeld(at: now) }

    /// Computes the end of the lease from the contacts, which prove that other primaries have heard from this node, and
    /// asks for new ones in time. Called at every tick, and when this node replaces its primary.
    mutating func renewLease() {
        let former = lease
        let terms = leaseTerms
        if lease.update(terms, at: now), let terms {
            let voters = nodes.indices.filter { $0 != .myself && nodes.isVoter($0) }
            lease.count(voters.compactMap { nodes[$0].contactedAt }, terms, at: now)
            // Ask for one spare contact, so that the lease survives when one or two new voters enlarge the majority.
            let asked = voters.filter { !mayHaveLostVote($0) }
            requestContacts(among: asked, needed: min(terms.contactsNeeded + 1, asked.count))
        }
        if lease.end != former.end { add(.renewLease(until: lease.end)) }
        if holdsLease != former.isHeld(at: now) || !holdsLease { deferred.healthCheck = true }
    }

    /// The conditions for this node's lease; nil if this node would need no lease even if it owned slots.
    private var leaseTerms: Lease.Terms? {
        let ownsSlots = myself.isVotingPrimary
        // Without a roll, this node becomes one more voter when it gets a slot.
        let needed = isVoter ? nodes.voterCount / 2 : nodes.roll.namesVoters ? nodes.quorum : (nodes.voterCount + 1) / 2
        guard myself.isPrimary, needed > 0, configuration.hasLeases else { return nil }
        return Lease.Terms(contactsNeeded: needed, ownsSlots: ownsSlots, nodeTimeout: configuration.nodeTimeout)
    }
}
