// Gives `RecoveryWatch` the facts of its node, and puts a lowered write quorum into force.

internal import ApusArchiver
internal import ApusCluster
internal import ApusConfiguration
internal import ApusCoordination
internal import ApusEngine
internal import ApusKeyspace
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

/// Thread: the cluster's.
struct RecoveryKeeper {
    private var watch: RecoveryWatch
    /// The last lowered quorum that the workers were told.
    private var loweredQuorum: Int?

    /// Must run before the node loads its files.
    init(_ state: inout ClusterState, on node: Node, _ configuration: Configuration, at now: Instant) {
        watch = RecoveryWatch(of: state.myself.id, logicalTime: Self.pastTime(on: node))
        // A node without persistence and without an archive is meant to restart empty.
        guard configuration.keepsEachChange || !configuration.savePoints.isEmpty,
            !state.nodes[state.myself.replicaOf ?? .myself].slots.isEmpty,
            node.storage.timeOfFiles(configuration) == nil
                || StrayFiles(configuration, node.storage.readingRules(configuration), node.log).lacksSyncedChanges
        else { return }
        state.record(watch.blankStart, at: now)
    }

    func isBlank(_ state: borrowing ClusterState) -> Bool { watch.isBlank(in: state.sharedTable) }

    /// - Parameter hasCopiedPrimary: whether this replica has all data of its present primary.
    mutating func tick(
        _ state: inout ClusterState,
        on node: Node,
        _ configuration: Configuration,
        hasCopiedPrimary: @autoclosure () -> Bool,
        at now: Instant
    ) {
        if !watch.isFor(state.myself.id) {
            watch = RecoveryWatch(of: state.myself.id, logicalTime: Self.pastTime(on: node))
        }
        endLossesOfStandby(&state, on: node, at: now)
        guard loweredQuorum != nil || watch.hasWork(in: state.sharedTable) else { return }
        // The quorum rises only after the record has changed, so that no restart lowers it again.
        publish(state.sharedTable.loweredQuorum(of: state.myself.id), on: node)
        let (journal, slots) = (RecoveryJournal(configuration.recovery) ?? RecoveryJournal(), state.myself.slots)
        var facts = RecoveryWatch.Facts(
            !state.myself.isPrimary
                ? .replica(hasCopiedPrimary: hasCopiedPrimary())
                : slots.isEmpty ? .spare : state.core.health == .ok ? .serving(slots) : .waiting
        )
        (facts.recoveringSlots, facts.hasLateCopies) = (
            journal.slots.subtracting(journal.partialSlots), state.hasLateCopies
        )
        facts.expectsFiles = configuration.keepsEachChange || state.hadChangesBeforeRestart
        facts.configuredQuorum = configuration.configuredWriteQuorum
        facts.followerCount = node.replication.quorumCandidates.count
        (facts.logicalTime, facts.unixMilliseconds) = (Self.pastTime(on: node), Clock.unixMilliseconds())
        let changes = watch.changes(to: state.sharedTable, facts)
        guard !changes.isEmpty else { return }
        state.record(changes, at: now)
        for (key, value) in changes where value.flatMap({ DataLoss(name: key.name, value: $0) }) != nil {
            node.log.warning(
                "This shard has restarted without its data, or with a part of them. `apus cluster recover` brings "
                    + "the keys back from the archive or a backup"
            )
        }
    }

    /// A standby copies its source again after a loss. A later recovery would bring deleted keys back.
    private func endLossesOfStandby(_ state: inout ClusterState, on node: Node, at now: Instant) {
        guard state.myself.isPrimary, case let losses = node.sharedState.dataLosses.withLock({ $0 }), !losses.isEmpty,
            [.copying, .following].contains(node.core.conditions.current.standby.role)
        else { return }
        let own = losses.filter { $0.slots.overlaps(state.myself.slots) && state.sharedTable[$0.key]?.value != nil }
        if !own.isEmpty { state.record(Dictionary(own.map { ($0.key, nil) }) { $1 }, at: now) }
    }

    /// The node may begin to serve within the present step of the clock.
    private static func pastTime(on node: Node) -> Int64 { node.archiver.clock.time() - LogicalClock.step }

    private mutating func publish(_ quorum: Int?, on node: Node) {
        guard exchange(&loweredQuorum, with: quorum) != quorum else { return }
        node.log.warning(
            quorum.map { "The write quorum is lowered to \($0) until this primary has its replicas again" }
                ?? "The write quorum is that of replica-write-quorum again"
        )
        node.core.post(
            .perform { executor in
                executor.withPartitions(node.core.partitions.all) {
                    node.configuration.withLock { $0.loweredWriteQuorum = quorum }
                    node.apply(node.configuration.current, executor)
                }
                node.onAllWorkers { $0.configurationDidChange($0.node.configuration.current) }
            },
            to: 0
        )
    }
}

extension Configuration {
    fileprivate var keepsEachChange: Bool { isAppendOnly || !archive.url.isEmpty }
}
