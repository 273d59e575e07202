// Tells supervisors and load balancers whether the node works. The answers wait for no worker and no partition.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

extension Node {
    /// Whether every worker has passed through its loop recently. Thread: any.
    package var workersRespond: Bool {
        let earliest = Clock.coarseMonotonicMilliseconds() - configuration.current.watchdogMilliseconds
        return workers.allSatisfy { $0.pulse.last >= earliest }
    }

    /// Whether the node serves clients and has taken its place, so that the next node may be stopped. Thread: any.
    package var isReady: Bool {
        let conditions = core.conditions.current
        guard workersRespond, !conditions.isLoading, !isLeaving else { return false }
        // A replica writes its append-only file anew after a full synchronization, and cannot be stopped meanwhile.
        guard storage.appendOnlyFile.status.withLock({ !$0.isOn || $0.hasBase }) else { return false }
        guard !conditions.isReplica || replication.status.isUpToDate else { return false }
        // The cluster's thread may be waiting for this disk, and then renews none of its answers.
        guard lifecycle.diskWaits.milliseconds(for: .nodesFile) < configuration.current.watchdogMilliseconds else {
            return false
        }
        return cluster.map { $0.isReady.load(ordering: .relaxed) && conditions.slotMap?.health == .ok } ?? true
    }

    /// Whether this node belongs to the side that leads, and takes clients that write. A failover within a cluster does
    /// not change the answer, because the clients of its gateway stay connected. Thread: any.
    package var isWritable: Bool {
        let conditions = core.conditions.current
        guard workersRespond, !conditions.isLoading, !isLeaving else { return false }
        guard !conditions.standby.isOn, standby.withLock({ $0 })?.leads != false else { return false }
        // Outside a cluster, a replica forwards no write. A node that knows no owner has not joined its side yet.
        guard core.isClusterEnabled else { return !conditions.isReplica }
        return conditions.slotMap.map { map in !map.isForgotten && (0..<slotCount).contains { map.owner(of: $0) != nil }
        }
            == true
    }
}
