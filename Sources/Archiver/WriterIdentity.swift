// Keeps a node out of an archive that is not its own.
//
// - Another server or cluster, such as a restored one, has another *owner* name than the archive.
// - A copy of a node's files has the owner's name, but its spool is another folder.
// - A copy of its whole disk has the same folder. But a node changes its *token* in the archive each minute, so the copy
//   soon has an old one.

internal import ApusArchive
internal import ApusProtocol
internal import ApusSystem

/// Thread: the uploader's.
struct WriterIdentity {
    private static let file = "identity"

    private let spool: Spool
    private var values: [String: String]

    init(_ spool: Spool) {
        self.spool = spool
        values = Dictionary(spool.lines(of: Self.file).filter { $0.count == 2 }.map { ($0[0], $0[1]) }) { $1 }
    }

    /// With this file, an operator says that the node may write.
    var consentPath: String { spool.path("adopt") }
    var hasConsent: Bool { Files.modificationTime(consentPath) != nil }

    /// Whether a missing archive may be created. If this node has used it before, its disk may just not be mounted.
    func mayCreate(at url: String) -> Bool { values["url"] != Self.digest(url) || hasConsent }

    func refusal(_ reason: String) -> ArchiveError {
        ArchiveError(
            "\(reason) Give this node an archive-url of its own. If it is the rightful writer, create the file \(consentPath)."
        )
    }

    /// Throws unless the node may write.
    ///
    /// - Parameters:
    ///   - node: its id in a cluster.
    ///   - renews: whether the token changes. A copy must not do that before its original has had the time to.
    /// - Returns: whether the node has not used this archive before.
    mutating func enter(_ archive: Archive, at url: String, owner: String, node: String?, renews: Bool) throws -> Bool {
        let (isKnown, hasConsent) = (values["archive"] == archive.id.hexText, hasConsent)
        let writer = node ?? (isKnown ? values["writer"] : nil) ?? randomID()
        let token = try archive.find("writers/\(writer)")?.array.text
        let isOwner = try archive.firstOwner == owner || archive.find("owners/\(owner)") != nil
        if !hasConsent {
            // A cluster gets its id when its first node meets the second, and a replica inherits its primary's name.
            guard isOwner || isKnown && (node == nil || values["owner"] == writer) else {
                throw refusal("The archive belongs to another server or cluster.")
            }
            let isSameFolder = !isKnown || values["inode"] == "\(spool.inode)" && values["is-copy"] == nil
            guard isSameFolder, token == nil || token == values["token"] || token == values["former-token"] else {
                throw refusal("This node is a copy of one that writes into the archive.")
            }
        }
        if !isOwner { try archive.write(Blob([]), as: "owners/\(owner)") }
        guard renews || token == nil || hasConsent || !isOwner || !isKnown else { return false }
        let new = randomID()
        values = [
            "archive": archive.id.hexText, "url": Self.digest(url), "inode": "\(spool.inode)", "writer": writer,
            "owner": owner, "token": new, "former-token": token ?? new,
        ]
        try save()
        try archive.write(Blob(Array(new.utf8)), as: "writers/\(writer)")
        Files.remove(consentPath)
        return !isKnown
    }

    /// The node has become a server of its own beside the primary that writes.
    mutating func markAsCopy() throws {
        values["is-copy"] = "yes"
        try save()
    }

    private func save() throws { try spool.write(values.sorted(by: <).map { [$0, $1] }, to: Self.file, syncing: true) }

    private static func digest(_ url: String) -> String { Array(url.utf8).withBytes { CRC64.checksum(of: $0) }.hexText }
}
