// Lets `apus cluster recover` respect the role of a side: a standby copies its source again, and a leader leads.

internal import ApusCluster
internal import ApusLink

extension RemoteCluster {
    package func recoveringSide(_ options: RecoveryOptions, _ reporter: any Reporter) throws -> Change {
        var survey = try self.survey()
        let isWhole = !survey.owners.isEmpty && survey.owners.allSatisfy(\.isUp) && survey.uncoveredSlots.isEmpty
        var description: Region.State?
        // New nodes may not have read the terms of their archive yet.
        if isWhole, survey.keyCount == 0 || survey.standbyRole != nil, try !setting("archive-url").isEmpty {
            description = try? Region(self).order("DESCRIBE")
            _ = try poll(forSeconds: 20) {
                survey = try self.survey()
                return survey.standbyRole == nil || survey.isRefusedByArchive || survey.archiveFailure != nil
                    || !survey.owners.allSatisfy { $0.info["archive_status"] == "starting" }
            }
        }
        guard let role = survey.standbyRole else { return try recovering(options, reporter) }
        guard let description, survey.isRefusedByArchive else {
            return try role == "superseded" ? recovering(options, reporter) : recoveringStandby(options, reporter)
        }
        return try description["has-claim"] == "true" && role != "superseded"
            ? recoveringLeader(options, reporter) : replacingStandby(survey, role: role, options)
    }

    /// The files of a promoted standby still have its `standby-of`.
    private func recoveringLeader(_ options: RecoveryOptions, _ reporter: any Reporter) throws -> Change {
        let (region, recovery) = (try Region(self), try recovering(options, reporter))
        let step = "Let the cluster lead again, as its archive says, and ignore the standby-of of its files."
        var change = Change(plan: [step] + recovery.plan) { [self] reporter in
            try region.order("RESUME")
            _ = try poll(forSeconds: 60) { try survey().witnesses.allSatisfy { $0.info["standby_role"] == "none" } }
            try recovery.run(reporter)
        }
        change.remarks = recovery.remarks
        return change
    }

    /// The own archive fills the lost slots until the copy begins, because the source may be lost, too.
    private func recoveringStandby(_ options: RecoveryOptions, _ reporter: any Reporter) throws -> Change {
        var options = options
        if try !options.namesSource && setting("archive-url").isEmpty { options.discardsLostSlots = true }
        let recovery = try recovering(options, reporter)
        guard !recovery.plan.isEmpty else { return recovery }
        let step = "Let the standby go on. If a shard has lost changes, it copies all data of its source again."
        var change = Change(plan: recovery.plan + [step]) { [self] reporter in
            try recovery.run(reporter)
            reporter.expect(
                .unfinished(
                    "The standby goes on trying. If its source is lost, too, run `apus cluster promote --force`."
                )
            )
            let region = try Region(self)
            try region.wait(reporter) { _ in (try? region.order("DESCRIBE")).map { $0["is-whole"] != "false" } == true }
        }
        change.remarks = recovery.remarks
        return change
    }

    /// New nodes stand in for a side that did not lead. The leader has newer data than their own archive.
    private func replacingStandby(_ survey: Survey, role: String, _ options: RecoveryOptions) throws -> Change {
        let (region, info) = (try Region(self), survey.owners[0].info)
        let advice =
            "If the other side is lost, too, run `apus cluster promote --force`, and then `apus cluster recover --flush`."
        guard !options.namesSource, !options.namesTime, !options.discardsLostSlots else {
            throw AdminError("This side is a standby of \(info["standby_source"]), so it copies that. \(advice)")
        }
        if let source = try options.openSource(), try source.grows(withinSeconds: 2 + archiveIntervalSeconds()) {
            throw AdminError("Another standby still writes into \(source.title). Nothing was changed.")
        }
        guard role != "superseded" || survey.keyCount == 0 || options.flushes else {
            throw AdminError(
                "This side must become a standby, but has \(counted(survey.keyCount, "key")). Pass --flush to give them up. Nothing was changed."
            )
        }
        let copy = role == "superseded" ? try region.becomingStandby(of: nil, isForced: true) : nil
        let steps = [
            "Let the cluster be a standby of \(info["standby_source"]) again, with a copy of its data.",
            "Let it continue its own archive.",
        ]
        var change = Change(plan: steps) { [self] reporter in
            reporter.expect(.unfinished("When the cause is gone, the same command goes on. \(advice)"))
            try copy?.run(reporter)
            try region.wait(reporter) { $0["standby_role"] == "following" }
            try adoptArchive(on: self.survey().witnesses)
            if let failure = try awaitArchive(forSeconds: 30, reporter) { throw AdminError(failure) }
        }
        change.remarks = ["The other side leads, so this one takes no writes. \(advice)"]
        return change
    }
}

extension Survey {
    /// Nil if the cluster takes writes. A shard that has lost its record only waits.
    fileprivate var standbyRole: String? {
        let roles = witnesses.map { $0.info["standby_role"] }.filter { !["", "none"].contains($0) }
        return roles.first { $0 != "waiting" } ?? roles.first
    }
}
