// The newest terms of one archive, and what they mean for its side (docs/internals/standby.md, "Terms").

internal import ApusArchive
internal import ApusConfiguration
internal import ApusEngine
internal import ApusFeed

struct Leadership: Equatable, Sendable {
    struct Entry: Equatable, Sendable {
        let term: Term
        /// Whether the side of this archive has begun the term. URLs cannot tell that, because an archive may move.
        let isOwn: Bool
    }

    /// Nil if there is no archive yet.
    let archiveID: UInt64?
    /// The entries with the highest terms come first. The list reaches down to the greatest claims.
    let entries: [Entry]

    init(archiveID: UInt64? = nil, _ entries: [Entry] = []) {
        self.archiveID = archiveID
        self.entries = entries.sorted { $0.term.outranks($1.term) }
    }

    var newest: Term? { entries.first?.term }

    /// The other claim, if two sides have claimed the newest number.
    var rival: Term? { entries.dropFirst().first { newest?.collides(with: $0.term) == true }?.term }

    /// Set if the side of this archive leads.
    var ownClaim: Term? { entries.first.flatMap { $0.isOwn && $0.term.isClaim && rival == nil ? $0.term : nil } }

    /// Set if a promotion of another side has ended the lead of this side, or of the side that it follows.
    var successor: Term? { ownClaim == nil && newest?.cause == .promotion ? newest : nil }

    // MARK: Stopping a side

    /// Returns the term because of which a shard with this record must refuse writes for good.
    func deposal(of role: StandbyRecord.Role, _ progress: StandbyProgress) -> Term? {
        guard ownClaim == nil,
            let newest = entries.first(where: { !$0.isOwn && $0.term.number == self.newest?.number })?.term ?? newest
        else { return nil }
        let isLater =
            progress.term.map { newest.outranks($0) || newest.collides(with: $0) } ?? (newest.time > progress.leadTime)
        return switch role {
        case .absent, .joining: newest
        case .leading: isLater ? newest : nil
        // After later switches, the log of the successor still has all that this side lacks.
        case .yielding, .yielded: isLater && newest.cause == .promotion ? newest : nil
        case .copying, .following, .promoting, .superseded: nil
        }
    }

    /// Tells the operator of a deposed side what has happened.
    ///
    /// - Parameter archive: the words with which the tool opens this archive.
    func explain(_ term: Term, at archive: String) -> String {
        let leader = term.leader.isEmpty ? "a side without an archive" : "the side of \(term.leader)"
        guard rival == nil else {
            return
                "This side and \(leader) were promoted at once, so both refuse writes. Choose the side with the better data, and promote it with --force."
        }
        guard term.cause == .promotion else { return "Its archive says that \(leader) leads." }
        guard term.shownTime > 0 else { return "Its standby was promoted: \(leader) leads." }
        // A cursor in the archive of a standby in between is of no use here. The clocks of two sides differ a little.
        let start =
            FeedCursor(term.cursor)?.archiveID == archiveID ? term.cursor : "\(WallTime(max(0, term.shownTime - 1000)))"
        return
            "Its standby was promoted. \(lostWritesCommand(in: archive, from: start)) shows the writes that were lost."
    }

    /// Tells the operator of a standby why its data stand still.
    static func explainSupersededSource(leader: String) -> String {
        "The source was superseded, and gets no more writes."
            + (leader.isEmpty ? "" : " `apus cluster standby --of \(leader)` follows the side that leads.")
    }

    // MARK: Beginning a term

    /// Returns a term whose number is greater than all that a side knows.
    ///
    /// - Parameters:
    ///   - self: the terms of the side's own archive.
    ///   - others: the terms of the other archives that it could read, by their URLs.
    func nextTerm(
        _ cause: Term.Cause,
        leader: String,
        after progress: StandbyProgress,
        source: String,
        _ others: [String: Leadership],
        id: UInt64,
        at time: Int64
    ) -> Term {
        let known = [others[source]?.newest, progress.term, newest].compactMap(\.self)
        let group =
            cause == .detachment
            ? id
            : others[source].flatMap { $0.newest?.group ?? $0.archiveID }
                ?? known.first?.group ?? progress.cursor?.archiveID ?? archiveID ?? id
        let members = others.values.compactMap(\.newest).filter { $0.group == group }
        let number = ((known + members).map(\.number).max() ?? 0) + 1
        var term = Term(group: group, number: number, id: id, cause: cause, leader: leader, time: time)
        term.archiveID = archiveID ?? 0
        guard cause != .detachment else { return term }
        let named = (known + members).filter { $0.group == group }.sorted { $0.outranks($1) }.flatMap(\.archives)
        // In another store, the source may have the same URL as this side.
        if !source.isEmpty { term.sides.append(source) }
        for url in named
        where !url.isEmpty && !term.archives.map(ArchiveLocation.init).contains(ArchiveLocation(url))
            && others[url]?.newest?.group ?? group == group
        {
            term.sides.append(url)
        }
        term.sides = Array(term.sides.prefix(Term.sideLimit))
        assert(known.allSatisfy(term.outranks), "a new term outranks all known ones")
        return term
    }

    /// Whether the side of this archive may lead with the claim of its record. A server that was started on a copy of a
    /// leader's data has that claim, too, but another archive.
    ///
    /// - Parameter url: the URL of this archive.
    func continues(_ claim: Term, at url: String) -> Bool {
        claim.leader.isEmpty || ArchiveLocation(claim.leader) == ArchiveLocation(url) || claim.archiveID == archiveID
            || entries.contains { $0.isOwn && $0.term.id == claim.id }
    }

    /// Whether the standby of this archive must note anew who leads.
    ///
    /// The note stays above the claim of the source, so that a promotion wins even if it cannot read that archive.
    func needsNote(of wanted: Term, after present: Term?, source: Leadership) -> Bool {
        guard let present, !present.isClaim, (present.group, present.leader) == (wanted.group, wanted.leader) else {
            return true
        }
        return newest?.outranks(present) == true || source.ownClaim?.outranks(present) == true
    }

    // MARK: Between archives

    /// Whether the leader of `term` writes it into this archive. A side that has gone over to another group is left alone.
    func lacks(_ term: Term) -> Bool {
        guard let newest else { return archiveID != nil }
        return (newest.group == term.group || FeedCursor(term.cursor)?.archiveID == archiveID)
            && !newest.outranks(term) && !entries.contains { $0.term.id == term.id }
    }

    /// The claims in this archive that end the lead of `term`.
    func claims(against term: Term) -> [Term] {
        entries.map(\.term).filter {
            $0.isClaim && $0.group == term.group && ($0.outranks(term) || $0.collides(with: term))
        }
    }
}

extension Term {
    /// The URLs of all archives that it names.
    var archives: [String] { ([leader] + sides).filter { !$0.isEmpty } }
}

func lostWritesCommand(in archive: String, from start: String) -> String {
    "`apus archive follow \(archive) --from \(start) --to latest --each-shard`"
}
