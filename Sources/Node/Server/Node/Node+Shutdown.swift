// Shuts the node down. Before that, replicas get the last changes, a replica takes over this node's slots if that is wanted,
// and the data are saved. The hand-over comes before the save, so that clients do not wait for the disk.

internal import ApusArchiver
internal import ApusCluster
internal import ApusColdValues
internal import ApusCommands
package import ApusConfiguration
package import ApusEngine
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

/// A shutdown that has begun.
package struct PlannedShutdown: Sendable {
    /// Distinguishes this shutdown from an aborted one whose messages may still arrive.
    let id = UInt64.random(in: .min ... .max)
    let options: ShutdownOptions
    /// When the shutdown stops waiting for replicas, in steady milliseconds.
    package fileprivate(set) var deadline: Int64
    /// The clients that have sent SHUTDOWN. They get a reply only if the node goes on.
    var clients: [Ticket]
    /// Whether the shutdown has asked a replica to take over, or is ending, and cannot be aborted any more.
    var isFinal = false
    /// Whether it waits for the clients of the gateway to leave.
    var isDraining = false
}

extension Node {
    /// Begins a shutdown as soon as no long command or MIGRATE is using keys. Thread: any.
    ///
    /// - Returns: false if an earlier request is still being carried out.
    package func requestShutdown(_ options: (Configuration) -> ShutdownOptions) -> Bool {
        guard !isShutdownRequested.exchange(true, ordering: .relaxed) else { return false }
        let options = options(configuration.current)
        shutdownRetry.withLock { $0.noteRequest(options) }
        core.post(.perform { $0.worker.node.whenAllValuesAreHere($0) { $0.shutDown(options, for: nil, $1) } }, to: 0)
        return true
    }

    /// Repeats a requested shutdown that has failed, as soon as the data can be saved. The first worker calls it at each tick.
    func retryShutdownIfDue(_ executor: Executor) {
        // On a disk that hangs, each attempt would block the workers.
        guard let options = shutdownRetry.withLock({ $0.dueOptions(at: executor.now) }), !isAppendOnlyFileStalling,
            canSave(options, executor.worker.configuration), !isShutdownRequested.exchange(true, ordering: .relaxed)
        else { return }
        shutdownRetry.withLock { $0.noteAttempt() }
        core.post(.perform { $0.worker.node.whenAllValuesAreHere($0) { $0.shutDown(options, for: nil, $1) } }, to: 0)
    }

    /// Ends the node if a slow script runs, because that keeps a shutdown from beginning. Thread: any.
    package func shutDownIfScriptIsSlow() { if core.conditions.current.hasSlowScript { shutDownBesideScript() } }

    /// Deletes the files that are being written, before the process exits without a shutdown.
    package func removeIncompleteFiles() { storage.incompleteFiles.remove() }

    /// Begins a shutdown. Without NOW, the clients of the gateway leave first. All partitions must be locked, so that no command is interrupted.
    package func shutDown(_ options: ShutdownOptions, for client: Ticket?, _ executor: Executor) {
        guard !lifecycle.hasEnded else { return }
        let configuration = executor.worker.configuration
        // NOW ends the wait for the clients, and takes the place of that shutdown.
        let replaced = shutdown.withLock { $0?.isDraining == true && options.contains(.now) ? $0.take() : nil }
        if replaced != nil { storage.confirmationWaits.remove(Self.shutdownWait) }
        let new = PlannedShutdown(
            options: options.union(replaced?.options.intersection(.failover) ?? []),
            deadline: executor.now + timeout(options, configuration),
            clients: replaced?.clients ?? []
        )
        let hasBegun = shutdown.withLock { shutdown in
            defer {
                shutdown = shutdown ?? new
                if let client { shutdown?.clients.append(client) }
            }
            return shutdown != nil
        }
        guard !hasBegun else { return }
        log.warning("User requested shutdown...")
        // A node that will have to go on keeps its clients.
        guard configuration.hasGatewayPort, !options.contains(.now), !isUnsafe(options),
            options.contains(.force) || canSave(options, configuration)
        else { return pauseWrites(new, executor) }
        shutdown.withLock { $0?.isDraining = true }
        let end = beginGatewayDrain(for: .shutdown, configuration)
        wait(new, until: end, for: { $0.isGatewayDrained }, executor) { $0.pauseWrites(new, $1) }
    }

