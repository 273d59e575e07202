// Runs the changes that the primary sends. Its connection is a client of the first worker, with more rights and without
// replies.

internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusLogFormat
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Glibc
internal import Synchronization

extension Worker {
    /// Takes over the connection to the primary.
    func adopt(_ stream: PrimaryStream) {
        guard node.replication.isCurrent(stream.link), let client = adoptPrimary(stream) else {
            stream.transport.close()
            return stream.link.didClose()
        }
        let former = node.storage.changeLog.history.id
        executor.withPartitions(core.partitions.all) {
            let snapshot = stream.isNew ? node.storage.loading.withLock { $0 } : nil
            let (log, branch) = (node.storage.changeLog, stream.branchOffset)
            log.follow(stream.history, at: stream.offset, branchOffset: branch, snapshot: snapshot, executor)
            executor.maintainer.updateOccupancy()
        }
        if stream.isNew {
            let imports = node.storage.loading.withLock { $0.slotImports }.compactMap { SlotMigration(fact: $0) }
            for migration in imports { node.slotMigrations.track(migration, executor) }
            primaryFeed.replaceImports(with: imports)
            let openSlots = OpenSlots(text: node.storage.loading.withLock { $0.openSlots })
            node.cluster?.tell { $0.state.adopt(openSlots) }
        }
        client.database = node.storage.changeLog.selectedDatabase
        if stream.isNew || stream.history != former {
            // The replicas must synchronize again. Those of this worker are disconnected before INFO shows this node as
            // connected.
            disconnectReplicas()
            node.disconnectReplicas()
        }
        let now = executor.now
        node.replication.changeStatus(stream.link) { status in
            (status.phase, status.downSince) = (.connected, nil)
            (status.lastContact, status.catchUpOffset) = (now, stream.catchUpOffset)
            if stream.isNew { status.divergence.noteSnapshot() }
            if status.divergence.intactOffset == nil { status.upToDateAt = now }
        }
        node.replication.adoptShard(of: core.conditions.current.slotMap)
        markReceivedPosition()
        node.replication.updateRole()
        node.log.notice("MASTER <-> REPLICA sync: Finished with success")
        confirmToPrimary()
        client.isReadable = true
        makeReady(client)
    }

    private func adoptPrimary(_ stream: PrimaryStream) -> Client? {
        let client = Client(
            id: node.nextClientID(),
            worker: index,
            transport: stream.transport,
            peer: stream.link.address,
            local: Socket.local(of: stream.transport.file) ?? SocketAddress(host: "", port: 0),
            isUnixSocket: false,
            now: executor.now,
            isAuthenticated: true
        )
        guard poller.watch(stream.transport.file, token: client.token) else { return nil }
        node.clientDidOpen()
        client.role = .primary(FollowedPrimary(stream.link))
        stream.received.withBytes { client.input.append($0) }
        clients.add(client)
        clients.noteActivity(of: client)
        primaryFeed.didConnect(client)
        return client
    }

    // MARK: The stream

    /// Runs commands of the primary, and adds them to the change log as they were received.
    func applyChanges(
        of primary: FollowedPrimary,
        on client: Client,
        _ input: Bytes
    ) -> (consumed: Int, interruption: Interruption?) {
        executor.origin = .primary
        executor.isReplayingRedis = node.storage.mayReplicateRedis.load(ordering: .relaxed)
        executor.primaryMayCreatePaths =
            executor.isReplayingRedis && !node.storage.isFromOlderRedis.load(ordering: .relaxed)
        defer { executor.origin = .client }
        node.storage.appendOnlyFile.holdChanges()
        defer { node.storage.appendOnlyFile.releaseChanges() }
        var (offset, interruption): (Int, Interruption?) = (0, nil)
        var hasWritten = false
        while interruption == nil {
            let rest = input[offset..<input.count]
            let count = primary.scanner.nextPart(of: rest, isInTransaction: client.transaction != nil)
            guard count > 0 else { break }
            let errorCount = executor.errorCount
            let result = executor.run(client, rest[0..<count])
            if executor.errorCount > errorCount { changeDidFail(of: primary.link) }
            hasWritten = hasWritten || executor.hasRecordedInRun
            executor.reply.clear()
            interruption = result.interruption
            if case .closes = interruption {
                // Some commands may not have run, so change the replication ID to force a full resynchronization.
                node.storage.changeLog.renameHistory()
                return (input.count, interruption)
            }
            log(rest[0..<result.consumed], of: primary, on: client)
            offset += result.consumed
            // The end of the line has not arrived yet.
            if result.consumed == 0 { break }
        }
        node.replication.receivedBytes.add(offset, ordering: .relaxed)
        if hasWritten {
            // A primary that restarts empty may ask before the next tick whether this node has keys.
            if !core.occupancy.hasKeys { core.occupancy.noteWrite(partitionCount: core.partitions.count) }
            markReceivedPosition()
            endIfDiskFails()
        }
        let waitingByteCount = primary.unloggedChanges.count + input.count - offset
        node.replication.receivedOffset.store(
            node.storage.changeLog.endOffset + Int64(waitingByteCount),
            ordering: .relaxed
        )
        if !replicaFeeds.isEmpty { feedReplicas() }
        executor.wakeReaders()
        if primaryFeed.owesConfirmation { confirmToPrimary() }
        return (offset, interruption)
    }

