// The steps of `apus cluster recover` that concern the archive of a node.

internal import ApusArchiveRules
internal import ApusCluster
package import ApusConfiguration
internal import ApusEngine
internal import ApusStorage
internal import ApusSystem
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