    private func timeout(_ options: ShutdownOptions, _ configuration: Configuration) -> Int64 {
        options.contains(.now) ? 0 : Int64(configuration.shutdownTimeoutSeconds) * 1000
    }

    /// Whether SAFE forbids the shutdown.
    private func isUnsafe(_ options: ShutdownOptions) -> Bool {
        options.contains(.safe) && !options.contains(.force) && replication.primary == nil
            && core.conditions.current.slotMap?.hasSlots == true
    }

    /// Without NOW, pauses writes until the replicas have all changes, for at most `shutdown-timeout`. All partitions must
    /// be locked.
    private func pauseWrites(_ plan: PlannedShutdown, _ executor: Executor) {
        var plan = plan
        plan.deadline = executor.now + timeout(plan.options, executor.worker.configuration)
        shutdown.withLock { [deadline = plan.deadline] in
            $0?.deadline = deadline
            $0?.isDraining = false
        }
        archiver.logConfirmation()
        let waits = plan.deadline > executor.now && !areReplicasCurrent
        // A failover needs the pause, too: the successor must have the last change.
        guard waits || plan.options.contains(.failover) else { return finish(plan, executor) }
        if waits { log.notice("Waiting for replicas before shutting down.") }
        executor.pause(.write, until: .max, for: .shutdown)
        executor.learnConditions()
        waitForReplicas(plan, executor)
    }

    /// Ends the node while a slow script runs. Its changes were not recorded, so the files have none of them.
    package func shutDownBesideScript() {
        log.warning("User requested shutdown...")
        if let reason = storage.appendOnlyFile.finish(seconds: 10) { log.warning(reason) }
        end()
    }

    /// Waits until the replicas have all changes, or until the deadline. All partitions must be locked.
    private func waitForReplicas(_ plan: PlannedShutdown, _ executor: Executor) {
        guard !isReady(for: plan), executor.now < plan.deadline else { return finish(plan, executor) }
        // A long command that had begun before the pause may have changed data in the meantime, so the replicas are
        // checked again after the wait.
        replication.askForOffsets()
        wait(plan, until: plan.deadline, for: { $0.isReady(for: plan) }, executor) { $0.waitForReplicas(plan, $1) }
    }

    /// A failover also waits for the messages of commits, which this node would drop as a replica.
    private func isReady(for plan: PlannedShutdown) -> Bool {
        areReplicasCurrent && !(plan.options.contains(.failover) && core.messageGate.isClosed)
    }

    /// Runs `next` on the first worker with all partitions locked when `condition` is true or at `deadline`.
    private func wait(
        _ plan: PlannedShutdown,
        until deadline: Int64,
        for condition: @escaping @Sendable (Node) -> Bool,
        _ executor: Executor,
        then next: @escaping @Sendable (Node, Executor) -> Void
    ) {
        storage.confirmationWaits.add(Self.shutdownWait, until: deadline, now: executor.now) { [self] isLate in
            guard isLate || condition(self) else { return false }
            core.post(
                .perform { executor in
                    executor.worker.node.whenAllValuesAreHere(executor) { node, executor in
                        guard node.shutdown.withLock({ $0?.id == plan.id }) else { return }
                        next(node, executor)
                    }
                },
                to: 0
            )
            return true
        }
    }

    /// Lets the node go on. Returns false if no shutdown has begun, or if it is too late.
    package func abortShutdown() -> Bool {
        let isFinal = shutdown.withLock { $0?.isFinal }
        guard isFinal != true, shutdownRetry.withLock({ $0.cancel() }) || isFinal != nil else { return false }
        log.warning("Shutdown manually aborted.")
        cancelShutdown()
        return true
    }

    /// The client id under which the shutdown waits in `ConfirmationWaits`. No real client has it.
    private static let shutdownWait: Int64 = -1

    /// Whether all replicas have confirmed the last change, or this node is a replica itself. Beside a fit replica, one
    /// that stalls is not waited for.
    private var areReplicasCurrent: Bool {
        guard replication.primary == nil else { return true }
        let (end, replicas) = (storage.changeLog.lastChangeOffset, replication.replicas)
        let roster = cluster?.roster.withLock { $0 } ?? ReplicaRoster()
        let hasSuccessor = replicas.contains { roster.isFit($0.claim) }
        return replicas.allSatisfy { $0.offset >= end || hasSuccessor && roster.isStalling($0.claim) }
    }

