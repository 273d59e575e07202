// The recommended settings. `apus init` reads this list, and `apus-reference` writes it for the Helm chart and for Compose.

package struct RecommendedSetting: Sendable {
    /// The clusters that get a setting. The chart tests the same conditions by these names.
    package enum Condition: String, Sendable { case always, twoReplicas, severalShards, tls }

    package let name: String
    package let value: String
    package var condition = Condition.always
    /// The value that `apus init` writes if the condition does not hold; nil leaves the line out.
    var otherwise: String?
    /// Whether only a new cluster gets the setting, because it would change what an existing one does with its data.
    package var isForNewClusters = false
    /// The comment in the file of `apus init`.
    var reason: String?

    /// The databases for job queues.
    static let queues = 8...15

    package static let all: [RecommendedSetting] = [
        .init(name: "cluster-enabled", value: "yes"),
        .init(name: "cluster-autopilot", value: "yes", reason: "The nodes form, heal and balance their cluster."),
        .init(name: "shutdown-on-sigterm", value: "failover", reason: "A primary hands its slots over before it ends."),
        .init(
            name: "cluster-node-timeout",
            value: "3000",
            isForNewClusters: true,
            reason: "A dead primary is replaced after three seconds."
        ),
        .init(
            name: "cluster-voters",
            value: "all",
            condition: .twoReplicas,
            otherwise: "primaries",
            isForNewClusters: true,
            reason: "With two or more replicas, all nodes vote, so that the cluster outlasts two dead primaries."
        ),
        .init(name: "cluster-require-full-coverage", value: "no", reason: "A shard that is down stops no other."),
        .init(
            name: "replica-write-quorum",
            value: "1",
            condition: .twoReplicas,
            otherwise: "0",
            reason: "A reply waits until so many replicas have the write, so that a failover loses none."
        ),
        .init(name: "appendonly", value: "yes"),
        .init(
            name: "single-shard-databases",
            value: queueList,
            condition: .severalShards,
            isForNewClusters: true,
            reason: "Each of these databases is for job queues: it is whole on one shard, and never evicted."
        ),
        .init(name: "noeviction-databases", value: queueList, isForNewClusters: true),
        .init(
            name: "compatible-version",
            value: "8.8",
            isForNewClusters: true,
            reason: "Libraries look at the version: the client-side cache of redis-py refuses one below 7.4."
        ),
        .init(
            name: "rdb-min-version",
            value: "10",
            isForNewClusters: true,
            reason: "Valkey and Redis 7 can load the files. Remove this line if Redis 8 must load expiring hash fields."
        ),
        .init(name: "tls-cluster", value: "yes", condition: .tls),
        .init(name: "tls-replication", value: "yes", condition: .tls),
        .init(
            name: "tls-auto-reload-interval",
            value: "10",
            condition: .tls,
            reason: "A node loads a renewed certificate within so many seconds."
        ),
    ]

    private static let queueList = "\(queues.lowerBound)-\(queues.upperBound)"
}
