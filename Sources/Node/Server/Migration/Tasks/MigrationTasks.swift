// The tasks of CLUSTER MIGRATION on one node. As in Redis, only one runs at a time.

package import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusLink
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

/// Thread: any. Only the cluster's thread adds and cancels tasks.
package final class MigrationTasks: Sendable {
    /// Newest first.
    private let log = Mutex<[MigrationTask]>([])
    /// The relays that wait for their second connection, by the id of their task.
    let snapshotChannels = Mutex<[NodeID: Mailbox<Link>]>([:])
    /// The number of threads of `ExportRequests`.
    let requesterCount = Atomic<Int>(0)

    package var all: [MigrationTask] { log.withLock { $0 } }
    package var running: MigrationTask? { all.first.flatMap { $0.hasEnded ? nil : $0 } }

    /// - Parameter limit: the number of older tasks to keep.
    func add(_ task: MigrationTask, limit: Int) { log.withLock { $0 = [task] + $0.prefix(limit) } }
}

extension SlotMigrations {
    /// Creates a task that imports the slots, and returns its id. Thread: the cluster's.
    package func startImport(of ranges: SlotRanges, _ state: ClusterState) throws(ClusterError) -> NodeID {
        let moving = tasks.running.flatMap { $0.isExport ? nil : $0.ranges.slots } ?? SlotSet()
        let source = try state.source(of: ranges, moving: moving)
        guard endFailedTask(because: "new import requested") else { throw .importBesideTask }
        var random = SystemRandomNumberGenerator()
        let id = NodeID.random(using: &random)
        let task = MigrationTask(id: id, isExport: false, ranges, from: source.id, to: state.myself.id)
        tasks.add(task, limit: storage.configuration.withLock { $0.migrationTasks.logLength })
        if !storage.lifecycle.start("slot-import", { [self] in ImportAttempts(task, self).run() }) {
            task.noteCancellation("a lack of threads")
        }
        return id
    }

    /// Starts an attempt that the target has asked for. Thread: the cluster's.
    ///
    /// - Parameter connection: the connection on which the export talks to the target, or to a relay.
    func startExport(
        _ order: ExportOrder,
        over connection: Link,
        _ state: ClusterState
    ) throws(ClusterError) -> SlotMigration {
        let repeated = tasks.running.flatMap {
            $0.isExport && $0.hasFailed && ($0.id, $0.ranges, $0.target) == (order.task, order.ranges, order.target)
                ? $0 : nil
        }
        if let running = tasks.running, !running.hasFailed { throw .exportBesideTask }
        let request = try state.exportRequest(for: order.ranges, to: order.target, moving: slots(isExport: true))
        guard request.runsRedis8 == order.isOfRedis else { throw .otherKindOfTarget }
        // Votes refer to a migration by its name.
        guard !all.contains(where: { $0.name == order.name }) else { throw .invalidTaskID }
        guard repeated != nil || endFailedTask(because: "new migration requested") else { throw .exportBesideTask }
        let (source, configuration) = (state.myself.id, storage.configuration.current)
        let task =
            repeated ?? MigrationTask(id: order.task, isExport: true, order.ranges, from: source, to: order.target)
        let attempt = SlotMigration(
            name: order.name,
            isExport: true,
            order.ranges,
            from: source,
            to: order.target,
            .connecting
        )
        task.begin(attempt)
        if repeated == nil { tasks.add(task, limit: configuration.migrationTasks.logLength) }
        add(attempt, limit: configuration.slotMigrationLogLength)
        start(SlotExport(attempt, request, self, accepted: connection))
        return attempt
    }

    /// Ends a task. Returns false if the source has granted the slots, so that the attempt may still succeed. Thread:
    /// the cluster's.
    @discardableResult
    package func cancel(_ task: MigrationTask, because reason: String) -> Bool {
        task.noteCancellation(reason)
        guard let attempt = task.attempt else { return true }
        let failure = SlotMigrationFailure("Cancelled due to \(reason)")
        if task.isExport { abandonExport(attempt, .cancelled, failure) } else { abandonImport(attempt, failure) }
        let state = attempt.current
        return state != .isGranted && state != .succeeded
    }

    /// Returns whether another task may begin.
    private func endFailedTask(because reason: String) -> Bool {
        guard let running = tasks.running else { return true }
        return running.hasFailed && cancel(running, because: reason)
    }
}
