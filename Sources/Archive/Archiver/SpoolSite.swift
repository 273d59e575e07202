// Gives the jobs of the archive the real store and the real spool.

internal import ApusArchive
internal import ApusArchiveRules
internal import ApusConfiguration
internal import ApusSystem
internal import Synchronization

final class SpoolSite: ArchiveSite, Sendable {
    static let consentFile = "adopt"
    static let consentField = "from"
    private static let identityFile = "identity"

    private let spool: Spool
    private let lifecycle: Lifecycle
    /// The node keeps its identity if an operator removes the folder.
    private let identity: Mutex<[String: String]>

    init(_ spool: Spool, _ lifecycle: Lifecycle) {
        (self.spool, self.lifecycle) = (spool, lifecycle)
        identity = Mutex(
            Dictionary(spool.lines(of: Self.identityFile).filter { $0.count == 2 }.map { ($0[0], $0[1]) }) { $1 }
        )
    }

    var consentPath: String { spool.path(Self.consentFile) }
    var hasConsent: Bool { Files.modificationTime(consentPath) != nil }
    var consentedTime: Int64? {
        spool.lines(of: Self.consentFile).first { $0.count == 2 && $0[0] == Self.consentField }
            .flatMap { Int64($0[1]) }.flatMap { $0 < LogicalClock.limit ? $0 : nil }
    }
    var spoolInode: UInt64 { spool.inode }
    var hasEnded: Bool { lifecycle.hasEnded }

    func open(_ settings: ArchiveSettings) throws -> (store: any ObjectStore, envelope: Envelope) {
        (try settings.openStore(attemptCount: 3), try Envelope(keyFile: settings.encryptionKeyFile))
    }

    func content(of name: ObjectName) throws -> Blob? { try Blob.reading(spool.path(of: name)) }
    func remove(_ name: ObjectName) { spool.remove(name) }
    func loadIdentity() -> [String: String] { identity.withLock { $0 } }

    func save(identity values: [String: String]) throws {
        try Files.makeFolders(spool.folder)
        try spool.write(values.sorted(by: <).map { [$0, $1] }, to: Self.identityFile)
        identity.withLock { $0 = values }
    }

    func removeConsent() { Files.remove(consentPath) }
    func randomName() -> String { randomID() }
}
