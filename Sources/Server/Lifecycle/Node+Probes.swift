// Tells supervisors and load balancers whether the node works. The answers wait for no worker and no partition.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine

extension Node {
    /// Whether every worker has passed through its loop recently. Thread: any.
    package var workersRespond: Bool {
        let earliest = Clock.coarseMonotonicMilliseconds() - configuration.current.watchdogMilliseconds
        return workers.allSatisfy { $0.pulse.last >= earliest }
    }

    /// Whether the data are loaded, a replica is in step with its primary, and the cluster is up. Thread: any.
    package var isReady: Bool {
        let conditions = core.conditions.current
        guard workersRespond, !conditions.isLoading else { return false }
        guard !conditions.isReplica || replication.status.isUpToDate else { return false }
        return cluster == nil || conditions.slotMap?.health == .ok
    }
}
