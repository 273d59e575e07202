// Does for a cluster of one shard what Sentinel does after a failover: it publishes `+switch-master`, and disconnects the
// clients of the former primary, so that they ask for the new one.

internal import ApusCluster
internal import ApusCommands
internal import ApusEngine

/// Thread: the cluster's.
struct SingleShardWatch {
    /// The last known primary. It outlasts the moment between two primaries in which the slots have no owner.
    private var primary: NodeEndpoint?
    private var wasServing = false
    private var loggedObstacle: String?

    /// Called after `map` was published.
    mutating func follow(_ map: SlotMap, on node: Node) {
        let shard = map.singleShard
        let obstacle = shard.isWanted ? shard.obstacle : nil
        if obstacle != exchange(&loggedObstacle, with: obstacle), let obstacle {
            node.log.warning("cluster-allow-cross-slot has no effect: \(obstacle)")
        }
        guard let name = shard.sentinelName else { return (primary, wasServing) = (nil, false) }

        if let new = shard.primary, let old = exchange(&primary, with: new), old.id != new.id {
            node.core.deliver(to: "+switch-master") { client in
                let (from, to) = (
                    old.sentinelAddress(map.preferredEndpoint, for: client),
                    new.sentinelAddress(map.preferredEndpoint, for: client)
                )
                return "\(name) \(from.host) \(from.port) \(to.host) \(to.port)"
            }
        }
        let isServing = map.hasSlots && map.health == .ok
        guard exchange(&wasServing, with: isServing), !isServing else { return }
        // Messages reach all members, so subscribers need another node only if this one is cut off.
        node.onAllWorkers { $0.disconnectApplications(includingSubscribers: map.isPrimary) }
    }
}

extension Worker {
    /// Closes the connections that may use this node as the primary. Those of tools stay, which may be watching the
    /// failover: their last command was about the cluster or the server.
    fileprivate func disconnectApplications(includingSubscribers: Bool) {
        let applications = clients.all.filter { client in
            guard case .ordinary = client.role, client.peer != .inProcess, let last = client.lastCommand else {
                return false
            }
            return client.isSubscriber ? includingSubscribers : last.group != .cluster && last.group != .server
        }
        for client in applications {
            if client.isReady { flush(client) }  // Its replies may be waiting for the end of the turn.
            close(client)
        }
    }
}
