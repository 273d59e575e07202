// Keeps the placement of a node's data in step with that of its cluster (docs/internals/placement.md).

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusStorage
internal import ApusTransactions
internal import Synchronization

/// Thread: the first worker calls `tend`, and any may read.
package final class PlacementKeeper: Sendable {
    private struct State {
        var report: PlacementReport
        /// The last rule that the cluster has had while it was serving.
        var clusterRule: PlacementRule?
        var hasMisplacedKeys = false
    }

    private let state: Mutex<State>
    /// That of the configuration at the start.
    private let wanted: Placement

    init(_ configuration: Configuration) {
        let usable = DatabaseRanges([0...configuration.databaseCounts.usable - 1]).mask
        wanted = Placement(configuration.singleShardDatabases.mask.intersection(usable))
        state = Mutex(State(report: wanted == .spread ? .initial : .loading(wanted)))
    }

    var report: PlacementReport { state.withLock { $0.report } }
    /// Whether keys of this primary keep it from adopting the rule of the cluster.
    package var hasMisplacedKeys: Bool { state.withLock { $0.hasMisplacedKeys } }

    /// Called at each tick, and when the conditions have changed.
    func tend(_ node: Node, _ executor: Executor) {
        guard let map = executor.core.conditions.current.slotMap, !executor.isStalled, !node.storage.isLoading else {
            return
        }
        adoptRule(of: map, executor)
        followChange(in: map, node)
        let next = nextReport(under: map, executor)
        // The cluster's thread reads the report when it wakes up.
        if state.withLock({ exchange(&$0.report, with: next) }) != next { node.cluster?.tell { _ in } }
    }

    private func nextReport(under map: SlotMap, _ executor: Executor) -> PlacementReport {
        let (own, present) = (executor.placementRule, report)
        // After a reset, the node may found a new cluster.
        if map.hasLeftCluster, !map.hasSlots, own == .initial, wanted != .spread { return .proposal(wanted) }
        guard own == .initial, map.placementRule?.placement != .spread else { return .rule(own) }
        guard case .loading = present else {
            return if case .rule = present { .rule(own) } else { present }
        }
        var next = present
        _ = executor.tryWithPartitions(executor.core.partitions.all) {
            next = executor.call.keyspaces.allSatisfy { $0.totalCount == 0 } ? .proposal(wanted) : .rule(own)
        }
        return next
    }

    /// A replica gets the rule from its primary, and a new primary with its first slots.
    private func adoptRule(of map: SlotMap, _ executor: Executor) {
        let own = executor.placementRule
        guard let rule = map.placementRule ?? (map.hasLeftCluster ? .initial : nil), rule != own, map.isPrimary,
            map.hasSlots ? rule > own : own != .initial || map.openSlots != OpenSlots()
        else { return state.withLock { $0.hasMisplacedKeys = false } }
        var locks = LockSet()
        locks.wholeDatabases = rule.placement.difference(from: own.placement)
        _ = executor.tryWithPartitions(executor.core.partitions.all) {
            let shard = ShardAccess(executor)
            guard executor.placementRule == own, !executor.core.transactions.isLocked(locks),
                !executor.areKeysInTransit,
                !map.hasSlots || shard.authorityRefusal == nil, shard.postponement(ofAdmitted: [], writes: true) == nil
            else { return }
            let hasFailed = (try? executor.place(by: rule)) == nil
            state.withLock { $0.hasMisplacedKeys = hasFailed }
        }
    }

    /// A change of the running cluster reaches the configuration as CONFIG SET would. So only an old file is a finding.
    private func followChange(in map: SlotMap, _ node: Node) {
        guard map.health == .ok, let rule = map.placementRule,
            let former = state.withLock({ exchange(&$0.clusterRule, with: rule) }), former < rule
        else { return }
        node.configuration.withLock { $0.singleShardDatabases = DatabaseRanges(rule.placement.databases) }
    }
}
