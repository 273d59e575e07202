// Carries out the orders of `apus cluster`.

internal import ApusArchive
internal import ApusConfiguration
internal import ApusEngine
internal import ApusExtraction
internal import ApusFeed
internal import ApusServer
internal import ApusStorage
internal import ApusSystem

extension Applier {
    /// Returns the state afterwards.
    func carryOut(_ order: Order) throws -> [String: String] {
        var fields: [String: String] = [:]
        if !refusesWrites || node.core.standbyRecord.role == .superseded { data.forgetState() }
        switch order {
        case .describe:
            // A shard may have marked its record since the last batch.
            if !follower.isEndingCopy { data.forgetState() }
            try renewCancelledIdentity()
            let leadership = try? terms.own.leadership(isUrgent: true)
            fields["archive-id"] = leadership?.archiveID.map { "\($0)" }
            fields["has-claim"] = (leadership == nil ? nil : try? terms.own.ownClaim()).map {
                "\($0.cause != .detachment)"
            }
            fields["databases"] = "\(node.currentConfiguration.databaseCounts.usable)"
        case .hurry where !refusesWrites:
            // Reading all records would make the clients wait.
            return ["role": "\(node.core.standbyRecord.role)", "log-time": "\(node.storage.logicalClock.time())"]
        case .hurry:
            hurry()
            fields["has-archived-copy"] = "\(try follower.hasArchivedCopy())"
        case .hold:
            try data.runChores()
            // The reading of the records waits until the last batch has ended on all shards.
            if Clock.steadyMilliseconds() >= holdEnd, !follower.isEndingCopy { data.forgetState() }
            holdEnd = Clock.steadyMilliseconds() + Self.holdMilliseconds
        case .release: holdEnd = 0
        case .yield(let url, let archiveID, let successor): try yield(to: successor, at: url, archiveID: archiveID)
        case .foresee: fields = try foresee()
        case .promote(let promotion):
            try promote(promotion)
            let errors = (try? tendTerms(insists: false)) ?? ["The archive of the source refuses the note."]
            fields["fence-error"] = errors.joined(separator: " ")
        case .resume: try resume()
        case .copy(let url):
            data.forgetState()
            try follower.requireTimeAfterLoss(in: url, within: delayedLimit)
            // The former one may still wait for a copy that the source has lost.
            follower = Follower(data)
            let note = terms.note(following: url, after: try data.state().progress)
            try follower.copy(from: url, .newest(delayedLimit), note: note)
        }
        let state = try data.state()
        if !refusesWrites { data.forgetState() }
        return fields.merging(describe(state)) { own, _ in own }
    }

    private func describe(_ state: StandbyState) -> [String: String] {
        let progress = state.progress
        let fields: [String: String?] = [
            "source-words": toolWords(for: progress.url),
            "role": "\(state.role)", "source": progress.url, "time": "\(progress.wallTime)",
            "identity": "\(progress.identity)", "successor": "\(progress.successor)",
            "cursor": progress.cursor?.description, "source-id": progress.cursor.map { "\($0.archiveID)" },
            "archive-url": node.currentConfiguration.archive.url, "log-time": "\(node.storage.logicalClock.time())",
            "cursor-time": progress.cursor.map { "\($0.time)" }, "interval": "\(progress.intervalMilliseconds)",
            "lost-after": progress.term?.cursor, "shown-time": progress.term.map { "\($0.shownTime)" },
            "serial": "\(state.serial)",
            "is-whole": "\(state.isAligned && !progress.needsCopy && state.role != .copying)",
        ]
        return fields.compactMapValues(\.self)
    }

    private func toolWords(for url: String) -> String { node.currentConfiguration.foreignArchive(at: url).toolWords }

    private func yield(to successor: UInt64, at url: String, archiveID: UInt64) throws {
        guard case let state = try data.state(), state.takesWrites else { return }
        guard node.currentConfiguration.standby.url == url || !refusesWrites else {
            throw ArchiveError("It has a standby-of already.")
        }
        let reader = try follower.open(url)
        guard reader.archiveID == archiveID else {
            throw ArchiveError("For this side, \(url) is another archive than for the standby.")
        }
        let cursor = try reader.feed(after: reader.logicalTime(of: .latest)).cursor
        let note = terms.note(following: url, after: state.progress, isSuccessor: true)
        try data.commit(
            StandbyBatch(after: state, data.target(forSourceCluster: true)),
            skipsAhead: true,
            patienceMilliseconds: 10_000
        ) { $0.yield(to: successor, note, cursor, identity: .random(in: 1 ... .max)) }
        node.log.notice("This side yields to its standby, and refuses writes")
        follower = Follower(data)
    }

