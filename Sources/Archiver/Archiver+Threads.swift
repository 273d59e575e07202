// The threads of the archiver, which wait for the local disk, for uploads, and for lists of the store.

internal import ApusArchive
internal import ApusCluster
internal import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

extension Archiver {
    /// Returns false if the system refuses one.
    func startThreads(_ spool: Spool) -> Bool {
        let lifecycle = storage.lifecycle
        func start(_ name: String, _ alarm: Alarm = Alarm(), _ loop: @escaping @Sendable (Alarm) -> Void) -> Bool {
            lifecycle.start(name, interrupt: alarm.ring) { loop(alarm) }
        }
        return start("archive-spool") { [self] alarm in
            while !lifecycle.hasEnded {
                spoolLog()
                alarm.wait(milliseconds: 50)
            }
        }
            && start("archive-upload", uploadAlarm) { [self] alarm in
                var uploader = Uploader(self, spool)
                while !lifecycle.hasEnded { if !uploader.step() { alarm.wait(milliseconds: 500) } }
            }
            && start("archive-audit") { [self] alarm in
                while !lifecycle.hasEnded {
                    auditIfDue()
                    alarm.wait(milliseconds: 500)
                }
            }
    }

    // MARK: Spooling

    func spoolLog() {
        spooler.withLock { spooler in
            let present = state.withLock { state in
                defer { state.isUploadUrgent = false }
                return state
            }
            guard let marker = present.marker, let spool = present.spool else { return }
            let (taken, own) = log.withEnd { (marker.take(upTo: $0, in: $1), marker.ownTimeline(in: $1)) }
            // After the end, the log may have a part of an aborted script.
            guard !storage.lifecycle.hasEnded else { return }
            if let own, own.id != present.progress.timeline?.id { didBegin(own.id, own.origin) }
            for (name, definitions) in state.withLock({ exchange(&$0.definitions, with: [:]) }) {
                do { try spool.add(definitions.encoded, as: name) } catch {
                    state.withLock { $0.definitionsVersion = nil }
                }
            }
            spooler?.settings = present.settings
            for stretch in taken.stretches { spooler?.write(stretch) }
            if let time = taken.time,
                own?.needsNote == true || !present.claim.isEmpty && isPrimary(storage.core.conditions.current)
            {
                spooler?.advance(to: time, wallTime: clock.wallTime(at: time))
            }
            if spooler?.sealIfDue(isUrgent: taken.wantsUpload || present.isUploadUrgent) == true,
                present.progress.uploadFailure == nil
            {
                uploadAlarm.ring()
            }
            // The hole of a replica is a gap only if its primary fails.
            let loss = own == nil ? nil : spooler?.loss
            if let loss, !present.progress.isLosing { noteGap(loss) }
            state.withLock {
                if exchange(&$0.progress.isLosing, with: loss != nil) { $0.bases.noteGap(at: clock.time()) }
            }
        }
    }

    private func didBegin(_ timeline: TimelineID, _ origin: TimelineOrigin) {
        state.withLock { state in
            state.progress.begin(timeline, origin)
            state.ownTimelines.insert(timeline)
            state.unconfirmedStart = storage.core.isClusterEnabled ? nil : origin.time
        }
    }

    func noteGap(_ reason: String) {
        storage.log.warning("The archive has a gap: \(reason)")
        state.withLock { state in
            state.progress.noteGap(reason, at: clock.time())
            state.bases.noteGap(at: clock.time())
        }
    }

    // MARK: For the uploader

    /// Nil if the node must not use the store now.
    var uploadTerms: (settings: ArchiveSettings, owner: String, node: String?)? {
        let (settings, marker, spool, owner) = state.withLock { ($0.settings, $0.marker, $0.spool, $0.owner) }
        let hasWork = spool?.next.isEmpty == false
        guard marker != nil || hasWork else { return nil }
        guard !storage.core.isClusterEnabled else { return host.clusterIdentity.map { (settings, $0, $1) } }
        // A replica may not know the name of its primary yet.
        return hasWork || !storage.core.conditions.current.isReplica ? (settings, marker?.owner ?? owner, nil) : nil
    }

    /// A replica only uploads the rest of its past, which needs no confirmation.
    var unconfirmedStart: (time: Int64, ownTimelines: Set<TimelineID>)? {
        guard !storage.core.conditions.current.isReplica else { return nil }
        return state.withLock { state in state.unconfirmedStart.map { ($0, state.ownTimelines) } }
    }

    func confirmStart() { state.withLock { $0.unconfirmedStart = nil } }

