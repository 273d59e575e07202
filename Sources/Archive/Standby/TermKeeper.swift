// Begins the terms of a side, and keeps the archives of its group informed. `Leadership` has the rules.
//
// The record has a term before any archive has it. So each step here may be repeated, by any applier.

internal import ApusArchive
internal import ApusArchiveRules
internal import ApusArchiver
internal import ApusConfiguration
internal import ApusServer
internal import ApusStorage
internal import ApusSystem

/// Thread: the standby's.
final class TermKeeper {
    /// A lifecycle rule deletes each object by its own age, and an old encryption key may be retired.
    private static let renewalMilliseconds: Int64 = 3_600_000

    let own: TermStore
    private let node: Node
    private var others: [String: TermStore] = [:]
    /// The id of the last term that each other archive was seen to know.
    private var told: [String: UInt64] = [:]
    private var written: (id: UInt64, archiveID: UInt64?, steadyTime: Int64)?
    /// The end of an own archive that refuses this node, and since which steady time it has not grown.
    private var foreignEnd: (time: Int64, steadyTime: Int64)?
    /// Why the source of this standby does not lead.
    private(set) var failure: String?
    /// A later term that the own archive cannot take.
    private(set) var deposal: Term?

    init(_ node: Node, _ own: TermStore) { (self.node, self.own) = (node, own) }

    /// Whether the own archive takes the uploads of this node. A node with a wrong `archive-url` must not depose its owner.
    var isAdmitted: Bool { node.archiver.status?.isAdmitted == true }

    /// Whether the own archive has the term of the record, or there is no such archive.
    func hasWritten(_ term: Term?) -> Bool { written?.id == term?.id || node.currentConfiguration.archive.url.isEmpty }

    func store(at url: String) -> TermStore {
        let store = others[url] ?? TermStore { [node] in node.currentConfiguration.foreignArchive(at: url) }
        others[url] = store
        return store
    }

    /// Reads the archive of the source, and the archives that the terms name.
    ///
    /// - Returns: also why other archives cannot be read.
    func survey(from source: String, _ progress: StandbyProgress) -> (
        leaderships: [String: Leadership], errors: [String: String]
    ) {
        var (leaderships, errors) = ([String: Leadership](), [String: String]())
        var due = ([source] + (progress.term?.archives ?? []))[...]
        while let url = due.popFirst(), leaderships.count + errors.count <= 2 * Term.sideLimit {
            guard !url.isEmpty, url == source || !isOwn(url), leaderships[url] == nil, errors[url] == nil else {
                continue
            }
            do { leaderships[url] = try store(at: url).leadership() } catch { errors[url] = "\(error)" }
            if url == source { due += leaderships[url]?.newest?.archives ?? [] }
        }
        return (leaderships, errors)
    }

    /// Returns a term that this side leads.
    func claim(_ cause: Term.Cause, after progress: StandbyProgress) -> Term {
        // A switch has just read its source, and the writes wait.
        let leaderships =
            cause == .promotion
            ? survey(from: progress.url, progress).leaderships
            : leadership(of: cause == .switchover ? progress.url : "")
        return next(
            cause,
            leader: node.currentConfiguration.archive.url,
            after: progress,
            source: progress.url,
            leaderships
        )
    }

    /// Returns the note that this side follows an archive.
    ///
    /// - Parameter isSuccessor: whether this side yields to the side of that archive, which does not lead yet.
    func note(following source: String, after progress: StandbyProgress, isSuccessor: Bool = false) -> Term {
        let leaderships = leadership(of: source)
        let leader = isSuccessor ? nil : leaderships[source].flatMap(leader(behind:))
        return next(.following, leader: leader ?? source, after: progress, source: source, leaderships)
    }

    /// Returns the archive of the side that a source follows. A source with version 1.3 begins no term, so its archive may
    /// still name this side.
    func leader(behind source: Leadership) -> String? {
        source.ownClaim == nil ? source.newest.flatMap { isOwn($0.leader) ? nil : $0.leader } : nil
    }

    /// Returns the promotion of a third side that has superseded a source.
    func successor(of source: Leadership) -> Term? { leader(behind: source) == nil ? nil : source.successor }

    /// Returns a term for a side that leads without one: version 1.3 has begun its lead, or it has lost its record, or
    /// the record belongs to another side.
    func inheritedClaim(after progress: StandbyProgress) throws -> Term? {
        if let claim = try own.ownClaim() { return claim }
        // Only after a switch to this very archive does the record prove that the former source has ended its writes.
        guard progress.term == nil, try progress.offer == own.leadership().archiveID else {
            return claim(.switchover, after: StandbyProgress())
        }
        if let later = leadership(of: progress.url)[progress.url]?.ownClaim, later.time > progress.leadTime {
            try depose(by: later)
            return nil
        }
        return claim(.switchover, after: progress)
    }

