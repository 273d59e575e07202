// Connects a node with the rules of its archive, which are in `ArchiveState` (docs/internals/archive.md).
//
//     change log ── Marker ── Spooler ──┐
//                                       ├── Spool ── StoreJob ── store
//     snapshot ──── BaseFiles ──────────┘

package import ApusArchive
package import ApusArchiveRules
package import ApusCluster
internal import ApusCommands
package import ApusConfiguration
package import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
package import ApusStorage
package import ApusSystem
internal import Glibc
internal import Synchronization

/// The functions that the archiver needs from the rest of the node. Thread: any.
package protocol ArchiverHost: AnyObject, Sendable {
    /// The id of the cluster, and that of the node; nil until the cluster serves its slots.
    var clusterIdentity: (cluster: String, node: String)? { get }
    /// Changes when `definitions` does.
    var definitionsVersion: Int { get }
    var definitions: Definitions { get }
    /// See `MarkContext.confirmedOffset`. Reading it takes no lock.
    var confirmedOffset: Int64? { get }
    /// Asks the replicas to confirm changes for which no client waits, such as expiries.
    func requestConfirmation()
}

/// Thread: any, unless a function has an executor, which is the first worker's.
package final class Archiver: Sendable {
    /// The workers share these with the thread of the spool.
    struct Parts {
        var settings = ArchiveSettings()
        /// Nil while the archive is off.
        var marker: Marker?
        var spool: Spool?
        var claims: ClaimTracker
        var isLoaded = false
        var definitionsVersion: Int?
        /// Those that are not in the spool yet.
        var definitions: [ObjectName: Definitions] = [:]
        var mustSeal = false
        /// When the rules last learned the end of the log, in steady seconds.
        var loggedSecond: Int64 = 0
        /// Whether the sync thread has yet to switch the archive off.
        var isStopping = false
        /// Whether the last bounded wait for a sync has timed out.
        var isSyncLate = false
        var threadFailure: String?
    }

    let storage: Storage
    unowned let host: any ArchiverHost
    let parts: Mutex<Parts>
    let rules = Mutex(ArchiveState(at: ArchiveInstant(steady: 0, logical: 0)))
    /// Held while the disk is written, so no worker takes it, except to start. This lock comes before all others.
    let spooler = Mutex<Spooler?>(nil)
    /// Whether a thread holds `spooler` in `spoolLog`.
    let isSpooling = Atomic(false)
    let isSpoolFailing = Atomic(false)
    let spoolAlarm = Alarm()
    /// Whether the thread of the spool may sleep long, because the log has not grown lately.
    let isSpoolResting = Atomic(false)
    let syncThread = SyncThread()
    let lanes = JobLanes()

    package init(_ storage: Storage, host: any ArchiverHost) {
        (self.storage, self.host) = (storage, host)
        parts = Mutex(Parts(claims: ClaimTracker(isClustered: storage.core.isClusterEnabled)))
    }

    package var clock: LogicalClock { storage.logicalClock }
    var log: ChangeLog { storage.changeLog }
    var marker: Marker? { parts.withLock { $0.marker } }

    // MARK: Starting and stopping

    /// Continues the archive at the position of the loaded files, before the first change. All partitions must be locked.
    package func dataWereLoaded(_ configuration: Configuration, _ executor: Executor) {
        parts.withLock { $0.isLoaded = true }
        guard !configuration.archive.url.isEmpty else {
            guard Files.isFolder(configuration.spoolPath),
                var spooler = try? Spooler(Spool(folder: configuration.spoolPath), configuration.archive)
            else { return }
            return spooler.close(forgettingLog: true)
        }
        guard let marker = start(configuration, executor), let position = spooler.withLock({ $0?.position }) else {
            return
        }
        let history = log.history.previousID.map(ReplicationHistory.number)
        // Files of version 1.3 name no timeline. If the spool does not know theirs, they belong to another archive.
        let (named, earlier) = storage.loading.withLock { ($0.position.timeline, $0.earlierHistories) }
        let known = position.lineages.last {
            named == 0 ? $0.history == history || earlier.contains($0.history) : $0.timeline == named
        }
        let lineage = history.flatMap { history in
            known.map { TimelineWriter.Lineage(timeline: $0.timeline, history: history) }
        }
        marker.resume(lineage, after: position.own, hasKeys: executor.call.keyspaces.contains { $0.totalCount > 0 })
    }

    /// All partitions must be locked.
    @discardableResult
    private func start(_ configuration: Configuration, _ executor: Executor) -> Marker? {
        parts.withLock { $0.settings = configuration.archive }
        do {
            let position = try spooler.withLock { try $0?.position ?? open(configuration, &$0) }
            clock.observe(position.time + LogicalClock.step)
            let marker = Marker(
                clock,
                TimelineWriter(
                    owner: position.owner,
                    databaseCount: storage.core.partitions.databaseCount,
                    parts.withLock { $0.claims.holdings() }
                ),
                context: { [unowned self] in
                    MarkContext(
                        database: $0,
                        confirmedOffset: host.confirmedOffset,
                        placement: storage.core.partitions.placementCell.rule
                    )
                },
                requestTending: { [unowned self] in tendSoon() },
                didMark: { [unowned self] in endRest() },
                spool: { [unowned self] in saveLog($0) },
                syncSpool: { [unowned self] in syncLog($0) }
            )
            log.keep(executor)
            log.setMarker(marker)
            parts.withLock { parts in
                marker.adopt(parts.claims.holdings())
                parts.marker = marker
                spareImportedKeys(parts)
            }
            send(.diskFailed(nil))
            endRest()
            tendSoon()
            return marker
        } catch {
            send(.diskFailed("The archive cannot start: \(error)"))
            return nil
        }
    }

    private func open(_ configuration: Configuration, _ spooler: inout Spooler?) throws -> SpoolPosition {
        let spool = try Spool(folder: configuration.spoolPath)
        let new = try Spooler(spool, configuration.archive)
        let site = SpoolSite(spool, storage.lifecycle)
        let writer = storage.core.isClusterEnabled ? WriterIdentity(site).member(at: configuration.archive.url) : nil
        clock.observe(new.position.time)
        rules.withLock { $0 = ArchiveState(formerTimeline: new.position.own?.timeline, writer: writer, at: now) }
        spooler = new
        parts.withLock { $0.spool = spool }
        if !startThreads(spool, site) {
            parts.withLock { $0.threadFailure = "The archive cannot start: \(Thread.refusalReason)" }
        }
        return new.position
    }

    /// Thread: as for `runRound`.
    func stop(_ marker: Marker) {
        spoolLog()
        spooler.withLock { spooler in
            parts.withLock { parts in
                parts.marker = nil
                spareImportedKeys(parts)
            }
            spooler?.close(forgettingLog: true)
        }
        marker.end()
        log.setMarker(nil)
        parts.withLock { $0.isStopping = false }
        storage.core.wake(workers: log.readingWorkers)
    }

    /// Uploads the end of the log, unless the disk or the store is away or slow. No change may follow.
    package func finish() {
        guard let spool = parts.withLock({ $0.marker == nil ? nil : $0.spool }) else { return }
        clock.observe(clock.time() + LogicalClock.step)
        sealSoon()
        let deadline = Clock.steadyMilliseconds() + 5000
        guard requestRound(givesUp: { Clock.steadyMilliseconds() >= deadline }) else {
            return storage.log.warning("The archive may lack the last changes, because its spool is not synced in time")
        }
        while !spool.isEmpty, rules.withLock({ $0.canUpload }),
            Clock.steadyMilliseconds() < deadline
        { usleep(2000) }
    }

    // MARK: Slots

    /// Must be called before the workers get the map, so that the log has a new slot before its first change.
    package func adopt(_ map: SlotMap, epoch: UInt64) {
        let recovering = storage.core.conditions.current.recoveringSlots
        let isNews = parts.withLock { parts in
            let former = parts.claims.claim
            parts.claims.recoveringSlots = recovering
            let donors = parts.claims.adopt(map, epoch: epoch, isArchiving: clock.isUsed)
            parts.marker?.adopt(parts.claims.holdings(donors: donors))
            spareImportedKeys(parts)
            return parts.claims.claim != former && parts.marker != nil
        }
        endRest()
        if isNews { tendSoon() }
    }

    /// After a MIGRATE that has timed out, the source still serves a key of which this node has a copy. The readers of
    /// the archive would take the expiry or the eviction of that copy for the end of the key.
    private func spareImportedKeys(_ parts: Parts) {
        storage.core.pinnedKeys.spare(slots: parts.marker == nil ? [] : Set(parts.claims.claim.importing))
    }

    // MARK: On the first worker

    func tendSoon() { storage.core.post(.perform { [self] in tend($0) }, to: 0) }

    /// Called at each tick.
    package func adopt(_ configuration: Configuration, _ executor: Executor) {
        let (marker, isLoaded, isStopping) = parts.withLock { ($0.marker, $0.isLoaded, $0.isStopping) }
        guard !isStopping else { return }
        guard !configuration.archive.url.isEmpty else {
            if marker != nil {
                parts.withLock { $0.isStopping = true }
                syncLog(.bounded)
            }
            if rules.withLock({ $0.hasDiskFailure }) { send(.diskFailed(nil)) }
            return
        }
        let recovering = storage.core.conditions.current.recoveringSlots
        parts.withLock { parts in
            if parts.settings != configuration.archive {
                parts.settings = configuration.archive
                endRest()
            }
            if exchange(&parts.claims.recoveringSlots, with: recovering) != recovering {
                parts.marker?.adopt(parts.claims.holdings(donors: [Note.outsideDonor]))
            }
        }
        if marker == nil, isLoaded, !storage.isLoading {
            executor.withPartitions(storage.core.partitions.all) { start(configuration, executor) }
        }
        tend(executor)
    }

    private func tend(_ executor: Executor) {
        guard let (marker, claim) = parts.withLock({ parts in parts.marker.map { ($0, parts.claims.claim) } }) else {
            return
        }
        let conditions = storage.core.conditions.current
        guard isPrimary(conditions) else { return }
        if conditions.slotMap?.hasSlots == false { marker.leaveShard() }
        if !log.backlog.isKept { executor.withPartitions(storage.core.partitions.all) { log.keep(executor) } }
        // A failover waits for a fixed offset. A node that may have been replaced must not begin a history of its own.
        let isWanted =
            marker.ownTimeline(in: log.history)?.needsNote
            ?? (!claim.isEmpty && conditions.slotMap?.health ?? .ok == .ok)
        if isWanted, conditions.pauses[.failover] == nil, conditions.pauses[.shutdown] == nil {
            log.markIfDue()
            storage.core.wake(workers: log.readingWorkers)
        }
        guard let timeline = marker.ownTimeline(in: log.history) else { return }
        logConfirmation()
        // After a restart without files, the first definitions precede the timeline, and so they stand for a base.
        let isFirst = timeline.origin.predecessor != 0 && parts.withLock { $0.definitionsVersion == nil }
        let isBase = isFirst && storage.loading.withLock { $0.totalBytes == 0 }
        noteDefinitions(of: timeline.id, at: isBase ? timeline.origin.time - 1 : clock.time(), evenIfUnchanged: false)
        // The rules do not know of a base until it is written, and would ask for a second one.
        guard !storage.isSnapshotRunning.load(ordering: .acquiring) else { return }
        // While the log stands still, only the age of a base can make a new base due.
        let second = executor.now / 1000
        guard
            parts.withLock({ exchange(&$0.loggedSecond, with: second) }) != second
                || !isSpoolResting.load(ordering: .relaxed)
        else { return }
        send(.logged(LogPosition(timeline: timeline.id, offset: log.endOffset, time: clock.time())))
    }

    /// Adds a mark if the write quorum has confirmed further changes, because a feed waits for that.
    package func logConfirmation() {
        let conditions = storage.core.conditions.current
        guard let marker, let logged = marker.loggedConfirmation, logged < log.lastChangeOffset,
            marker.ownTimeline(in: log.history) != nil, isPrimary(conditions),
            conditions.pauses[.failover] == nil, conditions.pauses[.shutdown] == nil
        else { return }
        if host.confirmedOffset ?? .max > logged {
            log.markIfDue()
            storage.core.wake(workers: log.readingWorkers)
        }
        host.requestConfirmation()
    }

    /// Whether this node may say that its shard has no other changes than its own.
    func isPrimary(_ conditions: Conditions) -> Bool {
        let isReplica =
            conditions.isReplica || conditions.slotMap?.isPrimary == false
            || storage.configuration.withLock { $0.primary != nil }
        return !isReplica && !conditions.isLoading && Clock.bootMilliseconds() < storage.core.conditions.leaseEnd
    }

    private func noteDefinitions(of timeline: TimelineID, at time: Int64, evenIfUnchanged: Bool) {
        let version = host.definitionsVersion
        guard evenIfUnchanged || parts.withLock({ $0.definitionsVersion != version }) else { return }
        let definitions = host.definitions
        parts.withLock { parts in
            parts.definitionsVersion = version
            parts.definitions[ObjectName(.definitions, of: timeline, at: time)] = definitions
            parts.marker?.noteDefinitions(at: time)
        }
        tendSoon()
    }

    func takeBase() {
        guard let marker, let timeline = marker.ownTimeline(in: log.history)?.id,
            let spool = parts.withLock({ $0.spool }),
            storage.reserveSnapshot()
        else { return }
        var configuration = storage.configuration.current
        (configuration.dumpCompression, configuration.hasDumpChecksum) = (.no, true)
        let files = BaseFiles(spool)
        let moment = Mutex<LogPosition?>(nil)
        SnapshotThread(storage, configuration) { files }.start { [self] _ in
            guard marker.ownTimeline(in: log.history)?.id == timeline else { return }
            let start = LogPosition(timeline: timeline, offset: log.endOffset, time: clock.time())
            moment.withLock { $0 = start }
            log.selectAgain()
            noteDefinitions(of: timeline, at: start.time, evenIfUnchanged: true)
        } atEnd: { [self] result in
            defer { storage.releaseSnapshot() }
            do throws(SystemError) {
                guard case let byteCount = try result.get(), let moment = moment.withLock({ $0 }) else { return }
                try files.publish(of: timeline, offset: moment.offset, at: moment.time)
                send(.baseWritten(moment, byteCount: byteCount))
            } catch {
                // FLUSHALL ends a snapshot.
                if error.code != ECANCELED { send(.diskFailed("A base cannot be written: \(error)")) }
            }
        }
    }

    // MARK: Status

    /// Nil while the archive is off.
    package var status: ArchiveStatus? {
        let present = parts.withLock { $0 }
        var status = rules.withLock { present.marker != nil || $0.hasDiskFailure ? $0.status(at: now) : nil }
        status?.spoolByteCount = present.spool?.logByteCount ?? 0
        if let failure = present.threadFailure {
            status?.health = .failing
            status?.failure = failure
        }
        return status
    }

    /// Whether the spool loses log because its disk has failed.
    package var hasSpoolError: Bool { isSpoolFailing.load(ordering: .relaxed) && parts.withLock { $0.marker != nil } }

    /// See `ArchiveStatus.isPending`. This property is much cheaper than the whole status.
    package var isPending: Bool {
        let isOn = parts.withLock { $0.marker != nil }
        return rules.withLock { (isOn || $0.hasDiskFailure) && $0.isPending }
    }

    package func resetStatistics() { send(.statisticsReset) }
}

extension Configuration {
    var spoolPath: String {
        archive.spoolFolder.hasPrefix("/") ? archive.spoolFolder : "\(directory)/\(archive.spoolFolder)"
    }
}
