// The routing of a cluster with `cluster-allow-cross-slot`, whose clients may know neither slots nor redirections.

internal import ApusProtocol

/// The effect of `cluster-allow-cross-slot` at one moment.
public struct SingleShard: Sendable {
    /// Whether the directive is on.
    public private(set) var isWanted = false
    /// Why the directive has no effect, or would have none; nil if nothing prevents it.
    public private(set) var obstacle: String?
    /// The name by which Sentinel's clients know the cluster; nil if they are not served.
    public private(set) var sentinelName: String?
    /// The only owner of slots, if the directive has effect.
    public private(set) var primary: NodeEndpoint?
    /// Whether every command runs here without further checks, whatever its keys.
    public private(set) var servesAllKeys = false

    /// Whether a command may use keys of several slots.
    public var allowsCrossSlot: Bool { isWanted && obstacle == nil }

    var withoutLease: SingleShard {
        var shard = self
        shard.servesAllKeys = false
        return shard
    }

    init() {}

    init(_ state: ClusterState) {
        (isWanted, obstacle) = (state.configuration.allowsCrossSlot, state.crossSlotObstacle)
        guard allowsCrossSlot else { return }
        let (name, undecided) = (state.configuration.sentinelName, state.handOver.offers.undecidedSlots(state.core))
        sentinelName = name.isEmpty ? nil : name
        primary = state.core.slotOwners.first.map { state.nodes[$0].endpoint }
        servesAllKeys =
            state.health == .ok && state.myself.slots.count == slotCount && undecided.waiting.isEmpty
            && undecided.refused.isEmpty
    }
}

extension SlotMap {
    /// Whether a write gets the error READONLY, after which a client asks Sentinel for the primary again. A client that has
    /// sent READONLY knows clusters, and gets their errors.
    public func refusesAsReadOnly(_ traits: RequestTraits) -> Bool {
        singleShard.sentinelName != nil && traits.contains(.write) && !traits.contains(.readOnlyClient)
            && (!isPrimary || health == .fail)
    }
}