    /// Writes a term into the own archive, unless that refuses this node.
    func publish(_ term: Term) throws {
        let now = Clock.steadyMilliseconds()
        guard isAdmitted, case let archiveID = try own.leadership().archiveID else { return }
        if let written, (written.id, written.archiveID) == (term.id, archiveID),
            now - written.steadyTime < Self.renewalMilliseconds
        {
            return
        }
        try own.write(term, isOwn: term.isClaim)
        written = (term.id, archiveID, now)
    }

    /// Lets a leader tell the other sides of its term, and learn of later terms.
    ///
    /// - Parameter insists: whether it waits again for a store that hangs, and has not got the term.
    /// - Returns: why some sides cannot be told, by the URLs of their archives.
    func spread(_ term: Term, insists: Bool) -> [String: String] {
        var errors: [String: String] = [:]
        // The finding `failing-archive` reports a failure of the own store.
        try? publish(term)
        let ownID = (try? own.leadership())?.archiveID
        for url in term.sides where !node.currentConfiguration.isOwnArchive(url) {
            do {
                let leadership = try store(at: url).leadership(isUrgent: insists && told[url] != term.id)
                guard leadership.archiveID != nil else { throw ArchiveError("There is no archive.") }
                guard leadership.archiveID != ownID else { continue }
                if leadership.lacks(term) { try store(at: url).write(term, isOwn: false) }
                told[url] = term.id
                for later in leadership.claims(against: term) { try depose(by: later) }
            } catch {
                errors[url] = "\(url): \(error)"
            }
        }
        return errors
    }

    /// Lets a standby keep its note of the leader up to date.
    ///
    /// - Returns: the new note for its record, if it needs one.
    func review(_ progress: StandbyProgress) throws -> Term? {
        let (source, leadership) = (try store(at: progress.url).leadership(), (try? own.leadership()) ?? Leadership())
        let ownClaim = leadership.ownClaim == nil ? nil : try own.ownClaim()
        if let claim = ownClaim, isAdmitted, progress.term.map({ !$0.outranks(claim) }) != false {
            failure = "Its own archive says that this side leads. Promote it with --force, or let it copy again."
            return nil
        }
        failure = successor(of: source).map { Leadership.explainSupersededSource(leader: $0.leader) }
        let wanted = note(following: progress.url, after: progress)
        guard let present = progress.term, !leadership.needsNote(of: wanted, after: present, source: source) else {
            return wanted
        }
        try publish(present)
        if leadership.newest != nil, ownClaim == nil { try adoptArchive(interval: progress.intervalMilliseconds) }
        return nil
    }

    /// A standby of new nodes continues the archive of the lost nodes, if it names another leader and no longer grows.
    private func adoptArchive(interval: Int64) throws {
        guard node.archiver.status?.failure?.hasPrefix(ArchiveStatus.foreignOwner) == true,
            let archive = try own.archive()
        else { return foreignEnd = nil }
        var end = try foreignEnd?.time ?? archive.report()?.lastTime ?? 0
        try archive.list("log", from: end) { name in
            end = max(end, name.time)
            return true
        }
        let (now, settings) = (Clock.steadyMilliseconds(), node.currentConfiguration.archive)
        if foreignEnd?.time != end { foreignEnd = (end, now) }
        guard now - (foreignEnd?.steadyTime ?? now) > 4000 + 3 * max(interval, settings.intervalMilliseconds) else {
            return
        }
        node.log.notice("The standby continues the archive of the nodes that it replaces")
        foreignEnd = nil
        try node.archiver.giveConsent(from: node.storage.logicalClock.time())
    }

    /// The shards read only their own archive. A side without one learns of the later term from its applier.
    private func depose(by later: Term) throws {
        guard isAdmitted else { return deposal = later }
        if try own.leadership().lacks(later) { try own.write(later, isOwn: false) }
    }

    private func leadership(of url: String) -> [String: Leadership] {
        url.isEmpty ? [:] : (try? store(at: url).leadership(isUrgent: true)).map { [url: $0] } ?? [:]
    }

    private func next(
        _ cause: Term.Cause,
        leader: String,
        after progress: StandbyProgress,
        source: String,
        _ others: [String: Leadership]
    ) -> Term {
        ((try? own.leadership()) ?? Leadership()).nextTerm(
            cause,
            leader: leader,
            after: progress,
            source: source,
            others,
            id: .random(in: 1 ... .max),
            at: Clock.unixMilliseconds()
        )
    }

    /// A term names an archive without its store.
    private func isOwn(_ url: String) -> Bool {
        !url.isEmpty && ArchiveLocation(url) == ArchiveLocation(node.currentConfiguration.archive.url)
    }
}

extension Configuration {
    func isOwnArchive(_ url: String) -> Bool {
        (ArchiveLocation(url), foreignArchive(at: url).endpoint) == (ArchiveLocation(archive.url), archive.endpoint)
    }
}
