// Carries out the duties of a standby and the orders of the tool, on the owner of slot 0.
//
// All that lasts is in the records. So another node can take over at any moment, and two appliers do no harm.

internal import ApusArchive
internal import ApusArchiveRules
internal import ApusArchiver
internal import ApusConfiguration
internal import ApusEngine
internal import ApusExtraction
internal import ApusFeed
internal import ApusLink
internal import ApusServer
internal import ApusStorage
internal import ApusSystem

/// Thread: the standby's.
final class Applier {
    private static let hurryMilliseconds: Int64 = 10_000

    private let node: Node
    private let data: LocalData
    private let fences: FenceWatch
    private var follower: Follower
    /// In steady milliseconds.
    private var hurryEnd: Int64 = 0

    init(_ node: Node, _ fences: FenceWatch) {
        (self.node, self.fences, data) = (node, fences, LocalData(node))
        follower = Follower(data)
    }

    private var refusesWrites: Bool { node.core.conditions.current.standby.isOn }

    private var delayedLimit: Follower.Limit {
        let delay = node.currentConfiguration.standby.delayMilliseconds
        return Follower.Limit(wallTime: delay == 0 ? .max : Clock.unixMilliseconds() - delay)
    }

    /// Takes one step, and returns the milliseconds until the next one is due.
    func advance() throws -> Int64 {
        let isHurried = Clock.steadyMilliseconds() < hurryEnd
        let outcome = try advance(isHurried || data.state().role == .yielded ? Follower.Limit() : delayedLimit)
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

    private func advance(_ limit: Follower.Limit) throws -> Follower.Outcome {
        let state = try data.state()
        switch state.duty(refusesWrites: refusesWrites) {
        case .rest:
            data.forgetState()
            return .isAtEnd
        case .stop(let reason): throw ArchiveError(reason)
        case .align: try data.commit(skipsAhead: true) { _ in }
        case .copy
        where !(follower.isEndingCopy && state.isAligned && state.fault.isEmpty && state.progress.cursor != nil):
            try copy(after: state, limit)
        case .copy, .follow:
            // A new member must refuse writes, too. The commit fails if another applier has promoted the standby.
            if case let configuration = node.currentConfiguration, configuration.sharesSettings,
                configuration.standby.url.isEmpty
            {
                try data.commit { _ in }
                try data.announce(source: state.progress.url)
            }
            let outcome = try follower.advance(limit)
            return try outcome == .isAtEnd && acceptYield() ? .hasMore : outcome
        case .completeYield:
            try data.announce(source: state.progress.url)
            try data.commit { _ in }
            try data.waitForReplicas()
            try data.saveRole()
            try data.commit { $0.role = .yielded }
            hurryEnd = Clock.steadyMilliseconds() + Self.hurryMilliseconds
        case .completePromotion: try lead()
        }
        return .hasMore
    }

    private func copy(after state: StandbyState, _ limit: Follower.Limit) throws {
        guard state.role != .absent, state.role != .leading else {
            return try follower.copy(from: node.currentConfiguration.standby.url, .newest(limit))
        }
        let time = state.role == .copying ? state.progress.copyTime : state.progress.cursor?.time ?? 0
        try follower.copy(from: state.progress.url, time == 0 ? .newest(limit) : .notAfter(time))
    }

    /// Begins to lead if the source has yielded to this standby, and has not taken that back.
    private func acceptYield() throws -> Bool {
        let state = try data.state()
        guard state.role == .following, state.progress.offer != 0, try !renewCancelledIdentity() else { return false }
        // A server that was started on the files of a standby has its identity, but not its archive.
        guard try fences.ownArchive()?.id == state.progress.offer, node.archiver.status?.health != .failing else {
            return false
        }
        try data.commit { $0.role = .promoting }
        return true
    }

    /// Returns whether the source has taken a yield to this standby back.
    @discardableResult
    private func renewCancelledIdentity() throws -> Bool {
        guard case let state = try data.state(), state.role == .following,
            try fences.fence()?.cancels(state.progress) == true
        else { return false }
        try data.commit { ($0.progress.identity, $0.progress.offer) = (.random(in: 1 ... .max), 0) }
        return true
    }

    private func lead() throws {
        try data.waitForReplicas()
        try data.announce(source: "")
        let now = node.storage.logicalClock.time()
        try data.commit { ($0.role, $0.progress.leadTime, $0.progress.failure) = (.leading, now, "") }
        node.log.notice("The standby is promoted, and takes writes")
        follower = Follower(data)
        data.forgetState()
        try data.saveRoleSoon()
    }

    private func sourceArchive(at url: String) throws -> Archive {
        let settings = node.currentConfiguration.foreignArchive(at: url)
        guard
            let archive = try Archive(
                settings.openStore(attemptCount: 1),
                Envelope(keyFile: settings.encryptionKeyFile)
            )
        else {
            throw ArchiveError("\(url) has no archive.")
        }
        return archive
    }

    /// Tells the former source of a promotion.
    func writeFence() throws {
        let (progress, configuration) = (try StandbyProgress(of: node.core.standbyRecord), node.currentConfiguration)
        guard node.core.standbyRecord.role == .leading, progress.owesFence else { return }
        let archive = try sourceArchive(at: progress.url)
        if archive.id == progress.cursor?.archiveID {
            let fence = Fence(
                after: progress,
                time: try archive.report()?.lastTime ?? 0,
                url: configuration.archive.url
            )
            try archive.write(Blob(fence.encoded), as: Fence.name)
        }
        defer { data.forgetState() }
        data.forgetState()
        try data.commit(skipsAhead: true) { $0.progress.owesFence = false }
    }

    // MARK: Orders

    /// Returns the state afterwards.
    func carryOut(_ order: Order) throws -> [String: String] {
        var fields: [String: String] = [:]
        if !refusesWrites || node.core.standbyRecord.role == .superseded { data.forgetState() }
        switch order {
        case .describe:
            try renewCancelledIdentity()
            fields["archive-id"] = (try? fences.ownArchive()).map { "\($0.id)" }
        case .hurry where !refusesWrites:
            // Reading all records would make the clients wait.
            return ["role": "\(node.core.standbyRecord.role)", "log-time": "\(node.storage.logicalClock.time())"]
        case .hurry: hurryEnd = Clock.steadyMilliseconds() + Self.hurryMilliseconds
        case .yield(let url, let archiveID, let successor): try yield(to: successor, at: url, archiveID: archiveID)
        case .promote(let promotion):
            try promote(promotion)
            do { try writeFence() } catch { fields["fence-error"] = "\(error)" }
        case .copy(let url):
            data.forgetState()
            try follower.requireTimeAfterLoss(in: url, within: delayedLimit)
            // The former one may still wait for a copy that the source has lost.
            follower = Follower(data)
            try follower.copy(from: url, .newest(delayedLimit))
        }
        let state = try data.state()
        if !refusesWrites { data.forgetState() }
        let progress = state.progress
        (fields["role"], fields["source"], fields["time"]) = ("\(state.role)", progress.url, "\(progress.wallTime)")
        (fields["identity"], fields["successor"]) = ("\(progress.identity)", "\(progress.successor)")
        (fields["cursor"], fields["source-id"]) = (
            progress.cursor?.description, progress.cursor.map { "\($0.archiveID)" }
        )
        (fields["archive-url"], fields["log-time"]) = (
            node.currentConfiguration.archive.url, "\(node.storage.logicalClock.time())"
        )
        (fields["cursor-time"], fields["interval"]) = (
            progress.cursor.map { "\($0.time)" }, "\(progress.intervalMilliseconds)"
        )
        return fields
    }

    private func yield(to successor: UInt64, at url: String, archiveID: UInt64) throws {
        guard [.absent, .leading].contains(try data.state().role) else { return }
        guard node.currentConfiguration.standby.url == url || !refusesWrites else {
            throw ArchiveError("It has a standby-of already.")
        }
        let reader = try follower.open(url)
        guard reader.archiveID == archiveID else {
            throw ArchiveError("For this side, \(url) is another archive than for the standby.")
        }
        let cursor = try reader.feed(after: reader.logicalTime(of: .latest)).cursor
        try data.commit(
            Batch(after: data.state(), data.target(forSourceCluster: true)),
            skipsAhead: true,
            patienceMilliseconds: 10_000
        ) {
            $0.yield(to: successor, at: url, cursor, identity: .random(in: 1 ... .max), now: Clock.unixMilliseconds())
        }
        node.log.notice("This side yields to its standby, and refuses writes")
        follower = Follower(data)
    }

    private func promote(_ promotion: Order.Promotion) throws {
        let before = try data.state()
        if before.role == .following, let cursor = before.progress.cursor,
            cursor.time > promotion.limit.logicalTime || before.progress.wallTime > promotion.limit.wallTime
        {
            throw ArchiveError(
                "The standby has passed that time: it shows \(WallTime(before.progress.wallTime)). `apus archive extract` restores earlier ones."
            )
        }
        do {
            if before.role == .following, !promotion.detaches, !promotion.isForced,
                try sourceArchive(at: before.progress.url).find(Fence.name) != nil
            {
                throw ArchiveError("Another standby of the source was promoted, and may take writes.")
            }
            try drain(before.role == .following ? follower.copyIfTakenBack(promotion.limit) : promotion.limit)
        } catch {
            data.forgetState()
            guard try data.state().role != .copying else {
                throw ArchiveError("The standby has no whole copy. \(error)")
            }
            guard promotion.isForced else {
                throw ArchiveError("\(error) With --force, the standby leads with the data that it has.")
            }
        }
        let state = try data.state()
        guard refusesWrites || state.role == .superseded else { return }
        if state.role == .superseded { try fences.removeFence() }
        try data.commit(skipsAhead: true) { next in
            (next.role, next.progress.chores) = (.promoting, [])
            // A source that has yielded meanwhile must not follow a standby that lacks its last changes.
            (next.progress.identity, next.progress.owesFence) = (
                .random(in: 1 ... .max), !promotion.detaches && next.progress.cursor != nil
            )
        }
        try lead()
    }

    /// Applies all that the archive had at the call.
    private func drain(_ limit: Follower.Limit) throws {
        // The first end may be that of an earlier list.
        var endCount = 0
        while endCount < 3 {
            if try advance(limit) != .hasMore { endCount += 1 }
        }
        switch try data.state().role {
        case .copying: throw ArchiveError("The copy lacks the end of a transaction.")
        case .superseded: throw ArchiveError("The standby of this side was promoted, and may take writes.")
        default: break
        }
    }
}