    /// Runs `body` with all partitions locked, as soon as no long command or MIGRATE is using keys.
    private func whenAllValuesAreHere(_ executor: Executor, _ body: @escaping @Sendable (Node, Executor) -> Void) {
        guard !executor.withAllValues({ body(self, executor) }) else { return }
        executor.maintainer.afterNextTick { $0.worker.node.whenAllValuesAreHere($0, body) }
    }

    /// Lets a replica take over if that is wanted, saves the data, and ends the node. Without FORCE, the node
    /// goes on if saving fails, or with SAFE on a primary that has slots. All partitions must be locked.
    private func finish(_ plan: PlannedShutdown, _ executor: Executor) {
        guard storage.changeLog.hasExactEnd(for: executor) else {
            return wait(plan, until: executor.now, for: { _ in true }, executor) { $0.finish(plan, $1) }
        }
        executor.worker.sendAllWaitingReplies()
        reportReplicas(now: executor.now)
        let (options, configuration) = (plan.options, executor.worker.configuration)
        if isUnsafe(options) {
            log.warning("This is a voting primary. Shutting down may cause the cluster to go down. Can't exit.")
            return cancelShutdown()
        }
        // A node that will have to go on keeps its role.
        guard options.contains(.failover), options.contains(.force) || canSave(options, configuration) else {
            if saveOrCancel(plan, executor) { handOver(plan, executor) { node, _ in node.end() } }
            return
        }
        handOver(plan, executor) { $0.dismissClientsAndSave(plan, $1) }
    }

    /// A snapshot blocks the workers. So a replica of a cluster first disconnects its clients, which other nodes can
    /// serve meanwhile. All partitions must be locked.
    private func dismissClientsAndSave(_ plan: PlannedShutdown, _ executor: Executor) {
        guard cluster != nil, replication.primary != nil, wantsSnapshot(plan.options, configuration.current) else {
            if saveOrCancel(plan, executor) { end() }
            return
        }
        listeners.close(keepingUnixSocket: true)
        dismissClients(ofWorkersThrough: core.workerCount - 1) { node, executor in
            if node.saveOrCancel(plan, executor) { return node.end() }
            let configuration = node.configuration.current
            // The log names an address that is no longer free.
            try? node.relisten(configuration, configuration)
        }
    }

    /// Goes from worker to worker, and then runs `next` on the first one with all partitions locked.
    private func dismissClients(ofWorkersThrough index: Int, then next: @escaping @Sendable (Node, Executor) -> Void) {
        core.post(
            .perform { [self] executor in
                executor.worker.dismissClients()
                guard index > 0 else { return whenAllValuesAreHere(executor, next) }
                dismissClients(ofWorkersThrough: index - 1, then: next)
            },
            to: index
        )
    }

    /// Lets a replica take over if that is wanted. Runs `next` with all partitions locked when this node has become a
    /// replica, or the successor has had its time. Until then, this node votes, and writes stay paused.
    private func handOver(
        _ plan: PlannedShutdown,
        _ executor: Executor,
        then next: @escaping @Sendable (Node, Executor) -> Void
    ) {
        shutdown.withLock { $0?.isFinal = true }
        guard plan.options.contains(.failover), appointSuccessor() else { return next(self, executor) }
        let limit = executor.worker.configuration.clusterManualFailoverTimeoutMilliseconds
        let deadline = executor.now + Int64(min(limit, plan.options.contains(.now) ? 1000 : 60_000))
        wait(plan, until: deadline, for: { $0.replication.primary != nil }, executor) { node, executor in
            guard node.replication.primary != nil else {
                node.log.warning("No replica has taken over in time.")
                return next(node, executor)
            }
            // The paused clients are redirected before the save blocks the workers.
            node.core.endPause(for: .shutdown)
            executor.maintainer.afterNextTick { $0.worker.node.whenAllValuesAreHere($0, next) }
        }
    }

    /// Asks a replica with all changes to take over this node's slots. Returns false if none was asked.
    private func appointSuccessor() -> Bool {
        guard cluster != nil, replication.primary == nil else { return false }
        let (end, replicas) = (storage.changeLog.lastChangeOffset, replication.replicas)
        let current = replicas.filter { $0.nodeID != nil && $0.phase == .online && $0.offset >= end }
        let roster = cluster?.roster.withLock { $0 }
        let successor =
            current.first { roster?.isFit($0.claim) == true } ?? current.first { roster?.counts($0.claim) == true }
            ?? current.first
        // All replicas get the command, and a replica that has not sent its node ID would not understand the command.
        // A program without a port is no replica.
        guard let id = successor?.nodeID, replicas.allSatisfy({ $0.nodeID != nil || $0.port == 0 }) else {
            log.warning("Unable to find a replica to perform the auto failover on shutdown.")
            return false
        }
        log.notice("Perform auto failover to replica \(id) on shutdown.")
        // This command must end the stream. If the successor missed a later one, this node would need a full copy.
        storage.changeLog.append(command: "CLUSTER", "FAILOVER", "FORCE", "REPLICAID", id.description)
        replication.flushReplicas()
        return true
    }