    func didEnter(_ archive: Archive, at place: String, isNew: Bool, hasConsent: Bool) {
        state.withLock { state in
            if hasConsent { state.unconfirmedStart = nil }
            // A copy of an archive has the same id, but may lack the last uploads.
            let hasMoved = exchange(&state.place, with: place) != place
            guard let former = exchange(&state.archive, with: archive), former.id != archive.id || hasMoved else {
                return
            }
            state.audits.timeline = 0
            state.progress.forgetUploads()
            state.bases.noteGap(at: clock.time())
        }
        if isNew { storage.log.notice("This node writes into the archive \(archive.id.hexText)") }
    }

    func didUpload(_ name: ObjectName, byteCount: Int) {
        state.withLock { state in
            state.progress.noteUpload(name, byteCount: byteCount)
            if let range = name.range { state.marker?.noteArchived(name.timeline, upTo: range.upperBound) }
        }
    }

    func noteUpload(failure: String?) {
        let former = state.withLock { state in
            if failure != nil { state.progress.noteFailedUpload() }
            let since = state.progress.uploadFailure?.since ?? Clock.steadyMilliseconds()
            return exchange(&state.progress.uploadFailure, with: failure.map { ($0, since) })
        }
        if let failure, former == nil { storage.log.warning("The archive takes no uploads: \(failure)") }
        if failure == nil, former != nil { storage.log.notice("The archive takes uploads again") }
    }

    // MARK: Auditing

    /// Looks for gaps as a restore would. The owner of slot 0 also deletes what the retention no longer needs.
    private func auditIfDue() {
        let (present, now) = (state.withLock { $0 }, clock.time())
        guard let archive = present.archive, let (timeline, origin) = present.progress.timeline,
            present.progress.hasBase, present.marker != nil,
            present.progress.uploadFailure == nil, now - origin.time > 2 * present.settings.intervalMilliseconds + 1000,
            isPrimary(storage.core.conditions.current)
        else { return }
        let prunes = present.claim.owned.contains(0)
        // A slot that its target no longer imports has no complete state.
        let isWatchful =
            present.progress.auditFailure != nil || !present.claim.migrating.isEmpty || !present.audits.hasSeenWindow
        let period = min(AuditSchedule.period(present.settings), isWatchful ? 30_000 : .max)
        guard
            present.audits.timeline != timeline
                || now - present.audits.lastTime >= period
        else { return }
        var failure: String?
        do {
            var faults: [ArchiveError] = []
            let catalog = try archive.catalog(isSummary: true, faults: &faults)
            reportGaps(in: catalog, since: origin, present)
            let end = catalog.windows.last?.upperBound ?? origin.time
            let isStalled = catalog.lastTime - end > 2 * present.settings.intervalMilliseconds + 20_000
            state.withLock { ($0.progress.isStalled, $0.audits.hasSeenWindow) = (isStalled, end > origin.time) }
            if isStalled {
                failure =
                    "The last \((catalog.lastTime - end) / 1000) seconds cannot be restored. A shard does not upload "
                    + "to the same store as this one, or a slot is left open."
            }
            if prunes, present.settings.retentionMilliseconds > 0 {
                try prune(archive, catalog, retention: present.settings.retentionMilliseconds)
            }
        } catch {
            failure = "The archive cannot be listed and pruned: \(error)"
        }
        if let failure, present.progress.auditFailure == nil { storage.log.warning(failure) }
        state.withLock { ($0.audits.timeline, $0.audits.lastTime, $0.progress.auditFailure) = (timeline, now, failure) }
    }

    private func reportGaps(in catalog: Catalog, since origin: TimelineOrigin, _ present: State) {
        let windows = catalog.windows
        let gaps = zip(windows, windows.dropFirst()).map { $0.upperBound..<$1.lowerBound }
        let isNew = gaps.contains { gap in
            let isReported =
                present.progress.gapTime.map { gap.lowerBound - 1000 <= $0 && $0 <= gap.upperBound } == true
            return !isReported
                && present.audits.gaps.map { !$0.contains(gap.upperBound) } ?? (gap.upperBound >= origin.time)
        }
        state.withLock { $0.audits.gaps = Set(gaps.map(\.upperBound)) }
        let hasHole =
            present.progress.timeline.map { catalog.hasHole(in: $0.id) } == true && present.spool?.waitingBaseCount == 0
            && !present.progress.isLosing
        if isNew || hasHole { noteGap("objects are missing in the store") }
    }

    /// One wrong clock can move the logical time far ahead, so an object must be old by the wall clocks, too.
    private func prune(_ archive: Archive, _ catalog: Catalog, retention: Int64) throws {
        let oldest = min(Clock.unixMilliseconds(), catalog.wallTime(at: clock.time())) - retention
        guard
            let byWall = catalog.time(atWall: oldest)
                ?? catalog.windows.last(where: { catalog.wallTime(at: $0.upperBound) <= oldest })?.upperBound,
            let end = catalog.oldestNeededTime(for: min(byWall, clock.time() - retention))
        else { return }
        try archive.forEachObject(before: end) { if !storage.lifecycle.hasEnded { try archive.store.remove("\($0)") } }
    }
}
