// Decides who waits for the disk of the spool, and for how long (docs/internals/archive.md, "A slow disk").

internal import ApusStorage
internal import ApusSystem
internal import Glibc
internal import Synchronization

extension Archiver {
    /// A thread that is in `spoolLog` for longer probably waits for a sync.
    private static let spoolingMilliseconds: Int64 = 100

    /// See `ChangeMarker.save`.
    func saveLog(_ wait: ArchiveWait) {
        guard wait == .bounded else { return spoolLog() }
        guard !syncThread.isOverdue else { return spoolAlarm.ring() }
        let deadline = Clock.steadyMilliseconds() + Self.spoolingMilliseconds
        while isSpooling.load(ordering: .relaxed) {
            guard Clock.steadyMilliseconds() < deadline else { return syncLog(.bounded) }
            usleep(100)
        }
        spoolLog()
    }

    /// See `ChangeMarker.sync`.
    func syncLog(_ wait: ArchiveWait) {
        guard wait == .bounded else {
            return parts.withLock { $0.spool }.map { storage.lifecycle.diskWaits.during(.spool, $0.syncLog) } ?? ()
        }
        let deadline = Clock.steadyMilliseconds() + SyncThread.patienceMilliseconds
        let isLate = !requestRound { syncThread.isOverdue || Clock.steadyMilliseconds() >= deadline }
        guard parts.withLock({ exchange(&$0.isSyncLate, with: isLate) }) != isLate else { return }
        if isLate {
            storage.log.warning(
                "A sync of the archive's spool takes more than two seconds. The node goes on without it, "
                    + "so a crash may leave a gap in the archive"
            )
        } else {
            storage.log.notice("The archive's spool is synced in time again")
        }
    }

    /// Lets the sync thread save, sync and publish the log so far. Returns false if the wait has ended before that.
    func requestRound(givesUp: () -> Bool) -> Bool {
        guard syncThread.isStarted else {
            runRound(isRequested: true)
            return true
        }
        return syncThread.request { storage.lifecycle.hasEnded || givesUp() }
    }

    /// Thread: the sync thread, unless the system has refused it.
    func runRound(isRequested: Bool) {
        guard let spool = parts.withLock({ $0.spool }) else { return }
        if isRequested {
            spoolLog()
            spool.syncLog()
        }
        guard !storage.lifecycle.hasEnded else { return }
        if let marker = parts.withLock({ $0.isStopping ? $0.marker : nil }) { stop(marker) }
        guard isRequested || spool.hasUnpublished else { return }
        storeDefinitions(in: spool)
        spool.publish()
        spoolAlarm.ring()
    }
}
