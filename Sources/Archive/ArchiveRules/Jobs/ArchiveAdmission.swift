// Opens an archive for a node, and keeps the node out of one that is not its own.
//
// - Another server or cluster, such as a restored one, has another *owner* name than the archive.
// - A copy of a node's files has the owner's name, but its spool is another folder.
// - A copy of its whole disk has the same folder, but soon an old token (`WriterIdentity`).
//
// The consent of an operator overrules all three. If others have written meanwhile, the node adopts the archive at its end.

internal import ApusArchive
internal import ApusConfiguration
internal import ApusProtocol

package struct ArchiveAdmission: Sendable {
    package struct Result: Sendable {
        let request: ArchiveAdmission
        let archive: Archive
        /// The store and the encryption key. If either changes, the past of the node does not count.
        let place: String
        var takeovers: Takeovers
        /// Whether the archive may lack what this node has uploaded before.
        let lacksPast: Bool
        /// The logical time at which the archive ends, if an operator has consented.
        let consentTime: Int64?
    }

    let settings: ArchiveSettings
    let name: WriterName
    /// The one that the node writes.
    let timeline: TimelineID?
    /// Only a node with something to upload creates an archive.
    let hasObjects: Bool
    /// Whether the token changes. A copy must not do that before its original has had the time to.
    let renews: Bool
    let isKeeper: Bool
    /// Since which logical time the node has slots of which it has uploaded nothing.
    let unarchivedSince: Int64?
    /// See `NodeFacts.uploadedPredecessor`.
    var uploadedPredecessor: TimelineID?

    func run(at site: some ArchiveSite) throws -> Result? {
        var identity = WriterIdentity(site)
        let (hasConsent, (store, envelope)) = (site.hasConsent, try site.open(settings))
        let found = try Archive(store, envelope)
        try requirePredecessor(in: found, &identity, site)
        guard let archive = try found ?? create(in: store, envelope, identity, site) else {
            return nil
        }
        var takeovers = try archive.takeovers()
        let isKnown = identity.hasUsed(archive: archive.id)
        let writer = name.node ?? (isKnown ? identity.writer : nil) ?? site.randomName()
        let token = try archive.findRenewable("writers/\(writer)") { WriterIdentity.Token($0.text) }
        let isNamed = try isNamedOwner(of: archive, takeovers)
        // A cluster gets its id when its first node meets the second, and a replica inherits its primary's name.
        let isOwner =
            isNamed
            || isKnown && identity.adoptionTime >= takeovers.lastAdoption?.time ?? 0
                && (name.node == nil || [writer, name.owner].contains(identity.owner))
        let isOriginal =
            (!isKnown || identity.isOriginal(inode: site.spoolInode)) && token.map(identity.hasWritten) != false
        guard isOwner || hasConsent else {
            let remedy = name.node == nil ? "`apus archive extract`" : "`apus cluster recover`"
            throw site.refusal("\(ArchiveStatus.foreignOwner) If that one is lost, \(remedy) brings its data back.")
        }
        guard isOriginal || hasConsent else {
            throw site.refusal("This node is a copy of one that writes into the archive.")
        }

        // A lifecycle rule deletes each object by its own age, and an old encryption key may be retired.
        let refreshes = archive.firstOwner == nil || renews && isKeeper
        if refreshes { try archive.write(archive.firstOwner ?? name.owner, as: Archive.rootName) }
        let end = hasConsent ? try adopt(archive, &takeovers, isOwner: isOwner, from: site.consentedTime) : nil
        let isCurrent = isKnown && token.map(identity.isCurrent) == true
        if refreshes || !isNamed || !isCurrent {
            try archive.write("", as: "owners/\(name.owner)")
            for takeover in takeovers.names
            where takeover.time == takeovers.lastTime || takeover == takeovers.lastAdoption {
                try archive.write(name.owner, as: "\(takeover)")
            }
        }

        if renews || hasConsent || !isCurrent || !isNamed || !identity.hasUsed(settings.url) {
            var next = (isCurrent && !hasConsent ? token : nil) ?? WriterIdentity.Token(site.randomName())
            next.count &+= 1
            let use = (archive.id, settings.url, takeovers.lastAdoption?.time ?? 0)
            try identity.replace(token, by: next, writer: writer, owner: name.owner, archive: use, at: site)
            try archive.write("\(next)", as: "writers/\(writer)")
        }
        if hasConsent { site.removeConsent() }
        let place = "\(settings.endpoint) \(settings.url) \(envelope.keyID)"
        return Result(
            request: self,
            archive: archive,
            place: place,
            takeovers: takeovers,
            lacksPast: !isCurrent,
            consentTime: end
        )
    }

    /// Without a mount, the same URL names a local folder. An archive there would even get the same id.
    private func requirePredecessor(in archive: Archive?, _ identity: inout WriterIdentity, _ site: some ArchiveSite)
        throws
    {
        guard let uploadedPredecessor, identity.foundPredecessor != uploadedPredecessor else { return }
        var isFound = site.hasConsent
        if !isFound {
            try archive?.list("notes") { name in
                isFound = name.timeline == uploadedPredecessor
                return !isFound
            }
        }
        guard isFound else {
            throw ArchiveError(
                "\(settings.url) is not the archive into which the former primary has uploaded. Mount its disk, or correct archive-url. To go on here without the past, create the file \(site.consentPath)."
            )
        }
        try identity.noteFound(predecessor: uploadedPredecessor, at: site)
    }

    private func create(
        in store: any ObjectStore,
        _ envelope: Envelope,
        _ identity: WriterIdentity,
        _ site: some ArchiveSite
    ) throws -> Archive? {
        guard !identity.hasUsed(settings.url) || site.hasConsent else {
            throw ArchiveError(
                "The archive at \(settings.url) is gone. Is its disk mounted? To begin a new, empty one, create the file \(site.consentPath)."
            )
        }
        guard hasObjects || site.hasConsent else { return nil }
        try Archive.create(in: store, envelope, owner: name.owner, url: settings.url)
        return try Archive(store, envelope)
    }

    private func isNamedOwner(of archive: Archive, _ takeovers: Takeovers) throws -> Bool {
        if let adoption = takeovers.lastAdoption {
            return try archive.findRenewable("\(adoption)", \.text) == name.owner
        }
        return try archive.firstOwner == name.owner || archive.findRenewable("owners/\(name.owner)", \.text) != nil
    }

    /// Fences the former writers, if there are any, and returns the end of the archive.
    ///
    /// - Parameter start: the adoption is not earlier, so that no time counts at which new nodes have stood empty.
    private func adopt(_ archive: Archive, _ takeovers: inout Takeovers, isOwner: Bool, from start: Int64?) throws
        -> Int64
    {
        let report = try archive.report()
        var end = max(takeovers.lastTime + 1, report?.lastTime ?? 0)
        try archive.list("log", from: end) { name in
            end = max(end, name.time)
            return true
        }
        // If a time can be restored although this node had slots then, another writer had them, too.
        let hasRival =
            unarchivedSince.map { since in
                name.node == nil
                    ? end > since
                    : report?.restorableTime ?? 0 > max(since + Catalog.handOverMilliseconds, takeovers.lastTime)
            } == true
        // Another node of this cluster may have adopted the archive meanwhile, and begun to upload.
        let former = exchange(&takeovers, with: try archive.takeovers())
        guard !isOwner || hasRival, former.lastAdoption == takeovers.lastAdoption else { return end }
        let adoption = ObjectName(.takeover, of: 0, at: max(end, takeovers.lastTime, start ?? 0))
        try archive.write(name.owner, as: "\(adoption)")
        takeovers.add(adoption)
        return adoption.time
    }
}
