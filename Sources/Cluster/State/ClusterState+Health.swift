// Checks whether this node may serve clients.

import ApusProtocol

extension ClusterState {
    /// The cluster state that CLUSTER INFO shows.
    public var health: ClusterHealth { healthCheck.health }

    /// Whether this node would run a client's command on one of its own slots.
    public func servesClients(at now: Instant) -> Bool {
        myself.isVotingPrimary && health == .ok && lease.isHeld(at: now)
    }

    mutating func updateHealth() {
        deferred.healthCheck = false
        guard healthCheck.begin(isPrimary: myself.isPrimary, at: now) else { return }
        let reachable = nodes.indices.count {
            nodes.isVoter($0) && nodes[$0].flags.isDisjoint(with: [.failed, .suspected])
        }
        let hasLapsed = lease.takeLapse()
        let findings = HealthCheck.Findings(
            isPrimary: myself.isPrimary,
            isCovered: !configuration.requiresFullCoverage || areAllSlotsServed,
            reachesMajority: reachable >= nodes.quorum && !hasLapsed,
            holdsLease: holdsLease && !isYielding && !reentry.lacksSharedState
        )
        let hasChanged = healthCheck.update(findings, nodeTimeout: configuration.nodeTimeout, at: now)
        if health == .ok, myself.isVotingPrimary { reentry.start?.hasServed = true }
        guard hasChanged else { return }
        log(.warning, "Cluster state changed: \(health == .ok ? "ok" : "fail")")
        record(health == .ok ? .up : .down, .myself)
        deferred.slotMap = true
    }

    private var areAllSlotsServed: Bool {
        slots.assignedCount == slotCount && nodes.indices.allSatisfy { !nodes[$0].isFailed || nodes[$0].slots.isEmpty }
    }
}
