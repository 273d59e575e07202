// Begins the terms of a side, and keeps the archives of its group informed. `Leadership` has the rules.
//
// The record has a term before any archive has it. So each step here may be repeated, by any applier.

internal import ApusArchive
internal import ApusArchiveRules
internal import ApusArchiver
internal import ApusConfiguration
internal import ApusEngine
internal import ApusFeed
internal import ApusServer
internal import ApusStorage
internal import ApusSystem

/// Thread: the standby's.
final class TermKeeper {
    /// A lifecycle rule deletes each object by its own age, and an old encryption key may be retired.
    private static let renewalMilliseconds: Int64 = 3_600_000
    /// The store of a lost region may cost a timeout at each attempt.
    private static let retryMilliseconds: Int64 = 20_000

    let own: TermStore
    private let node: Node
    private var others: [String: TermStore] = [:]
    /// In steady milliseconds.
    private var retryTimes: [String: Int64] = [:]
    private var written: (id: UInt64, steadyTime: Int64)?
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

    /// Reads the archive of the source, and those that the terms name.
    ///
    /// - Returns: also why the others cannot be read.
    func survey(from source: String, _ progress: StandbyProgress) -> (
        leaderships: [String: Leadership], errors: [String: String]
    ) {
        var (leaderships, errors) = ([String: Leadership](), [String: String]())
        var due = ([source] + (progress.term?.archives ?? []))[...]
        while let url = due.popFirst(), leaderships.count + errors.count <= 2 * Term.sideLimit {
            guard !url.isEmpty, !isOwn(url), leaderships[url] == nil, errors[url] == nil else { continue }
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
        let leader = isSuccessor || leaderships[source]?.ownClaim != nil ? nil : leaderships[source]?.newest?.leader
        return next(.following, leader: leader ?? source, after: progress, source: source, leaderships)
    }

    /// Writes a term into the own archive, unless that refuses this node.
    func publish(_ term: Term) throws {
        let now = Clock.steadyMilliseconds()
        guard isAdmitted, written.map({ $0.id != term.id || now - $0.steadyTime > Self.renewalMilliseconds }) != false
        else { return }
        try own.write(term, isOwn: term.isClaim)
        written = (term.id, now)
    }

    /// Lets a leader tell the other sides of its term, and learn of later ones.
    ///
    /// - Returns: why some sides cannot be told, by the URLs of their archives.
    func spread(_ term: Term, isUrgent: Bool) -> [String: String] {
        var errors: [String: String] = [:]
        // The finding `failing-archive` reports a failure of the own store.
        try? publish(term)
        if isUrgent { retryTimes = [:] }
        let ownID = (try? own.leadership())?.archiveID
        for url in term.sides where !isOwn(url) && isDue(url) {
            let start = Clock.steadyMilliseconds()
            do {
                let leadership = try store(at: url).leadership()
                guard leadership.archiveID != nil else { throw ArchiveError("There is no archive.") }
                guard leadership.archiveID != ownID else { continue }
                if leadership.lacks(term) { try store(at: url).write(term, isOwn: false) }
                for later in leadership.claims(against: term) { try depose(by: later) }
            } catch {
                errors[url] = "\(url): \(error)"
                if Clock.steadyMilliseconds() - start > 1000 { retryTimes[url] = start + Self.retryMilliseconds }
            }
        }
        return errors
    }

    /// Whether an archive is worth another attempt.
    func isDue(_ url: String) -> Bool { retryTimes[url] ?? 0 <= Clock.steadyMilliseconds() }

    /// Lets a standby keep its note of the leader up to date.
    ///
    /// - Returns: the new note for its record, if it needs one.
    func review(_ progress: StandbyProgress) throws -> Term? {
        let (source, leadership) = (try store(at: progress.url).leadership(), (try? own.leadership()) ?? Leadership())
        if let claim = leadership.ownClaim, isAdmitted, progress.term.map({ !$0.outranks(claim) }) != false {
            failure = "Its own archive says that this side leads. Promote it with --force, or let it copy again."
            return nil
        }
        failure = source.successor.map { Leadership.explainSupersededSource(leader: $0.leader) }
        let wanted = note(following: progress.url, after: progress)
        guard let present = progress.term, !leadership.needsNote(of: wanted, after: present, source: source) else {
            return wanted
        }
        try publish(present)
        try adoptArchive(with: leadership, interval: progress.intervalMilliseconds)
        return nil
    }

    /// A standby of new nodes continues the archive of the lost ones, if that names another leader and no longer grows.
    private func adoptArchive(with leadership: Leadership, interval: Int64) throws {
        guard node.archiver.status?.failure?.hasPrefix(ArchiveStatus.foreignOwner) == true, leadership.newest != nil,
            leadership.ownClaim == nil, let archive = try own.archive()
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
        url.isEmpty ? [:] : (try? store(at: url).leadership()).map { [url: $0] } ?? [:]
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

    private func isOwn(_ url: String) -> Bool { node.currentConfiguration.isOwnArchive(url) }
}

extension Configuration {
    func isOwnArchive(_ url: String) -> Bool {
        (ArchiveLocation(url), foreignArchive(at: url).endpoint) == (ArchiveLocation(archive.url), archive.endpoint)
    }
}
