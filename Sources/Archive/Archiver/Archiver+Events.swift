// Tells the rules what happens on the node, and carries out their effects.

internal import ApusArchive
internal import ApusArchiveRules
internal import ApusConfiguration
internal import ApusEngine
internal import ApusStorage
internal import ApusSystem
internal import Synchronization

extension Archiver {
    var now: ArchiveInstant { ArchiveInstant(steady: Clock.steadyMilliseconds(), logical: clock.time()) }

    /// No effect waits for a disk or the store.
    func send(_ event: ArchiveEvent) {
        var effects: [ArchiveEffect] = []
        rules.withLock { $0.handle(event, at: now, into: &effects) }
        for effect in effects {
            switch effect {
            case .run(let job): lanes.add(job)
            case .takeBase: takeBase()
            case .seal: sealSoon()
            case .restartTimeline: marker?.restart()
            case .advanceClock(let time): clock.observe(time + LogicalClock.step)
            case .noteArchived(let timeline, let offset): marker?.noteArchived(timeline, upTo: offset)
            case .notice(let text): storage.log.notice(text)
            case .warning(let text): storage.log.warning(text)
            }
        }
    }

    package func sealSoon() {
        parts.withLock { $0.mustSeal = true }
        spoolAlarm.ring()
    }

    /// Returns false if the system refuses a thread.
    func startThreads(_ spool: Spool, _ site: SpoolSite) -> Bool {
        syncThread.start(storage.lifecycle) { [self] isRequested in
            storage.lifecycle.diskWaits.during(.spool) { runRound(isRequested: isRequested) }
        }
            && lanes.start(storage.lifecycle) { [self] in send($0.run(at: site)) }
            && storage.lifecycle.start("archive-spool", interrupt: spoolAlarm.ring) { [self] in
                runSpool(spool, site)
            }
    }

    /// The log has grown, or the `NodeFacts` may have changed.
    func endRest() { if isSpoolResting.exchange(false, ordering: .sequentiallyConsistent) { spoolAlarm.ring() } }

    /// The pause between two rounds of the spool's thread, while the archive has work and while it has none.
    private static let roundMilliseconds: (working: Int64, resting: Int64) = (50, 1000)

    /// After a change, a primary goes on comparing its clocks so long, so that a step of the wall clock is placed exactly.
    private static let watchingMilliseconds: Int64 = 1000

    /// The loop of the spool's thread.
    private func runSpool(_ spool: Spool, _ site: SpoolSite) {
        var (offsets, restTime) = ((end: log.endOffset, change: log.lastChangeOffset), Int64.min)
        while !storage.lifecycle.hasEnded {
            // This comes first, so that a change during the round rings the alarm.
            let isQuiet = Clock.steadyMilliseconds() >= restTime
            isSpoolResting.store(isQuiet, ordering: .sequentiallyConsistent)
            spoolLog()
            if spool.hasUnpublished { syncThread.wake() }
            let spooled = spool.takeNew()
            let facts = facts(hasConsent: site.hasConsent)
            send(.tick(facts, spooled: spooled))

            let (former, now) = (exchange(&offsets, with: (log.endOffset, log.lastChangeOffset)), now)
            if offsets != former {
                let isWatched = offsets.change != former.change && !facts.isReplica
                restTime = max(
                    restTime,
                    now.steady + (isWatched ? Self.watchingMilliseconds : Self.roundMilliseconds.working)
                )
            }
            let rests = isQuiet && offsets == former && rules.withLock { $0.isAtRest(at: now) }
            if !rests { isSpoolResting.store(false, ordering: .sequentiallyConsistent) }
            spoolAlarm.wait(
                milliseconds: Int32(clamping: rests ? restingTime(at: now.steady) : Self.roundMilliseconds.working)
            )
        }
    }

    private func restingTime(at now: Int64) -> Int64 {
        let sealTime = marker == nil ? nil : spooler.withLock { $0?.sealTime }
        return max(1, min(Self.roundMilliseconds.resting, sealTime.map { $0 - now } ?? .max))
    }

    private func facts(hasConsent: Bool) -> NodeFacts {
        let present = parts.withLock { $0 }
        var facts = NodeFacts()
        (facts.settings, facts.isEnabled, facts.hasConsent) = (present.settings, present.marker != nil, hasConsent)
        facts.isClustered = storage.core.isClusterEnabled
        facts.isReplica = storage.core.conditions.current.isReplica
        (facts.claim, facts.obstacle) = (present.claims.claim, present.claims.obstacle)
        if facts.isClustered {
            facts.writer = host.clusterIdentity.map { WriterName(owner: $0.cluster, node: $0.node) }
        } else {
            facts.writer = present.marker.map { WriterName(owner: $0.owner, node: nil) }
        }
        let (loss, predecessor) = spooler.withLock { ($0?.takeLoss(), $0?.position.uploadedByPrimary) }
        facts.uploadedPredecessor = predecessor
        if let own = present.marker?.ownTimeline(in: log.history) {
            // The hole of a replica is a gap only if its primary fails.
            (facts.timeline, facts.origin, facts.loss) = (own.id, own.origin, loss)
        } else if let followed = present.marker?.followedTimeline {
            (facts.timeline, facts.clockLead) = (followed.id, facts.isClustered ? 0 : followed.clockLead)
        }
        return facts
    }

    /// Must be called before the notes that name the definitions are published.
    func storeDefinitions(in spool: Spool) {
        while let (name, definitions) = parts.withLock({ $0.definitions.popFirst() }) {
            do { try spool.add(definitions.encoded, as: name) } catch {
                parts.withLock { $0.definitionsVersion = nil }
            }
        }
    }

    /// Moves the new log into the spool.
    func spoolLog() { storage.lifecycle.diskWaits.during(.spool, fillSpool) }

    private func fillSpool() {
        spooler.withLock { spooler in
            isSpooling.store(true, ordering: .relaxed)
            defer { isSpooling.store(false, ordering: .relaxed) }
            let present = parts.withLock { parts in
                defer { parts.mustSeal = false }
                return parts
            }
            guard let marker = present.marker, let spool = present.spool else { return }
            let (taken, own) = log.withEnd { (marker.take(upTo: $0, in: $1), marker.ownTimeline(in: $1)) }
            // After the end, the log may have a part of an aborted script.
            guard !storage.lifecycle.hasEnded else { return }
            if parts.withLock({ !$0.definitions.isEmpty }), spool.awaitSyncs() { storeDefinitions(in: spool) }
            spooler?.settings = present.settings
            for stretch in taken.stretches { spooler?.write(stretch) }
            if let time = taken.time,
                own?.needsNote == true || !present.claims.claim.isEmpty && isPrimary(storage.core.conditions.current)
            {
                spooler?.advance(to: time, wallTime: clock.wallTime(at: time))
            }
            spooler?.sealIfDue(isUrgent: taken.wantsUpload || present.mustSeal)
            isSpoolFailing.store(spooler?.hasDiskError == true, ordering: .relaxed)
        }
    }
}
