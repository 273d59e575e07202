// The conversation of a slot migration on the source, after the target has accepted the slots.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusLink
internal import ApusPersistence
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import ApusTransactions
internal import Glibc
internal import Synchronization

/// Thread: that of the export.
final class SlotExportConversation {
    private let export: SlotExport
    private let connection: Link
    private let migrations: SlotMigrations
    private let configuration: Configuration
    private var snapshot: SnapshotThread?
    /// Whether the snapshot waits until the size of the slots is known.
    private var isMeasuring = false
    /// Whether changes are sent now. Until the snapshot ends, they are kept in `waitingChanges`.
    private var isStreaming = false
    private var waitingChanges: [[UInt8]] = []
    private var waitingByteCount = 0
    /// The database of the last change; nil before the first.
    private var selectedDatabase: Int?
    /// The version of the libraries that the target has got; nil before the first.
    private var libraryVersion: Int?
    private var drain = TransactionDrain()
    /// Whether a worker was asked to pause all writes.
    private var hasAskedForPause = false
    /// When this thread gives up and ends the pause, in steady milliseconds.
    private var pauseEnd = Int64.max
    private var handOver = HandOver.notBegun
    private var lastAcknowledgement: Int64 = 0
    /// When writes were paused, in monotonic nanoseconds.
    private var pauseStart: Int64 = 0

    private enum HandOver {
        case notBegun
        /// The cluster's thread decides between the next two.
        case requested
        /// A majority decides, and no time limit applies.
        case offered
        /// The target may take the slots until the pause ends.
        case granted
    }

    private var migration: SlotMigration { export.migration }

    init(_ export: SlotExport, _ connection: Link, _ migrations: SlotMigrations) {
        (self.export, self.connection, self.migrations) = (export, connection, migrations)
        configuration = migrations.storage.configuration.current
    }

    /// Returns when the migration has succeeded or another thread has ended it. Throws if a step fails.
    func run(_ events: Mailbox<SlotExport.Event>, _ poller: Poller) throws(SlotMigrationFailure) {
        _ = poller.watch(connection.transport.file, token: 1)
        migration.move(to: .waitsForSnapshot)
        if export.targetKind == .apus {
            isMeasuring = true
            SlotMeasurement(of: migration).run(on: migrations.core) { events.post(.sizeIsKnown(byDatabase: $0)) }
        } else {
            replaceLibraries()
        }
        var batch: [SlotExport.Event] = []
        while !migration.current.isFinal {
            events.takeAll(swapping: &batch)
            guard !migrations.storage.lifecycle.hasEnded else { throw SlotMigrationFailure("The node has stopped") }
            for event in batch { try handle(event) }
            batch.removeAll(keepingCapacity: true)
            for message in try connection.receiveSlotMessages() { try handle(message) }
            try advance(at: Clock.steadyMilliseconds())
            if snapshot == nil { connection.flush() }
            noteUnsentChanges()
            guard events.prepareToSleep() else { continue }
            let isWaiting =
                migration.current == .waitsForSnapshot || migration.current == .waitsForPause || hasAskedForPause
            let count = poller.wait(milliseconds: isWaiting ? 5 : 100)
            for index in 0..<count { _ = poller.event(at: index) }
            events.didWake()
        }
    }

    /// Ends the write pause, the grant, the snapshot and the recording of changes, after success or failure.
    func end() {
        let (export, migrations) = (export, migrations)
        let resume: @Sendable () -> Void = {
            migrations.core.endPause(for: .migration(export.migration.name))
            migrations.core.transactions.reopen(after: export.migration.name)
        }
        if migration.current == .succeeded { resume() }
        migrations.cluster?.tell { context in
            export.release.end(&context.state, at: context.now)
            // If the slots stay here, writes go on when this node has its new epoch.
            migrations.cluster?.tell { _ in resume() }
        }
        if pauseStart > 0 {
            let microseconds = (Clock.monotonicNanoseconds() - pauseStart) / 1000
            migrations.log.notice("\(migration.description): writes were paused for \(microseconds) µs")
        }
        snapshot?.cancel()
        migrations.core.post(
            .perform { executor in
                guard export.isRecording.exchange(false, ordering: .relaxed) else { return }
                let log = migrations.storage.changeLog
                migrations.changes.remove(export)
                executor.withPartitions(executor.core.partitions.all) { log.migrationsDidChange(by: -1, executor) }
            },
            to: 0
        )
    }

