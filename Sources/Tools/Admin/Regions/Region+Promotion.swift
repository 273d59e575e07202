// Plans `apus cluster promote`, and says before it begins what the promotion loses.

package import ApusArchive
internal import ApusLink

package struct PromotionOptions: Sendable {
    package var time = ArchiveTime.latest
    /// Whether the source goes on writing.
    package var detaches = false
    package var isForced = false
    /// Whether each shard of the source counts up to the end of its own log.
    package var takesEachShard = false

    package init() {}
}

extension Region {
    package func promoting(_ options: PromotionOptions, _ reporter: any Reporter) throws -> Change {
        let info = try freshInfo()
        let (source, isStandby) = (info["standby_source"], info["standby_role"] != "none")
        if !isStandby, try order("DESCRIBE")["role"] == "absent" { throw AdminError("\(name) is no standby.") }
        let outlook = isStandby ? try foresee(reporter) : nil
        guard outlook != nil || !options.takesEachShard || !isStandby else {
            throw AdminError("\(name): --each-shard needs Apus 1.4 or later.")
        }
        let end = if case .latest = options.time { "" } else { " up to \(options.time)" }
        let leader = outlook.flatMap { $0["leader"].isEmpty ? nil : $0["leader"] }
        var steps = ["Let \(name) take writes."]
        if info["standby_role"] != "superseded" {
            let reach = options.takesEachShard ? ", each shard to the end of its own log" : end
            steps.insert("Apply the changes in \(source)\(reach).", at: 0)
        }
        if !options.detaches {
            steps.append("Tell \(leader.map { "the leader of \($0)" } ?? "the former source") to stop writing.")
        }
        let leaderWords = leader == nil ? nil : outlook?["leader-words"]
        var change = Change(plan: isStandby ? steps : []) { [self] in try promote(options, behind: leaderWords, $0) }
        guard isStandby else { return change }
        change.remarks = [
            info["standby_role"] == "superseded"
                ? "The writes that the other side has taken since are lost. To keep them, run `apus cluster standby`, and then switch."
                : "Writes that the source has not uploaded are lost. While it runs, `apus cluster switch` loses none."
        ]
        if let outlook { change.remarks += try remarks(on: outlook, options) }
        change.remarks += try RoleCosts(of: side(), after: nil).accepted(isForced: options.isForced)
        return change
    }

    /// Returns nil for a node of version 1.3, which does not know the order.
    private func foresee(_ reporter: any Reporter) throws -> State? {
        do { return try order(["FORESEE"], reporter) } catch let error as AdminError
            where error.description.hasSuffix("`promote` or `standby`.")
        {
            return nil
        }
    }

    /// Throws if the promotion would drop uploaded writes, and the operator has not chosen that.
    private func remarks(on outlook: State, _ options: PromotionOptions) throws -> [String] {
        var remarks: [String] = []
        if !options.detaches, !outlook["unreachable"].isEmpty {
            remarks.append(
                "Warning: these archives cannot be read, so their sides may take writes until they can be told: \(outlook["unreachable"])"
            )
        }
        if !outlook["end-error"].isEmpty {
            remarks.append(
                "Warning: it is not known whether the source has uploaded later changes. \(outlook["end-error"])"
            )
        }
        let isBeforeEnd =
            options.time.wallTime ?? .max <= outlook.number("common-time")
            || options.time.logicalTime ?? .max <= outlook.number("common-log-time")
        guard case let end = outlook["uneven-end"], !end.isEmpty, !isBeforeEnd else { return remarks }
        if options.takesEachShard {
            return remarks + ["\(end) The standby gets them. A transaction with the silent slots may be incomplete."]
        }
        guard options.isForced || options.detaches else {
            throw AdminError(
                "\(end) Nothing was changed. With --each-shard, the standby gets these changes, and a transaction with the silent slots may be incomplete. With --force, it drops them."
            )
        }
        return remarks + ["Warning: \(end) The standby drops them. With --each-shard, it gets them."]
    }

    /// - Parameter leader: the words that open the archive of the side that the source has followed.
    private func promote(_ options: PromotionOptions, behind leader: String?, _ reporter: any Reporter) throws {
        let time = options.time
        let words: [any RequestWord] = [
            "PROMOTE", time.wallTime ?? .max, time.logicalTime ?? .max, "\(options.detaches)", "\(options.isForced)",
        ]
        let state = try order(words + (options.takesEachShard ? ["true"] : []), reporter)
        let source = state[state["source-words"].isEmpty ? "source" : "source-words"]
        if state["cursor"].isEmpty {
            reporter.note("\(name) takes writes.")
            if case let start = state.number("shown-time"), start > 1000, !state["source"].isEmpty {
                reporter.note(
                    "This shows the writes of the other side: apus archive follow \(source) --from \(WallTime(start - 1000)) --to latest --each-shard"
                )
            }
        } else {
            let hasTerm = !state["lost-after"].isEmpty
            let shown = state.number(hasTerm ? "shown-time" : "time")
            reporter.note("\(name) takes writes. It has all changes of its source up to \(WallTime(shown)).")
            // The clocks of two sides differ a little.
            let (url, start) =
                leader.map { ($0, "\(WallTime(max(0, shown - 1000)))") }
                ?? (source, state[hasTerm ? "lost-after" : "cursor"])
            reporter.note(
                "If the source uploads later ones, this shows them: apus archive follow \(url) --from \(start) --to latest --each-shard"
            )
        }
        guard !state["fence-error"].isEmpty else { return }
        reporter.note(
            "Warning: another side cannot be told yet, so keep clients away from it. The nodes go on trying. \(state["fence-error"])"
        )
    }
}
