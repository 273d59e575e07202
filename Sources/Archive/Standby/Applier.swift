// Carries out the duties of a side on the owner of slot 0. `StandbyState` decides which duty is next.
//
// All that lasts is in the records. So another node can take over at any moment, and two appliers do no harm.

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
final class Applier {
    private static let hurryMilliseconds: Int64 = 10_000
    static let holdMilliseconds: Int64 = 5000

    let node: Node
    let data: LocalData
    let terms: TermKeeper
    var follower: Follower
    /// In steady milliseconds.
    private var hurryEnd: Int64 = 0
    /// No batch runs before this steady time, except for a switch or a promotion.
    var holdEnd: Int64 = 0

    init(_ node: Node, _ own: TermStore) {
        (self.node, terms, data) = (node, TermKeeper(node, own), LocalData(node))
        follower = Follower(data)
    }

    var refusesWrites: Bool { node.core.conditions.current.standby.isOn }

    var delayedLimit: ApplyLimit {
        let delay = node.currentConfiguration.standby.delayMilliseconds
        return ApplyLimit(wallTime: delay == 0 ? .max : Clock.unixMilliseconds() - delay, delayMilliseconds: delay)
    }

    /// Suspends `standby-delay` and the pauses for some seconds, for a switch.
    func hurry() { hurryEnd = Clock.steadyMilliseconds() + Self.hurryMilliseconds }

    /// Keeps the thread free for the order that follows, although the store of the source hangs.
    func awaitOrder() { holdEnd = Clock.steadyMilliseconds() + 3000 }

    /// Takes one step, and returns the milliseconds until the next one is due.
    func advance() throws -> Int64 {
        let isHurried = Clock.steadyMilliseconds() < hurryEnd
        if !isHurried, Clock.steadyMilliseconds() < holdEnd { return 100 }
        let outcome = try advance(isHurried || data.state().role == .yielded ? ApplyLimit() : delayedLimit)
        return outcome == .hasMore ? 0 : isHurried ? 50 : follower.pauseMilliseconds
    }

    /// Puts the reason into the records if that is possible, so that all nodes report it.
    func noteFailure(_ reason: String?) {
        data.forgetState()
        guard let reason, let state = try? data.state(), state.isAligned,
            [.copying, .following, .yielded].contains(state.role)
        else { return data.forgetState() }
        // The node reports the failure by itself, too.
        try? data.commit { $0.progress.failure = reason }
    }

    func advance(_ limit: ApplyLimit) throws -> Follower.Outcome {
        let state = try data.state()
        let ownClaim = state.role == .absent ? try? terms.own.ownClaim() : nil
        switch state.duty(refusesWrites: refusesWrites, ownClaim: ownClaim, isAdmitted: terms.isAdmitted) {
        case .rest:
            data.forgetState()
            return .isAtEnd
        case .stop(let reason): throw ArchiveError(reason)
        case .align: try data.commit(skipsAhead: true) { _ in }
        case .resume(let term): try data.commit(skipsAhead: true) { $0.beginLead(term, identity: nil) }
        case .copy
        where !(follower.isEndingCopy && state.isAligned && state.fault.isEmpty && state.progress.cursor != nil):
            let url = state.takesWrites ? node.currentConfiguration.standby.url : state.progress.url
            let note = state.takesWrites ? terms.note(following: url, after: state.progress) : nil
            try follower.copy(from: url, state.copyTime(within: limit), note: note)
        case .copy, .follow:
            // A new member must refuse writes, too. The commit fails if another applier has promoted the standby.
            if case let configuration = node.currentConfiguration, configuration.sharesSettings,
                configuration.standby.url.isEmpty
            {
                try data.commit { _ in }
                try data.announce(source: state.progress.url)
            }
            follower.remark = terms.failure
            let outcome = try follower.advance(limit, from: terms.store(at: state.progress.url))
            return try outcome == .isAtEnd && acceptYield() ? .hasMore : outcome
        case .completeYield: try completeYield(state.progress)
        case .completePromotion: try lead()
        }
        return .hasMore
    }

    // MARK: Changes of the role

    private func completeYield(_ progress: StandbyProgress) throws {
        try data.announce(source: progress.url)
        try data.commit { _ in }
        try data.waitForReplicas()
        try data.saveRole()
        // From here on, this side refuses writes even if it loses all data.
        if let note = progress.term { try terms.publish(note) }
        guard progress.term == nil || terms.hasWritten(progress.term) else {
            throw ArchiveError("The archive of this side does not work, so the other side cannot learn of the switch.")
        }
        try data.commit { $0.role = .yielded }
        hurry()
    }