    /// Adds commands that have run to the change log. A transaction is added only after its EXEC has run. So if the
    /// connection breaks before that, the primary sends the whole transaction again.
    private func log(_ changes: Bytes, of primary: FollowedPrimary, on client: Client) {
        primary.unloggedChanges.append(changes)
        guard client.transaction == nil else { return }
        primary.unloggedChanges.withBytes { node.storage.changeLog.append(received: $0, selected: client.database) }
        primary.unloggedChanges.removeAll(keepingCapacity: true)
    }

    /// Notes the position of a replica in its append-only file, so that it can continue there after a restart. On a
    /// replica, only the first worker may call this, while no command of the primary is running.
    func markReceivedPosition() {
        primaryFeed.removeEndedImports()
        if primaryFeed.isResumable { node.storage.changeLog.markReceivedPosition() }
    }

    /// Sends REPLCONF ACK to the primary, or closes the connection after `repl-timeout` of silence. Called after
    /// connecting, once per second, when the primary asks, and when the disk has the changes that it has asked about.
    func confirmToPrimary() {
        guard let client = primaryFeed.client, !client.isClosed, case .primary(let primary) = client.role, !hasEnded
        else { return }
        let (now, contact) = (executor.now, client.lastInteraction)
        // While this node does not read, as during CLIENT PAUSE, the silence is not the primary's fault.
        let isListening = client.suspension == nil && !client.isReadable
        if isListening, (now - contact) / 1000 > Int64(configuration.replicationTimeoutSeconds) {
            node.log.warning("MASTER timeout: no data nor PING received...")
            return close(client)
        }
        var (offset, mustResync) = (node.storage.changeLog.endOffset, false)
        node.replication.changeStatus(primary.link) { status in
            status.lastContact = contact
            if let intact = status.divergence.intactOffset { offset = intact } else { status.upToDateAt = contact }
            mustResync = status.divergence.takeResync(at: Clock.coarseMonotonicMilliseconds())
        }
        // The connection must not be closed while its commands are running.
        if mustResync {
            executor.maintainer.afterNextTick { [id = client.id] in $0.worker.clients[id].map($0.worker.close) }
        }
        offset = min(offset, node.replication.confirmationLimit.load(ordering: .sequentiallyConsistent))
        if primaryFeed.owesConfirmation { primary.syncProgress.noteRequest(at: offset) }
        primaryFeed.didConfirm()
        primary.syncProgress.update(node.storage.appendOnlyFile, streamOffset: offset)
        send(primary.confirmation(of: offset), toPrimary: client)
        if let fileOffset = primary.syncProgress.takeOwedFileOffset(at: now) {
            confirm(to: client, afterSyncOf: fileOffset)
        }
    }

    private func send(_ bytes: Bytes, toPrimary client: Client) {
        guard let count = client.hasOutput || client.isOutputHeld ? 0 : transmit(bytes, to: client) else {
            return close(client)
        }
        guard count < bytes.count else { return }
        client.keep(bytes[count..<bytes.count])
        flush(client)
    }

    /// Without this, WAITAOF on the primary would wait for the confirmation of the next second.
    private func confirm(to primary: Client, afterSyncOf fileOffset: Int64) {
        let (waits, file) = (node.storage.confirmationWaits, node.storage.appendOnlyFile)
        waits.remove(primary.id)
        waits.add(primary.id, until: executor.now + SyncProgress.waitMilliseconds, now: executor.now) { [core] isLate in
            guard file.durableOffset >= fileOffset else { return isLate }
            core.post(.perform { $0.worker.confirmToPrimary() }, to: 0)
            return true
        }
    }

    func primaryDidClose(_ client: Client, _ link: PrimaryLink) {
        primaryFeed.didClose(client)
        let now = executor.now
        node.log.warning("Connection with master lost.")
        node.replication.changeStatus(link) { ($0.phase, $0.downSince) = (.connect, now) }
        node.replication.updateRole()
        link.didClose()
    }
}
