// The directives for a cluster of one shard, whose clients need not know about clusters.

public struct SingleShardOptions: Equatable, Sendable {
    public var allowsCrossSlot = false
    public var sentinelName = "mymaster"
}

extension Directive {
    static let singleShard: [Directive] = [
        Directive("cluster-allow-cross-slot", \.singleShard.allowsCrossSlot, .boolean)
            .meaning("Keeps the cluster at one shard, and lets commands use keys of several slots."),
        Directive("cluster-sentinel-name", \.singleShard.sentinelName, .sentinelName)
            .meaning(
                "The name by which Sentinel's clients find a cluster with `cluster-allow-cross-slot`; empty means none."
            ),
    ]
}