    private func resume() throws {
        guard refusesWrites else { return }
        guard let term = try terms.own.ownClaim() else {
            throw ArchiveError("Its archive does not say that this side leads.")
        }
        data.forgetState()
        try data.commit(skipsAhead: true) { state in
            state.progress.cursor = nil
            state.beginLead(term, identity: .random(in: 1 ... .max))
        }
        try lead()
    }

    // MARK: Promotions

    private func foresee() throws -> [String: String] {
        let state = try data.state()
        let (leaderships, errors) = terms.survey(from: state.progress.url, state.progress)
        var fields = ["unreachable": errors.keys.sorted().joined(separator: " ")]
        if terms.store(at: state.progress.url).recentHang != nil { awaitOrder() }
        guard state.role == .following else { return fields }
        guard let source = leaderships[state.progress.url] else {
            fields["end-error"] = errors[state.progress.url]
            return fields
        }
        if let leader = terms.leader(behind: source), !leader.isEmpty {
            (fields["leader"], fields["leader-words"]) = (leader, toolWords(for: leader))
        }
        do {
            guard let end = try follower.open(state.progress.url).unevenEnd() else { return fields }
            (fields["uneven-end"], fields["common-time"]) = ("\(end)", "\(end.commonWallTime)")
            fields["common-log-time"] = "\(end.commonTime)"
        } catch {
            fields["end-error"] = "\(error)"
        }
        return fields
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
        // The last moment that all shards of the source have in common.
        var common: StandbyProgress?
        do {
            // The follower has just tried that store, and each further request would cost a timeout.
            if before.role == .following, let hang = terms.store(at: before.progress.url).recentHang { throw hang }
            if before.role == .following, !promotion.detaches, !promotion.isForced {
                try requireNoSuccessor(of: before.progress.url)
            }
            try drain(before.role == .following ? follower.copyIfTakenBack(promotion.limit) : promotion.limit)
            if promotion.takesEachShard, case let state = try data.state(), state.role == .following {
                common = state.progress
                let end = try follower.open(state.progress.url).lastTime
                try drain(ApplyLimit(logicalTime: end, isFinal: true, passesSilentShards: true))
            }
        } catch {
            data.forgetState()
            guard try data.state().role != .copying else {
                throw ArchiveError("The standby has no whole copy. \(error)")
            }
            guard promotion.isForced else {
                let cause = "\(error)\("\(error)".hasSuffix(".") ? "" : ".")"
                throw ArchiveError("\(cause) With --force, the standby leads with the data that it has.")
            }
        }
        let state = try data.state()
        guard refusesWrites || state.role == .superseded else { return }
        if state.role == .superseded { try? terms.own.removeFence() }
        var term = terms.claim(promotion.detaches ? .detachment : .promotion, after: state.progress)
        if let cursor = state.progress.cursor {
            term.cursor = "\(cursor.listing(from: common?.cursor?.time ?? cursor.time))"
            term.shownTime = (common ?? state.progress).shownTime
        } else if state.role == .superseded, let successor = state.progress.term, successor.cause == .promotion {
            term.shownTime = successor.time
        }
        try data.commit(skipsAhead: true) { next in
            next.beginLead(term, identity: .random(in: 1 ... .max))
            next.progress.owesFence = !promotion.detaches && !next.progress.url.isEmpty
        }
        try lead()
    }

    private func requireNoSuccessor(of url: String) throws {
        let source = terms.store(at: url)
        guard try terms.successor(of: source.leadership()) != nil || source.fence()?.hasTerm == false else { return }
        throw ArchiveError("Another standby of the source was promoted, and may take writes.")
    }

    /// Applies all that the archive had at the call.
    private func drain(_ limit: ApplyLimit) throws {
        // The first end may belong to an earlier list.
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
