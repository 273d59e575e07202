// The target's part in a slot migration. `SlotMigration` has all steps.
//
// The source is a client of a worker. Its commands run like those of other clients, but only on the slots that it
// moves. Replies are discarded; the source gets only `SlotMigrationMessage`s.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Glibc

extension Worker {
    /// Makes a client the source of a migration, after the cluster's thread has accepted it.
    package func beginImport(_ migration: SlotMigration, on id: Int64) {
        node.log.notice("\(migration.description): begins. The source is node \(migration.source?.description ?? "")")
        migration.update {
            $0.importer = index
            $0.memory.freeByteCount = core.memory.roomForMoves
        }
        executor.withPartitions(core.partitions.all) {
            for slot in migration.slots {
                let keyspace = executor.call.keyspace(ofSlot: slot)
                if keyspace.count(inSlot: slot) > 0 { _ = executor.flush(slot: slot, lazily: true) }
                keyspace.hide(slot)
            }
            node.slotMigrations.changes.addImport(migration)
            node.storage.changeLog.migrationsDidChange(by: 1, executor)
            node.storage.changeLog.append(words: migration.beginning)
            node.slotMigrations.tellRedisReplicas(of: migration)
        }
        executor.wakeReaders()
        // A replica must keep its role until it is closed. The reply to its command closes it.
        guard let client = clients[id], !client.isSynchronized else {
            return node.slotMigrations.abandonImport(migration, .lostSource)
        }
        client.role = .importSource(SlotImport(migration))
    }

    /// Begins an import on a connection that this node has opened.
    func adoptSource(_ connection: ImportConnection, of migration: SlotMigration) {
        let client = Client(
            id: node.nextClientID(),
            worker: index,
            transport: connection.transport,
            peer: connection.peer,
            local: Socket.local(of: connection.transport.file) ?? SocketAddress(host: "", port: 0),
            isUnixSocket: false,
            now: executor.now,
            isAuthenticated: true
        )
        if poller.watch(client.file, token: client.token) {
            node.clientDidOpen()
            connection.received.withBytes { client.input.append($0) }
            clients.add(client)
            clients.noteActivity(of: client)
            client.isReadable = true
            makeReady(client)
        } else {
            connection.transport.close()
        }
        beginImport(migration, on: client.id)
        client.slotImport?.usesProtocolOfRedis = true
    }

    /// Runs commands of the source.
    func runImport(of client: Client, _ input: Bytes) -> (consumed: Int, interruption: Interruption?) {
        guard let current = client.slotImport, !current.migration.hasEnded else {
            tellReason(to: client)
            return (input.count, .closes)
        }
        current.migration.noteSignOfLife()
        let (hadKeys, changeCount) = (current.migration.progress.memory.keys == .present, executor.call.changeCount)
        if !hadKeys { node.slotMigrations.noteKeys(.possible, of: current.migration) }
        executor.origin = .slotImport(current.map)
        executor.isReplayingRedis = current.usesProtocolOfRedis
        let errorCount = executor.errorCount
        let result = executor.run(client, input)
        // Empty slots move to a full node, too.
        if !hadKeys {
            node.slotMigrations.noteKeys(
                executor.call.changeCount == changeCount ? .none : .present,
                of: current.migration
            )
        }
        applyNotes(of: current)
        executor.origin = .client
        if executor.errorCount != errorCount {
            node.log.warning("\(current.migration.description): \(node.log.userData(executor.reply.unsent.firstError))")
            node.slotMigrations.abandonImport(current.migration, .command)
        }
        executor.reply.clear()
        for message in current.messages { message.command.withBytes { executor.reply.append($0) } }
        current.messages = []
        executor.wakeReaders()
        guard current.migration.hasEnded else { return result }
        tellReason(to: client)
        return (input.count, .closes)
    }

    /// Handles a CLUSTER SYNCSLOTS message of the source. Called while `runImport` runs that command.
    package func receive(_ word: String, _ arguments: [String], from client: Client) {
        guard let current = client.slotImport else { return }
        let migration = current.migration
        guard let message = SlotMigrationMessage(word: word) else {
            return node.slotMigrations.abandonImport(migration, .unknownMessage)
        }
        guard let next = migration.current.after(message) else {
            return node.slotMigrations.abandonImport(migration, .transition)
        }
        let isFirst = migration.move(to: next)
        let id = client.id
        switch message {
        case .acknowledgement: if isFirst { current.messages.append(.acknowledgement) }
        case .snapshotEnd:
            let limit = executor.now + Self.longestCatchUp
            core.post(.perform { $0.worker.requestPause(id, at: limit) }, to: index)
        case .pause: core.post(.perform { $0.worker.requestOwnership(id) }, to: index)
        case .ownershipGrant:
            let end = current.ownershipRequestTime + Self.longestTaking
            guard let epoch = arguments.first.flatMap({ UInt64($0) }) else {
                return node.slotMigrations.takeSlots(of: migration, before: min(end, migration.progress.takingDeadline))
            }
            let keysEnd = UInt64(clamping: current.keysEnd)
            let transfer = SlotTransfer(
                name: migration.name,
                slots: migration.slots,
                sourceEpoch: epoch,
                keysEnd: keysEnd
            )
            node.slotMigrations.accept(transfer, of: migration, readsEnd: arguments.last == "READS" ? end : nil)
        case .pauseRequest, .ownershipRequest: break
        }
    }

    func closeSource(of migration: SlotMigration) {
        guard let client = clients.all.first(where: { $0.slotImport?.migration === migration }) else { return }
        tellReason(to: client)
        close(client)
    }

