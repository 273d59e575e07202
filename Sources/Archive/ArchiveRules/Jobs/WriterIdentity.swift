// The file `identity` of the spool: the archive that a node has last used, and the tokens that it has left in archives.
//
// A token is `<stem>-<count>`, and its node raises the count each minute. So a copy of the node's disk soon finds a
// greater count than it knows. A smaller one means that the archive is the copy.

internal import ApusProtocol

package struct WriterIdentity {
    struct Token: Equatable, CustomStringConvertible {
        let stem: Substring
        var count: UInt32

        /// The tokens of version 1.2 have no count.
        init(_ text: some StringProtocol) {
            stem = String(text).prefix { $0 != "-" }
            count = UInt32(text.dropFirst(stem.count + 1)) ?? 0
        }

        var description: String { count == 0 ? String(stem) : "\(stem)-\(count)" }
    }

    private static let tokenLimit = 32

    private var values: [String: String]

    package init(_ site: some ArchiveSite) { values = site.loadIdentity() }

    var owner: String? { values["owner"] }
    /// The name of its object in `writers/`.
    var writer: String? { values["writer"] }
    /// The time of the adoption under which the node has last written; 0 for none.
    var adoptionTime: Int64 { values["adoption"].flatMap { Int64($0) } ?? 0 }

    /// The timeline of a former primary that the node has found in its archive. A later change of the URL is deliberate.
    var foundPredecessor: UInt64? { values["predecessor"].flatMap { UInt64($0) } }

    /// Returns the names under which a member of a cluster has last written to this URL.
    package func member(at url: String) -> WriterName? {
        hasUsed(url) ? owner.map { WriterName(owner: $0, node: writer) } : nil
    }

    func hasUsed(_ url: String) -> Bool { values["url"] == Self.digest(url) }
    func hasUsed(archive id: UInt64) -> Bool { values["archive"] == id.hexText }
    func isOriginal(inode: UInt64) -> Bool { values["inode"] == "\(inode)" && values["is-copy"] == nil }
    func hasWritten(_ token: Token) -> Bool { tokens.contains { $0.stem == token.stem && $0.count >= token.count } }
    /// Whether the archive has the last token of this node, or the token that a failed upload has left.
    func isCurrent(_ token: Token) -> Bool { [values["token"], values["former-token"]].contains("\(token)") }

    /// Saves a new token, before the archive gets it.
    mutating func replace(
        _ former: Token?,
        by token: Token,
        writer: String,
        owner: String,
        archive: (id: UInt64, url: String, adoptionTime: Int64),
        at site: some ArchiveSite
    ) throws {
        var stems: Set = [token.stem]
        let others = tokens.filter { stems.insert($0.stem).inserted }.prefix(Self.tokenLimit)
        let predecessor = values["predecessor"]
        values = [
            "archive": archive.id.hexText, "url": Self.digest(archive.url), "adoption": "\(archive.adoptionTime)",
            "inode": "\(site.spoolInode)", "writer": writer, "owner": owner, "token": "\(token)",
            "former-token": "\(former ?? token)", "other-tokens": others.map(\.description).joined(separator: ","),
        ]
        values["predecessor"] = predecessor
        try site.save(identity: values)
    }

    mutating func noteFound(predecessor: UInt64, at site: some ArchiveSite) throws {
        values["predecessor"] = "\(predecessor)"
        try site.save(identity: values)
    }

    /// Notes whether the node has become a server of its own beside the primary that writes.
    static func setCopy(_ isCopy: Bool, at site: some ArchiveSite) throws {
        var values = site.loadIdentity()
        guard isCopy != (values["is-copy"] != nil) else { return }
        values["is-copy"] = isCopy ? "yes" : nil
        try site.save(identity: values)
    }

    /// The newest first.
    private var tokens: [Token] {
        ["token", "other-tokens", "former-token"].flatMap { values[$0]?.split(separator: ",") ?? [] }.map(Token.init)
    }

    private static func digest(_ url: String) -> String { Array(url.utf8).withBytes { CRC64.checksum(of: $0) }.hexText }
}
