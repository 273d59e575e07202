// The steps of `apus cluster recover` that concern the archive of a node.

internal import ApusArchive
internal import ApusArchiveRules
internal import ApusCluster
package import ApusConfiguration
internal import ApusEngine
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Glibc
internal import Synchronization

extension Archiver {
    /// Times are logical.
    package struct Uploads: Sendable {
        /// Now; nil while the log still leaves out slots that a recovery has closed.
        package let time: Int64?
        /// The store has a base of this primary, and its log before this time.
        package let restorableTime: Int64?
        package let byteCount: Int
    }

    /// When an earlier process has last added to the spool, in Unix milliseconds; nil without an archive.
    package static func timeOfSpool(_ configuration: Configuration) -> Int64? {
        configuration.archive.url.isEmpty ? nil : Files.modificationTime(configuration.spoolPath)
    }

    package static func consentPath(_ configuration: Configuration) -> String {
        "\(configuration.spoolPath)/\(SpoolSite.consentFile)"
    }

    /// Whether the store has log of this node that its spool does not know, so that the node's files are an old copy.
    /// The spool knows of each upload, also after a crash. Returns false if the store gives no answer in three seconds.
    package func isAheadOfSpool(_ configuration: Configuration) -> Bool {
        guard let position = (try? Spool(folder: configuration.spoolPath)).map(SpoolPosition.init),
            let own = position.own
        else { return false }
        let answer = Mutex<Bool?>(nil)
        let (settings, time) = (configuration.archive, position.time)
        let isStarted = storage.lifecycle.start("archive-check") {
            let isAhead = try? Self.hasLog(after: own, since: time, settings)
            answer.withLock { $0 = isAhead == true }
        }
        let deadline = Clock.steadyMilliseconds() + 3000
        while isStarted, answer.withLock({ $0 }) == nil, Clock.steadyMilliseconds() < deadline { usleep(1000) }
        return answer.withLock { $0 } == true
    }

    private static func hasLog(
        after own: (timeline: TimelineID, end: Int64),
        since time: Int64,
        _ settings: ArchiveSettings
    ) throws -> Bool {
        let envelope = try Envelope(keyFile: settings.encryptionKeyFile)
        guard let archive = try Archive(settings.openStore(attemptCount: 1), envelope) else { return false }
        var isFound = false
        try archive.list("notes", from: time) { name in
            isFound = try archive.read(name).withBytes { Note.all(in: $0) }.contains {
                $0.origin.predecessor == own.timeline
            }
            return !isFound
        }
        guard !isFound else { return true }
        // The other shards go on while this node is down. A minute of its own log is enough to decide.
        var end = Int64.max
        try archive.list("log", from: time) { name in
            end = min(end, name.time + 2 * settings.intervalMilliseconds + 60_000)
            isFound = name.timeline == own.timeline && name.range?.upperBound ?? 0 > own.end
            return !isFound && name.time < end
        }
        return isFound
    }

    /// Does what an operator does by creating the file `adopt`.
    ///
    /// - Parameter time: the archive gets no earlier time of this cluster. Nil lets it get all.
    package func giveConsent(from time: Int64?) throws {
        if let spool = parts.withLock({ $0.spool }) {
            try spool.write(time.map { [[SpoolSite.consentField, "\($0)"]] } ?? [], to: SpoolSite.consentFile)
        }
        endRest()
    }

    /// Ends the wait for `archive-interval`. Returns nil while the archive is off.
    package func hurryUploads() -> Uploads? {
        guard let status else { return nil }
        sealSoon()
        let map = storage.core.conditions.current.slotMap
        let isOpen = !parts.withLock { $0.claims.recoveringSlots }.contains { map?.isMine($0) == true }
        return Uploads(
            time: isOpen ? clock.time() : nil,
            restorableTime: status.restorableTime,
            byteCount: status.uploadedByteCount
        )
    }
}
