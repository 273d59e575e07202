// Does for a cluster of one shard what Sentinel does: it watches the replicas, publishes `+switch-master` after a failover,
// and disconnects the applications, so that they ask for the new primary and its replicas.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusSystem

/// Thread: the cluster's.
struct SingleShardWatch {
    /// The last known primary. It outlasts the moment between two primaries in which the slots have no owner.
    private var primary: NodeEndpoint?
    private var wasServing = false
    private var loggedObstacle: String?
    /// Since when this replica has not got the changes of its primary, in steady milliseconds.
    private var linkDownSince: Int64?

    /// Called after `map` was published.
    mutating func follow(_ map: SlotMap, on node: Node) {
        let shard = map.singleShard
        let obstacle = shard.isWanted ? shard.obstacle : nil
        if obstacle != exchange(&loggedObstacle, with: obstacle), let obstacle {
            node.log.warning("cluster-allow-cross-slot has no effect: \(obstacle)")
        }
        guard let name = shard.sentinelName else { return (primary, wasServing) = (nil, false) }

        let isServing = map.hasSlots && map.health == .ok
        let hasStopped = exchange(&wasServing, with: isServing) && !isServing
        if let new = shard.primary, let old = exchange(&primary, with: new), old.id != new.id {
            node.core.deliver(to: SentinelChannels.switchPrimary) { client in
                let (from, to) = (
                    old.sentinelAddress(map.preferredEndpoint, for: client),
                    new.sentinelAddress(map.preferredEndpoint, for: client)
                )
                return "\(name) \(from.host) \(from.port) \(to.host) \(to.port)"
            }
            // A subscriber of `*` on the former primary may also wait for events about keys, which it would miss.
            let spared: SparedSubscribers = old.id == map.ownID ? .ofSentinelOnly : .ofSentinel
            node.onAllWorkers { $0.disconnectApplications(sparing: spared) }
        } else if hasStopped {
            // A primary that is cut off will not hear of its successor.
            node.onAllWorkers { $0.disconnectApplications(sparing: map.isPrimary ? .nobody : .ofSentinel) }
        }
    }

    /// Tells all members how this replica follows its primary. Called at every tick.
    mutating func shareStatus(of node: Node, in state: inout ClusterState, _ configuration: Configuration) {
        guard configuration.singleShard.allowsCrossSlot, state.myself.isReplica else { return linkDownSince = nil }
        let now = Clock.steadyMilliseconds()
        linkDownSince = node.replication.status.isUpToDate ? nil : linkDownSince ?? now
        state.shareStatus(
            linkDownTime: linkDownSince.map { .milliseconds(now - $0) },
            isAnnounced: configuration.isReplicaAnnounced
        )
    }
}

/// The subscribers that stay connected. A real Sentinel is another process, so its own clients stay.
private enum SparedSubscribers {
    case nobody
    /// Those that can get nothing but Sentinel's events.
    case ofSentinelOnly
    /// Also those with a pattern such as `*`.
    case ofSentinel
}

extension Worker {
    /// A connection that is younger and has sent nothing may belong to a tool, or may already follow the new roles.
    private static let greetingMilliseconds: Int64 = 100

    /// Closes the connections that may rely on the role of this node. Those of tools stay, which may be watching the
    /// failover: their last command was about the cluster or the server.
    fileprivate func disconnectApplications(sparing spared: SparedSubscribers) {
        let applications = clients.all.filter { client in
            guard case .ordinary = client.role, client.peer != .inProcess else { return false }
            guard !client.isSubscriber else {
                return spared == .nobody || !client.listensOnlyToSentinel(countsBroadPatterns: spared == .ofSentinel)
            }
            guard let last = client.lastCommand else {
                return executor.now - client.createdAt >= Self.greetingMilliseconds
            }
            guard last.group == .server else { return last.group != .cluster }
            // Applications check their connections with ROLE or INFO.
            return last.usesData || last.name == "role" || client.changeOffset > 0
        }
        for client in applications {
            flush(client)  // Its replies and messages may be waiting for the end of the turn.
            close(client)
        }
    }
}
