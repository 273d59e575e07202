// A node's part in the archive (docs/internals/archive.md).
//
//     change log ── Marker ── Spooler ──┐
//                                       ├── Spool ── Uploader ── store
//     snapshot ──── BaseFiles ──────────┘

package import ApusArchive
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
}

/// Thread: any, unless a function has an executor, which is the first worker's.
package final class Archiver: Sendable {
    struct State {
        var settings = ArchiveSettings()
        /// Nil while the archive is off.
        var marker: Marker?
        var spool: Spool?
        /// That of the last marker.
        var owner = ""
        var claim = Claim()
        var isLoaded = false
        /// Whether the node has served clients or followed a primary since its start.
        var hasRejoined = false
        /// Why the cluster cannot have an archive.
        var obstacle: String?
        var progress = UploadProgress()
        var bases = BaseSchedule()
        var audits = AuditSchedule()
        var archive: Archive?
        /// Its endpoint and its URL.
        var place = ""
        var definitionsVersion: Int?
        /// Those that are not in the spool yet.
        var definitions: [ObjectName: Definitions] = [:]
        /// Outside a cluster: when this node has begun its timeline, until it knows that no other one writes.
        var unconfirmedStart: Int64?
        var ownTimelines: Set<TimelineID> = []
        var isUploadUrgent = false
    }

    let storage: Storage
    unowned let host: any ArchiverHost
    let state = Mutex(State())
    /// Held while the disk is written, so no worker takes it, except to start and to stop. It comes before all other locks.
    let spooler = Mutex<Spooler?>(nil)
    let uploadAlarm = Alarm()

    package init(_ storage: Storage, host: any ArchiverHost) {
        (self.storage, self.host) = (storage, host)
        if !storage.core.isClusterEnabled { state.withLock { $0.claim = Claim(owning: SlotSet(0..<slotCount)) } }
    }

    package var clock: LogicalClock { storage.logicalClock }
    var log: ChangeLog { storage.changeLog }

    // MARK: Starting and stopping

    /// Continues the archive at the position of the loaded files, before the first change. All partitions must be locked.
    package func dataWereLoaded(_ configuration: Configuration, _ executor: Executor) {
        state.withLock { $0.isLoaded = true }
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
        let lineage = position.lineages.last { $0.history == history }
        // Other files may have changes that the archive has never seen.
        let isEmpty = executor.call.keyspaces.allSatisfy { $0.totalCount == 0 }
        marker.resume(lineage, after: lineage != nil || isEmpty ? position.own : nil)
    }

    /// All partitions must be locked.
    @discardableResult
    private func start(_ configuration: Configuration, _ executor: Executor) -> Marker? {
        state.withLock { $0.settings = configuration.archive }
        do {
            let position = try spooler.withLock { try $0?.position ?? open(configuration, &$0) }
            clock.observe(position.time + LogicalClock.step)
            let marker = Marker(
                clock,
                owner: position.owner,
                databaseCount: storage.core.partitions.databaseCount,
                didBegin: { [unowned self] in tendSoon() },
                spool: { [unowned self] in spoolLog() }
            )
            log.keep(executor)
            log.setMarker(marker)
            state.withLock { state in
                marker.adopt(state.claim)
                if let own = position.own { state.ownTimelines.insert(own.timeline) }
                (state.marker, state.progress.baseFailure) = (marker, nil)
            }
            tendSoon()
            return marker
        } catch {
            noteBase(failure: "The archive cannot start: \(error)")
            return nil
        }
    }

    private func open(_ configuration: Configuration, _ spooler: inout Spooler?) throws -> SpoolPosition {
        let spool = try Spool(folder: configuration.spoolPath)
        let new = try Spooler(spool, configuration.archive)
        spooler = new
        state.withLock { $0.spool = spool }
        if !startThreads(spool) {
            state.withLock { $0.progress.uploadFailure = ("The archive cannot start: \(Thread.refusalReason)", 0) }
        }
        return new.position
    }

    private func stop(_ marker: Marker) {
        spoolLog()
        spooler.withLock { spooler in
            state.withLock { ($0.marker, $0.owner) = (nil, marker.owner) }
            spooler?.close(forgettingLog: true)
        }
        marker.end()
        log.setMarker(nil)
    }

    /// Uploads the end of the log, unless the store is away or slow. No change may follow.
    package func finish() {
        guard let spool = state.withLock({ $0.marker == nil ? nil : $0.spool }) else { return }
        clock.observe(clock.time() + LogicalClock.step)
        state.withLock { $0.isUploadUrgent = true }
        spoolLog()
        let deadline = Clock.steadyMilliseconds() + 5000
        while !spool.next.isEmpty, uploadTerms != nil, state.withLock({ $0.progress.uploadFailure == nil }),
            Clock.steadyMilliseconds() < deadline
        { usleep(2000) }
    }

    // MARK: Slots

    /// Must be called before the workers get the map, so that the log has a new slot before its first change.
    package func adopt(_ map: SlotMap, epoch: UInt64) {
        let hasOlderGateway = map.gatewayObstacle == nil && map.members.contains { $0.lacks(.logicalClock) }
        // A primary that has restarted with older data waits to be replaced. These data were never those of its shard.
        let isCurrent = state.withLock { state in
            if map.health == .ok || !map.isPrimary { state.hasRejoined = true }
            return state.hasRejoined
        }
        let claim = hasOlderGateway || !isCurrent ? Claim() : Claim(map, epoch: epoch)
        let hasFormed = map.health == .ok || state.withLock { $0.progress.hasBase }
        let lacksSlots = hasFormed && (0..<slotCount).contains { map.owner(of: $0) == nil }
        let isNews = state.withLock { state in
            state.obstacle =
                hasOlderGateway
                ? "A member has a version before 1.2, which does not pass on the logical clock."
                : lacksSlots ? "No time can be restored while a slot has no owner." : nil
            state.marker?.adopt(claim)
            return exchange(&state.claim, with: claim) != claim && state.marker != nil
        }
        if isNews { tendSoon() }
    }

    // MARK: On the first worker

    func tendSoon() { storage.core.post(.perform { [self] in tend($0) }, to: 0) }

    /// Called at each tick.
    package func adopt(_ configuration: Configuration, _ executor: Executor) {
        let (marker, isLoaded) = state.withLock { ($0.marker, $0.isLoaded) }
        guard !configuration.archive.url.isEmpty else {
            if let marker { stop(marker) }
            return state.withLock { $0.progress.baseFailure = nil }
        }
        state.withLock { $0.settings = configuration.archive }
        if marker == nil, isLoaded, !storage.isLoading {
            executor.withPartitions(storage.core.partitions.all) { start(configuration, executor) }
        }
        tend(executor)
    }

    private func tend(_ executor: Executor) {
        guard let (marker, claim) = state.withLock({ state in state.marker.map { ($0, state.claim) } }) else { return }
        let conditions = storage.core.conditions.current
        guard isPrimary(conditions) else { return }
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
        noteDefinitions(of: timeline.id, at: clock.time(), evenIfUnchanged: false)
        takeBaseIfDue(of: timeline.id, marker)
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
        guard evenIfUnchanged || state.withLock({ $0.definitionsVersion != version }) else { return }
        let definitions = host.definitions
        state.withLock { state in
            state.definitionsVersion = version
            state.definitions[ObjectName(.definitions, of: timeline, at: time)] = definitions
            state.marker?.noteDefinitions(at: time)
        }
        tendSoon()
    }

    private func takeBaseIfDue(of timeline: TimelineID, _ marker: Marker) {
        let now = BaseSchedule.Moment(timeline: timeline, offset: log.endOffset, time: clock.time())
        guard let spool = state.withLock({ $0.spool }), case let count = spool.waitingBaseCount,
            state.withLock({ !$0.progress.isLosing && $0.bases.isDue(now, waitingCount: count, $0.settings) }),
            storage.reserveSnapshot()
        else { return }
        var configuration = storage.configuration.current
        (configuration.compressesDumps, configuration.hasDumpChecksum) = (false, true)
        let files = BaseFiles(spool)
        let moment = Mutex<BaseSchedule.Moment?>(nil)
        SnapshotThread(storage, configuration) { files }.start { [self] _ in
            guard marker.ownTimeline(in: log.history)?.id == timeline else { return }
            let start = BaseSchedule.Moment(timeline: timeline, offset: log.endOffset, time: clock.time())
            moment.withLock { $0 = start }
            log.selectAgain()
            noteDefinitions(of: timeline, at: start.time, evenIfUnchanged: true)
        } atEnd: { [self] result in
            defer { storage.releaseSnapshot() }
            do throws(SystemError) {
                guard case let byteCount = try result.get(), let moment = moment.withLock({ $0 }) else { return }
                try files.publish(of: timeline, offset: moment.offset, at: moment.time)
                state.withLock { state in
                    state.bases.noteBase(moment, byteCount: byteCount)
                    state.isUploadUrgent = true
                }
                noteBase(failure: nil)
            } catch {
                // FLUSHALL ends a snapshot.
                if error.code != ECANCELED { noteBase(failure: "A base cannot be written: \(error)") }
            }
        }
    }

    private func noteBase(failure: String?) {
        let former = state.withLock { state in
            if failure != nil, state.marker != nil { state.bases.noteFailure(at: clock.time()) }
            return exchange(&state.progress.baseFailure, with: failure)
        }
        if let failure, failure != former { storage.log.warning(failure) }
    }

    // MARK: Status

    /// Nil while the archive is off.
    package var status: ArchiveStatus? {
        state.withLock { state in
            guard state.marker != nil || state.progress.baseFailure != nil else { return nil }
            let hasShard = !storage.core.conditions.current.isReplica && !state.claim.isEmpty
            var status = state.progress.status(at: clock.time(), hasShard: hasShard, state.settings)
            if let obstacle = state.obstacle {
                (status.isFailing, status.failure, status.ageMilliseconds) = (true, obstacle, nil)
            }
            status.spoolByteCount = state.spool?.logByteCount ?? 0
            return status
        }
    }

    package func resetStatistics() { state.withLock { $0.progress.resetStatistics() } }
}

extension Claim {
    fileprivate init(_ map: SlotMap, epoch: UInt64) {
        self.init()
        guard map.isPrimary, !map.isForgotten else { return }
        for slot in 0..<slotCount {
            if map.owner(of: slot) != .myself {
                if map.importSource(of: slot) != nil { importing.insert(slot) }
            } else if map.waitsForHandOver(slot) {
                offered.insert(slot)
            } else if map.migrationTarget(of: slot) != nil {
                migrating.insert(slot)
            } else {
                owned.insert(slot)
            }
        }
        if !isEmpty { self.epoch = epoch }
    }
}

extension Configuration {
    fileprivate var spoolPath: String {
        archive.spoolFolder.hasPrefix("/") ? archive.spoolFolder : "\(directory)/\(archive.spoolFolder)"
    }
}