    // MARK: Steps

    /// Takes the next step if its time has come, and checks the time limits.
    private func advance(at now: Int64) throws(SlotMigrationFailure) {
        let progress = migration.progress
        guard !progress.state.isFinal, handOver == .notBegun || handOver == .granted else { return }
        if now >= pauseEnd {
            throw SlotMigrationFailure(
                "Unpaused before migration completed (migration may have succeeded with lost writes)"
            )
        }
        if progress.state == .isGranted {
            // The target closes the connection when it has taken the slots. But the target may also have crashed, so
            // the wait for its claim on the cluster bus is limited.
            if connection.isClosed { pauseEnd = min(pauseEnd, now + Self.longestClaim) }
            return
        }
        if connection.isClosed { throw .lostTarget }
        guard now - progress.heardAt <= Int64(configuration.replicationTimeoutSeconds) * 1000 else { throw .silence }
        if now - lastAcknowledgement >= 1000 {
            lastAcknowledgement = now
            if snapshot == nil { connection.queue(.acknowledgement) }
        }
        // While the snapshot's thread writes to the socket, this thread must not.
        if progress.state == .waitsForSnapshot, !isMeasuring, snapshot == nil, connection.unsentByteCount == 0,
            migrations.storage.reserveSnapshot()
        {
            sendSnapshot()
        }
        let limit = configuration.slotMigrationPauseByteCount
        if progress.state == .waitsForPause, !hasAskedForPause, limit < 0 || connection.unsentByteCount <= limit,
            try drain.advance(migration, migrations, at: now)
        {
            pauseWrites()
        }
    }

    /// Sends all keys in the migrating slots. From this moment on, their changes are kept.
    private func sendSnapshot() {
        let (export, migrations, transport) = (export, migrations, connection.transport)
        let timeout = configuration.replicationTimeoutSeconds
        let output = SlotSnapshotOutput(transport, timeoutSeconds: timeout, target: export.targetKind)
        let thread = SnapshotThread(migrations.storage, configuration, slots: migration.slots) { output }
        snapshot = thread
        thread.start(
            atStart: { executor in
                // Only a target that knows this record gets slots of such a cluster.
                if executor.placement != .spread {
                    output.preamble = ChangeGroup.command([Array("PING".utf8), executor.placementRule.record])
                }
                if case let record = executor.core.standbyRecord, record.role != .absent, export.targetKind == .apus {
                    output.preamble += ChangeGroup.command([Array("PING".utf8), record.encoded])
                }
                export.migration.move(to: .sendsSnapshot)
                export.isRecording.store(true, ordering: .relaxed)
                migrations.changes.add(export)
                migrations.storage.changeLog.migrationsDidChange(by: 1, executor)
                migrations.tellRedisReplicas(of: export.migration)
            },
            atEnd: { result in
                let failure: SystemError? = if case .failure(let error) = result { error } else { nil }
                export.events.post(.snapshotDidEnd(failure))
                migrations.storage.releaseSnapshot()
            }
        )
    }