    private func end() {
        archiver.finish()
        coldStorage.removeFile()
        storage.incompleteFiles.remove()
        nodesFile?.sync(withinSeconds: 5)
        listeners.close()
        lifecycle.end()
    }

    private func reportReplicas(now: Int64) {
        let (end, replicas) = (storage.changeLog.lastChangeOffset, replication.replicas)
        let lagging = replicas.filter { $0.offset < end }
        for replica in lagging {
            log.warning(
                "Lagging replica \(replica.address.description) reported offset \(end - replica.offset) behind master, "
                    + "lag=\(replica.lag(at: now)), state=\(replica.state)."
            )
        }
        guard !replicas.isEmpty else { return }
        log.notice("\(replicas.count - lagging.count) of \(replicas.count) replicas are in sync when shutting down.")
    }

    private func wantsSnapshot(_ options: ShutdownOptions, _ configuration: Configuration) -> Bool {
        options.contains(.save) || !options.contains(.noSave) && !configuration.savePoints.isEmpty
    }

    /// Whether `save` can be expected to succeed. It may still find the disk full.
    private func canSave(_ options: ShutdownOptions, _ configuration: Configuration) -> Bool {
        guard storage.appendOnlyFile.status.withLock({ !$0.isOn || $0.hasBase && $0.writeError == nil }) else {
            return false
        }
        // On a disk that hangs, the probe would block this worker. Such a node should give its role away in any case.
        return !wantsSnapshot(options, configuration) || lifecycle.diskWaits.milliseconds() >= 100
            || storage.saver.canSave(configuration)
    }

    /// Returns whether the node may end. Otherwise it goes on, as a replica if it has handed over.
    private func saveOrCancel(_ plan: PlannedShutdown, _ executor: Executor) -> Bool {
        if save(plan.options, executor.worker.configuration, executor) || plan.options.contains(.force) { return true }
        log.warning("Errors trying to shut down the server. Check the logs for more information.")
        cancelShutdown()
        return false
    }

    /// Returns whether everything that must be saved is on the disk.
    private func save(_ options: ShutdownOptions, _ configuration: Configuration, _ executor: Executor) -> Bool {
        var isSaved = true
        // Partly loaded data are not saved, because they would replace a complete file.
        if wantsSnapshot(options, configuration), !storage.lacksData {
            log.notice("Saving the final RDB snapshot before exiting.")
            do throws(SystemError) {
                try storage.saver.saveNow(configuration, executor)
            } catch {
                log.warning("Error trying to save the DB, can't exit. \(error)")
                isSaved = false
            }
        }
        guard isSaved || options.contains(.force) else { return false }
        executor.worker.markReceivedPosition()
        if let reason = storage.appendOnlyFile.finish(seconds: 10) {
            log.warning("\(reason), can't exit.")
            isSaved = false
        }
        return isSaved
    }

    private func cancelShutdown() {
        let clients = shutdown.withLock { shutdown in
            defer { shutdown = nil }
            return shutdown?.clients ?? []
        }
        storage.confirmationWaits.remove(Self.shutdownWait)
        endGatewayDrain(for: .shutdown)
        shutdownRetry.withLock { $0.noteFailure(at: Clock.steadyMilliseconds()) }
        isShutdownRequested.store(false, ordering: .relaxed)
        core.endPause(for: .shutdown)
        let reply = Array("-ERR Errors trying to SHUTDOWN. Check logs.\r\n".utf8)
        for client in clients { core.post(.answer(client, reply), to: client.worker) }
    }
}

extension Worker {
    /// Closes the connections of applications. A sender of SHUTDOWN stays, because it must learn of a failure.
    fileprivate func dismissClients() {
        for client in Array(clients.all) where client.peer != .inProcess && client.lastCommand?.name != "shutdown" {
            switch client.role {
            case .ordinary, .gateway:
                flush(client)
                close(client)
            case .replica, .primary, .importSource, .exportTarget, .remote: break
            }
        }
    }
}
