// Moves the objects of the spool to the store, and tries again for as long as that fails.

internal import ApusArchive
internal import ApusConfiguration
internal import ApusProtocol
internal import ApusSystem

/// Thread: `archive-upload`.
struct Uploader {
    private static let renewalMilliseconds: Int64 = 60_000

    private unowned let archiver: Archiver
    private let spool: Spool
    private var identity: WriterIdentity
    private var connection: (archive: Archive, settings: ArchiveSettings, owner: String)?
    /// A copy of a disk must give its original the time for a renewal.
    private var renewalTime = Clock.steadyMilliseconds() + 3 * renewalMilliseconds / 2

    init(_ archiver: Archiver, _ spool: Spool) {
        (self.archiver, self.spool, identity) = (archiver, spool, WriterIdentity(spool))
    }

    /// Returns whether it can do more at once.
    mutating func step() -> Bool {
        do {
            guard let archive = try connect(), case let names = spool.next, try isSoleWriter(archive) else {
                return false
            }
            for name in names { try upload(name, to: archive) }
            archiver.noteUpload(failure: nil)
            return !names.isEmpty
        } catch {
            connection = nil
            archiver.noteUpload(failure: "\(error)")
            return false
        }
    }

    /// Returns nil while the node does not know yet to which server or cluster it belongs, or has nothing to do.
    private mutating func connect() throws -> Archive? {
        guard let (settings, owner, node) = archiver.uploadTerms else { return nil }
        let renews = Clock.steadyMilliseconds() >= renewalTime
        if let connection, connection.settings == settings, connection.owner == owner, !renews, !identity.hasConsent {
            return connection.archive
        }
        let creator = identity.mayCreate(at: settings.url) && !spool.next.isEmpty ? owner : nil
        guard
            let archive = try Archive(
                settings.openStore(attemptCount: 3),
                Envelope(keyFile: settings.encryptionKeyFile),
                creator: creator
            )
        else {
            guard identity.mayCreate(at: settings.url) else {
                throw ArchiveError(
                    "The archive at \(settings.url) is gone. Is its disk mounted? To begin a new, empty one, create the file \(identity.consentPath)."
                )
            }
            return nil
        }
        let hasConsent = identity.hasConsent
        let isNew = try identity.enter(archive, at: settings.url, owner: owner, node: node, renews: renews)
        if renews { renewalTime = Clock.steadyMilliseconds() + Self.renewalMilliseconds }
        archiver.didEnter(archive, at: settings.endpoint + settings.url, isNew: isNew, hasConsent: hasConsent)
        connection = (archive, settings, owner)
        return archive
    }

    /// Outside a cluster, no vote says whether a new primary is a successor, a clone, or one that was replaced. So it
    /// writes only when all others have stopped.
    private mutating func isSoleWriter(_ archive: Archive) throws -> Bool {
        guard let (start, own) = archiver.unconfirmedStart, let settings = connection?.settings else { return true }
        let now = archiver.clock.time()
        var lastTime: Int64 = 0
        try archive.store.list("log") { text in
            if let name = ObjectName(text), !own.contains(name.timeline) { lastTime = max(lastTime, name.time) }
            return true
        }
        guard now - lastTime > settings.intervalMilliseconds + 1500 else {
            guard lastTime - start > Catalog.handOverMilliseconds else { return false }
            if lastTime - start > Self.renewalMilliseconds { try identity.markAsCopy() }
            throw identity.refusal("Another primary still writes into the archive.")
        }
        archiver.confirmStart()
        return true
    }

    private func upload(_ name: ObjectName, to archive: Archive) throws {
        // A loss of power may have cut the file. The audit finds the gap.
        if let content = try Blob.reading(spool.path(of: name)),
            name.range?.count ?? content.byteCount == content.byteCount
        {
            archiver.didUpload(name, byteCount: try archive.write(content, as: "\(name)"))
        } else if name.range?.isEmpty == false || name.isOfBase {
            archiver.noteGap("the file \(spool.path(of: name)) is lost")
        }
        spool.remove(name)
    }
}