    /// Tells the source why the migration has failed, if it has. The connection is closed next.
    private func tellReason(to client: Client) {
        guard let current = client.slotImport, exchange(&current.owesReason, with: false) else { return }
        let (name, progress) = (current.migration.name, current.migration.progress)
        guard progress.state == .cleansUp || progress.state == .failed else { return }
        ChangeGroup.command(SlotMigration.end(name, .failed) + ["MESSAGE", progress.message]).withBytes {
            client.keep($0)
        }
        client.held = nil  // No reply to the source confirms a change.
        flush(client)
    }

    // MARK: Steps

    /// The maximum time for processing the changes that have arrived during the snapshot, in milliseconds. After it, the
    /// source is asked to pause writes even if some changes were not processed yet. It also limits the wait for the
    /// cluster state ok.
    private static let longestCatchUp: Int64 = 5000
    /// For this many milliseconds after this node's request, the source is sure to accept no write. Without a majority,
    /// this node takes the slots or shows their keys only within this time.
    private static let longestTaking: Int64 = 1000

    /// Asks the source to pause writes, when all its commands were processed or at the time `limit`. Catching up first
    /// keeps the pause short.
    private func requestPause(_ id: Int64, at limit: Int64) {
        guard let client = clients[id], let current = client.slotImport, current.migration.current == .receivesChanges
        else { return }
        guard !client.isReadable || executor.now >= limit else {
            return core.post(.perform { $0.worker.requestPause(id, at: limit) }, to: index)
        }
        // The slots must not go from a node that serves them to one that answers CLUSTERDOWN, as after its start.
        if current.doesSourceServe != false, !node.slotMigrations.isClusterUp {
            guard executor.now >= limit else {
                return executor.maintainer.afterNextTick { $0.worker.requestPause(id, at: limit) }
            }
            if current.doesSourceServe == true { return node.slotMigrations.abandonImport(current.migration, .down) }
        }
        // The room is known only when the last values have become cold.
        if executor.settings.hasColdValues, executor.cooler.isFarBehind, executor.now < limit {
            return executor.maintainer.afterNextTick { $0.worker.requestPause(id, at: limit) }
        }
        node.slotMigrations.checkRoomLeft(by: current.migration, executor)
        loadLibraries(of: current)
        guard !current.migration.hasEnded else { return }
        afterConfirmation(of: client, within: 10_000) { $0.tell($1, .pauseRequest) }
    }

    private func requestOwnership(_ id: Int64) {
        guard let client = clients[id], let current = client.slotImport else { return }
        node.slotMigrations.checkFlushes(of: current.migration)
        node.slotMigrations.checkRoomLeft(by: current.migration, executor)
        loadLibraries(of: current)
        guard !current.migration.hasEnded else { return }
        current.keysEnd = node.storage.changeLog.endOffset
        afterConfirmation(of: client, within: 500) { worker, client in
            client.slotImport?.ownershipRequestTime = Clock.bootMilliseconds()
            worker.tell(client, .ownershipRequest)
        }
    }

    /// Calls `next` when the online replicas and the append-only file of this node have all imported keys, or after
    /// `limit` milliseconds. The wait protects the keys in case this node fails after it has taken the slots.
    ///
    /// The migration fails instead if `replica-write-quorum` or `appendfsync always` is not satisfied by then.
    private func afterConfirmation(
        of client: Client,
        within limit: Int64,
        _ next: @escaping @Sendable (Worker, Client) -> Void
    ) {
        let (node, id, home) = (node, client.id, index)
        let (logOffset, fileOffset) = (node.storage.changeLog.endOffset, node.storage.appendOnlyFile.endOffset)
        let (quorum, needsSync) = (configuration.replicaWriteQuorum, node.storage.appendOnlyFile.holdsReplies)
        node.storage.appendOnlyFile.hurry()
        if !node.replication.replicas.isEmpty { node.replication.askForOffsets() }
        node.storage.confirmationWaits.add(id, until: executor.now + limit, now: executor.now) { isLate in
            let isWritten =
                node.storage.appendOnlyFile.hasWritten(fileOffset) && node.replication.haveAllConfirmed(logOffset)
            let isSynced = !needsSync || node.storage.appendOnlyFile.syncedOffset >= fileOffset
            let isSafe = isSynced && (quorum == 0 || node.replication.offset(confirmedBy: quorum) ?? -1 >= logOffset)
            guard isWritten && isSafe || isLate else { return false }
            node.core.post(
                .perform { executor in
                    guard let client = executor.worker.clients[id], let current = client.slotImport else { return }
                    guard isSafe else { return node.slotMigrations.abandonImport(current.migration, .unconfirmed) }
                    next(executor.worker, client)
                },
                to: home
            )
            return true
        }
    }

    private func tell(_ client: Client, _ message: SlotMigrationMessage) {
        message.command.withBytes { client.keep($0) }
        flush(client)
    }

    /// Tells each source that this node is still alive, and ends migrations whose source is silent. Called once per
    /// second.
    func checkImports() {
        for client in clients.all.filter(\.sendsChanges) {
            guard let migration = client.slotImport?.migration else { continue }
            if migration.hasEnded {
                closeSource(of: migration)
            } else if executor.now - migration.progress.heardAt > Int64(configuration.replicationTimeoutSeconds) * 1000
            {
                node.slotMigrations.abandonImport(migration, .silence)
            } else if migration.current != .waitsForSource {
                tell(client, .acknowledgement)
            }
        }
    }
}

extension Bytes {
    /// The first line that is an error reply.
    var firstError: String {
        var start = 0
        while start < count {
            var end = start
            while end < count, self[end] != UInt8(ascii: "\r") { end += 1 }
            if self[start] == UInt8(ascii: "-") { return self[start..<end].text }
            start = end + 2
        }
        return "a command has failed"
    }
}
