// Lets a node check the record of its own shard. Each shard does so alone, because the others may be lost.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusServer
internal import ApusStorage
internal import ApusSystem

/// Thread: the standby's.
final class RoleWatch {
    enum Verdict {
        case mayGoOn
        /// The archive names another leader, and the node cannot log that yet, or has no slots for which it could.
        case mustHoldWrites
    }

    private let node: Node
    private let own: TermStore
    private var arrivals = SlotArrivals()
    /// Whether the archive has last said that this side has left its group.
    private(set) var isDetached = false

    init(_ node: Node, _ own: TermStore) { (self.node, self.own) = (node, own) }

    /// Makes the shard `superseded` if its archive names another leader.
    ///
    /// - Parameter serves: whether the node is a primary with slots.
    func look(serves: Bool) throws -> Verdict {
        let (record, mode) = (node.core.standbyRecord, node.core.conditions.current.standby)
        guard !mode.isOn || serves && [.yielding, .yielded].contains(record.role) else { return .mayGoOn }
        let (leadership, words) = (try own.leadership(isUrgent: true), node.currentConfiguration.archive.toolWords)
        isDetached = leadership.ownClaim?.cause == .detachment
        var progress = try StandbyProgress(of: record)
        if let term = leadership.deposal(of: record.role, progress) {
            (progress.url, progress.failure, progress.term) = (term.leader, leadership.explain(term, at: words), term)
        } else if let fence = try own.fence() {
            guard fence.stops(record.role, progress) else {
                if serves, record.role == .leading { try own.removeFence() }
                return .mayGoOn
            }
            progress.url = fence.url
            progress.failure =
                "Its standby was promoted. \(lostWritesCommand(in: words, from: fence.cursor)) shows the writes that were lost."
        } else {
            return .mayGoOn
        }
        (progress.cursor, progress.owesFence) = (nil, false)
        var next = StandbyRecord(.superseded)
        // No batch of the applier may follow this record.
        (next.serial, next.progress) = (record.serial + 2, progress.encoded)
        guard serves, node.replaceStandbyRecord(record, by: next) else { return .mustHoldWrites }
        node.log.warning("This node refuses writes from now on. \(progress.failure)")
        try? LocalData(node).saveRoleSoon()
        return .mayGoOn
    }

    /// Marks the record of a standby that has got slots without their keys, so that it copies all data again.
    func checkSlots() {
        guard let map = node.core.conditions.current.slotMap else { return }
        var record = node.core.standbyRecord
        guard arrivals.lacksKeys(after: map.journal, record) else { return }
        let former = record
        record.fault = SlotArrivals.fault
        if node.replaceStandbyRecord(former, by: record) {
            node.log.warning("\(record.fault) The standby copies again.")
        }
    }
}

extension Node {
    /// Changes the record of this shard alone. Returns false if the node may log nothing now.
    func replaceStandbyRecord(
        _ former: StandbyRecord,
        by next: StandbyRecord,
        if isDue: @escaping @Sendable () -> Bool = { true }
    ) -> Bool {
        core.onFirstWorker { [self] executor in
            var isDone = false
            executor.withPartitions(core.partitions.all) {
                let conditions = core.conditions.current
                isDone =
                    core.standbyRecord == former && !conditions.isReplica && !conditions.isLoading
                    && conditions.pauses.isEmpty
                    && !replication.writeQuorum.isYielding && isDue()
                if isDone { executor.standby.keep(next) }
            }
            return isDone
        }
    }
}
