// The channels of Sentinel's events. Clients take a message there for the word of the cluster, and change their primary.
// So while the nodes stand in for Sentinel, only a node itself may publish there.

internal import ApusCluster
internal import ApusProtocol

public enum SentinelChannels {
    public static let switchPrimary = "+switch-master"

    /// Apus sends only the first of these events, but clients act on others, too.
    ///
    /// - Source: the events of Redis's and Valkey's Sentinel.
    private static let names = Set(
        """
        +switch-master +switch-primary +reset-master +monitor -monitor +set +sdown -sdown +odown -odown +reboot \
        +tilt -tilt +slave +replica +sentinel -dup-sentinel +sentinel-address-switch +sentinel-address-update \
        +sentinel-invalid-addr +role-change -role-change +convert-to-slave +fix-slave-config +config-update-from \
        +new-epoch +try-failover +vote-for-leader +elected-leader +selected-slave +promoted-slave \
        +failover-state-select-slave +failover-state-send-slaveof-noone +failover-state-wait-promotion \
        +failover-state-reconf-slaves +slave-reconf-sent +slave-reconf-inprog +slave-reconf-done +replica-reconf-done \
        +slave-reconf-sent-be -slave-reconf-sent-timeout +failover-end +failover-end-for-timeout \
        -failover-abort-not-elected -failover-abort-no-good-slave -failover-abort-slave-timeout \
        -script-child +script-child -script-error -script-timeout
        """.split(separator: " ").map { Array($0.utf8) }
    )

    static func contains(_ channel: Bytes) -> Bool { hasSign(channel) && names.contains(channel.array) }

    /// Whether a channel or pattern begins like the name of an event.
    fileprivate static func hasSign(_ name: Bytes) -> Bool {
        !name.isEmpty && (name[0] == UInt8(ascii: "+") || name[0] == UInt8(ascii: "-"))
    }

    fileprivate static func contains(matchOf pattern: Bytes) -> Bool {
        names.contains { name in name.withBytes { globMatches(pattern, $0) } }
    }
}

extension Core {
    /// Whether clients and other nodes must not publish on `channel`. Thread: any.
    func reserves(_ channel: Bytes) -> Bool {
        isClusterEnabled && SentinelChannels.contains(channel)
            && conditions.current.slotMap?.singleShard.sentinelName != nil
    }
}

extension Session {
    /// Whether all subscriptions of this subscriber are for Sentinel's events.
    ///
    /// - Parameter countsBroadPatterns: whether a pattern such as `*` counts, which also matches other channels.
    public final func listensOnlyToSentinel(countsBroadPatterns: Bool) -> Bool {
        guard let subscriptions, subscriptions.shardChannels.count == 0 else { return false }
        return subscriptions.channels.names.allSatisfy { $0.withBytes { SentinelChannels.contains($0) } }
            && subscriptions.patterns.names.allSatisfy { name in
                name.withBytes {
                    SentinelChannels.contains(matchOf: $0) && (countsBroadPatterns || SentinelChannels.hasSign($0))
                }
            }
    }
}
