// Makes a worker compare its shard channels with each slot map only once (`Broker.endLostSubscriptions`).

internal import ApusCluster

/// Thread: the worker's.
struct ShardChannelCheck {
    private var checkedMap: SlotMap?

    /// Returns false if the last check was for the same map.
    mutating func begin(for map: SlotMap) -> Bool {
        guard map !== checkedMap else { return false }
        checkedMap = map
        return true
    }
}