    /// As in Redis, the target of a `MigrationTask` gets all libraries first. They replace those with the same names.
    private func replaceLibraries() {
        let libraries = migrations.core.scripts.librarySources
        guard export.isOfTask, !libraries.isEmpty else { return }
        if export.targetKind == .redis8 {
            // Redis refuses a library that uses the names of Valkey. The others must arrive all the same.
            let words = ["FUNCTION", "LOAD", "REPLACE"].map { Array($0.utf8) }
            for source in libraries { connection.queue(ChangeGroup.command(words + [source])) }
        } else {
            let payload = DumpPayload.encode(libraries: libraries)
            connection.queue(
                ChangeGroup.command([Array("FUNCTION".utf8), Array("RESTORE".utf8), payload, Array("REPLACE".utf8)])
            )
        }
    }

    /// Offers the libraries to a target of Apus, unless they are the same as at the last call.
    private func sendLibraries() {
        let version = migrations.core.scripts.libraryVersion
        guard export.targetKind == .apus, exchange(&libraryVersion, with: version) != version else { return }
        for source in migrations.core.scripts.librarySources { connection.queue(SourceNote.command(library: source)) }
    }

    /// Sends data such as the dictionaries of search to a new shard, or to the heir of a shard that ends.
    private func sendFeatureData() {
        guard export.targetKind == .apus, let map = migrations.core.conditions.current.slotMap,
            map.supports(.fullSearch),
            let target = map.members.first(where: { $0.id == migration.target })?.index
        else { return }
        let owners = Set(SlotSet(0..<slotCount).subtracting(migration.slots).compactMap(map.owner))
        guard !owners.isSuperset(of: [.myself, target]) else { return }
        for state in migrations.core.featureStates where type(of: state).movesWithSlots {
            // A feature can read what it has just saved.
            let commands = state.save().flatMap { try? type(of: state).commands(creating: $0.data) }
            for words in commands ?? [] { connection.queue(ChangeGroup.command(words)) }
        }
    }

    private func pauseWrites() {
        hasAskedForPause = true
        let (export, migrations) = (export, migrations)
        migrations.cluster?.tell { context in
            export.release.prepare(&context.state)
            // The next request runs after nodes.conf was saved.
            migrations.cluster?.tell { _ in migrations.core.post(.perform { Self.pauseWrites(for: export, $0) }, to: 0)
            }
        }
    }

    /// Pauses the writes of all clients, until this thread ends the pause. All changes before the pause arrive as
    /// events before `writesArePaused`.
    private static func pauseWrites(for export: SlotExport, _ executor: Executor) {
        guard !export.migration.current.isFinal else { return }
        let reason = PauseReason.migration(export.migration.name)
        // A long command would store its result after the pause has begun.
        guard executor.withAllValues({ executor.pause(.write, until: .max, for: reason) }) else {
            return executor.maintainer.afterNextTick { pauseWrites(for: export, $0) }
        }
        // The export may have ended just before the pause began.
        if export.migration.current.isFinal { executor.core.endPause(for: reason) }
        export.events.post(.writesArePaused)
    }

    /// How long to wait for the target to claim the slots after the connection has closed, in milliseconds.
    private static let longestClaim: Int64 = 2000

    /// Asks the cluster's thread to let the target take the slots.
    private func requestHandOver() {
        handOver = .requested
        let (export, migration, cluster) = (export, migration, migrations.cluster)
        cluster?.tell { context in
            guard !migration.current.isFinal else { return }
            guard let permission = export.release.permit(&context.state, at: context.now) else {
                return export.events.post(.offerDidEnd(isTaken: false))
            }
            // The next request runs after nodes.conf was saved and the slot map was published.
            cluster?.tell { _ in export.events.post(.ownershipIsGranted(offer: permission.offer)) }
        }
    }