    /// Begins to lead if the source has yielded to this standby, and has not taken that back.
    private func acceptYield() throws -> Bool {
        let state = try data.state()
        guard state.role == .following, state.progress.offer != 0, try !renewCancelledIdentity() else { return false }
        // A server that was started on the files of a standby has its identity, but not its archive.
        guard
            try state.hasOffer(
                own: terms.own.leadership(),
                source: terms.store(at: state.progress.url).leadership(isUrgent: true)
            ),
            node.archiver.status?.health != .failing
        else { return false }
        let term = terms.claim(.switchover, after: state.progress)
        try data.commit { $0.beginLead(term, identity: nil) }
        return true
    }

    /// Returns whether the source has taken a yield to this standby back.
    @discardableResult
    func renewCancelledIdentity() throws -> Bool {
        guard case let state = try data.state(), state.role == .following,
            try terms.own.fence()?.cancels(state.progress) == true
        else { return false }
        try data.commit { ($0.progress.identity, $0.progress.offer) = (.random(in: 1 ... .max), 0) }
        return true
    }

    func lead() throws {
        try data.waitForReplicas()
        // A store that fails must not delay the writes. `tendTerms` tries again.
        if let term = try data.state().progress.term, term.isClaim { try? terms.publish(term) }
        try data.announce(source: "")
        let now = node.storage.logicalClock.time()
        try data.commit { ($0.role, $0.progress.leadTime, $0.progress.failure) = (.leading, now, "") }
        node.log.notice("The standby is promoted, and takes writes")
        follower = Follower(data)
        data.forgetState()
        try data.saveRoleSoon()
    }

    // MARK: Terms

    /// Exchanges terms with the archives of the group. Returns why other sides cannot be told of this side's lead.
    ///
    /// - Parameter insists: see `TermKeeper.spread`.
    @discardableResult
    func tendTerms(insists: Bool = true) throws -> [String] {
        let record = node.core.standbyRecord
        let progress = try StandbyProgress(of: record)
        if record.role == .copying, let note = progress.term { try terms.publish(note) }
        if record.role == .following, progress.offer == 0, let note = try terms.review(progress) {
            try data.commit { if $0.role == .following { $0.progress.term = note } }
        }
        // A recovered leader has no record.
        let hasLostRecord =
            try record.role == .absent && terms.own.lastLeadership?.ownClaim != nil && terms.own.ownClaim() != nil
        guard record.role == .leading || hasLostRecord, !refusesWrites else { return [] }
        let (own, url) = ((try? terms.own.leadership()) ?? Leadership(), node.currentConfiguration.archive.url)
        guard let term = progress.term, term.isClaim, own.continues(term, at: url) else {
            if terms.isAdmitted, let term = try terms.inheritedClaim(after: progress) {
                try changeLeader { $0.lead(in: term) }
            }
            return progress.term == nil ? try writeFence(progress) : []
        }
        let errors = terms.spread(term, insists: insists)
        if let later = terms.deposal, later.outranks(term) || later.collides(with: term) {
            try changeLeader { $0.supersede(by: later) }
        }
        return try errors[progress.url] == nil
            ? errors.values.sorted() + writeFence(progress) : errors.values.sorted()
    }

    /// Tells a former source of version 1.3 of a promotion, and a standby that its yield is taken back.
    private func writeFence(_ progress: StandbyProgress) throws -> [String] {
        guard progress.owesFence else { return [] }
        guard let archive = try terms.store(at: progress.url).archive() else {
            return ["\(progress.url) has no archive."]
        }
        if archive.id == progress.cursor?.archiveID ?? archive.id {
            let time = try archive.report()?.lastTime ?? 0
            let fence = Fence(after: progress, time: time, url: node.currentConfiguration.archive.url)
            try archive.write(Blob(fence.encoded), as: Fence.name)
        }
        try changeLeader { $0.progress.owesFence = false }
        return []
    }

    /// The shards of a leader change their records by themselves, so the applier keeps no state.
    private func changeLeader(_ change: (inout StandbyState) -> Void) throws {
        defer { data.forgetState() }
        data.forgetState()
        if try data.state().takesWrites { try data.commit(skipsAhead: true, change) }
    }
}