    private func sendGrant(offer: SlotTransfer?) {
        let clock = migrations.storage.logicalClock
        if clock.isUsed, export.targetKind == .apus { connection.queue(SourceNote.command(time: clock.exactTime())) }
        guard let offer else {
            (handOver, pauseEnd) = (.granted, max(pauseEnd, Clock.steadyMilliseconds() + Self.longestClaim))
            return connection.queue(.ownershipGrant)
        }
        handOver = .offered
        // The target must not show changes that this shard could still lose.
        let isConfirmed = !migrations.replication.writeQuorum.isMissing(
            upTo: migrations.storage.changeLog.lastChangeOffset
        )
        connection.queue(SlotMigrationMessage.grant(in: offer.sourceEpoch, allowsReads: isConfirmed))
        connection.flush()
        // From now on, the slot map holds back the commands on the offered slots, and no others.
        migrations.core.endPause(for: .migration(migration.name))
    }

    // MARK: Events

    private func handle(_ event: SlotExport.Event) throws(SlotMigrationFailure) {
        switch event {
        case .change where handOver == .offered: break  // Keys may expire or be evicted.
        case .change(let change, let database):
            let command = database == selectedDatabase ? change : ChangeGroup.select(database) + change
            selectedDatabase = database
            if isStreaming {
                connection.queue(command)
            } else {
                waitingChanges.append(command)
                waitingByteCount += command.count
            }
            let limit = configuration.clientOutputBufferLimits[.replica].hardBytes
            if limit > 0, waitingByteCount + connection.unsentByteCount > limit { throw .slowTarget }
        case .sizeIsKnown(let shares):
            isMeasuring = false
            connection.queue(SourceNote.commands(shares: shares))
            replaceLibraries()
            connection.flush()
        case .snapshotDidEnd(let failure):
            snapshot = nil
            if let failure {
                _ = try connection.receiveSlotMessages()  // The target may have told why it has closed the connection.
                throw SlotMigrationFailure("The snapshot of the slots failed: \(failure)")
            }
            if export.targetKind == .apus { connection.queue(SourceNote.command(serves: migrations.isClusterUp)) }
            sendLibraries()
            connection.queue(.snapshotEnd)
            waitingChanges.forEach(connection.queue)
            (waitingChanges, waitingByteCount, isStreaming) = ([], 0, true)
            migration.move(to: .sendsChanges)
        case .writesArePaused:
            let limit =
                export.request.runsRedis8
                ? Int64(configuration.migrationTasks.pauseMilliseconds)
                : Int64(min(configuration.clusterManualFailoverTimeoutMilliseconds, 1 << 40)) * 2
            let now = Clock.steadyMilliseconds()
            (pauseEnd, pauseStart) = (now + limit, Clock.monotonicNanoseconds())
            migration.update { $0.pausedAt = now }
            migration.move(to: .isPaused)
            sendLibraries()
            sendFeatureData()
            connection.queue(.pause)
        case .ownershipIsGranted(let offer): sendGrant(offer: offer)
        case .offerDidEnd(let isTaken):
            guard isTaken else { throw .cancelledOffer }
            migration.move(to: .succeeded)
        case .ownersDidChange where handOver == .offered: break
        case .ownersDidChange(let map):
            let isTaken = migration.target.map { map.isOwner($0, of: migration.slots) } ?? false
            if isTaken, migration.current == .isGranted {
                migration.move(to: .succeeded)
            } else if !migration.slots.allSatisfy(map.isMine) || !map.isPrimary {
                throw .lostSlots
            }
        case .ended: break
        }
    }

    private func handle(_ message: SlotMigrationMessage) throws(SlotMigrationFailure) {
        migration.noteSignOfLife()
        guard let next = migration.current.after(message) else { throw .transition }
        migration.move(to: next)
        if message == .ownershipRequest { requestHandOver() }
    }

    private func noteUnsentChanges() {
        let (unsent, copied) = (waitingByteCount + connection.unsentByteCount, migrations.core.snapshotByteCount)
        migration.update { progress in
            progress.unsentByteCount = unsent
            if progress.state == .sendsSnapshot { progress.copiedByteCount = max(progress.copiedByteCount, copied) }
        }
    }
}

extension SlotExport {
    fileprivate var release: SlotRelease { SlotRelease(of: migration.slots, name: migration.name, to: request.target) }
}
